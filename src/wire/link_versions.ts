/**
 * Versions of the replication protocol. Both ends announce their supported versions in the
 * handshake, and use the newest common one.
 *
 * - 1: the first release.
 * - 2: DETACH and READ, with which a Primary whose disk has failed serves through its peer.
 * - 3: RESIZE, which grows a volume while it is in use.
 * - 4: CLIENTS, which tells the Secondary about the Primary's clients.
 * - 5: NO_HOLES, and periodic renewal of encryption keys.
 * - 6: optional authentication of each frame.
 * - 7: the messages about snapshots, which only a replica with a snapshot store sends.
 * - 8: the damage list, seals, and the repair of single blocks in both directions. It also has
 *   DISK_TIMES and TRIAL, which find slow disks and networks.
 */

/** The range of replication protocol versions that this program supports. */
export const LINK_VERSIONS = { oldest: 1, newest: 8 } as const;

/** The first version with DISK_TIMES and TRIAL. */
export const SPEED_SINCE = 8;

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

/** The first version with the messages about damaged blocks. */
export const HEALING_SINCE = 8;
