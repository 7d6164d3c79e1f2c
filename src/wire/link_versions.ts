/**
 * Versions of the replication link's protocol. Both ends say which they speak in the challenge, and use
 * the newest that both know.
 *
 * - 1: as of the first release.
 * - 2: DETACH and READ: a Primary whose disk fails goes on through its peer.
 * - 3: RESIZE: volumes grow while they are in use.
 * - 4: CLIENTS: the replica's node knows who is connected to the Primary.
 * - 5: NO_HOLES, and keys of an encrypted link are renewed.
 * - 6: frames may have proofs.
 * - 7: the messages about snapshots, which only a replica with a snapshot store sends.
 */

/** Oldest and newest version of the replication link that this code speaks. */
export const LINK_VERSIONS = { oldest: 1, newest: 7 } as const;

/** The first version with CLIENTS. */
export const CLIENTS_SINCE = 4;

/** The first version with NO_HOLES. */
export const NO_HOLES_SINCE = 5;

/** The first version whose keys are renewed. */
export const RENEWAL_SINCE = 5;

/** The first version whose frames may have proofs. */
export const PROOFS_SINCE = 6;

/** The first version with the messages about snapshots. */
export const SNAPSHOTS_SINCE = 7;
