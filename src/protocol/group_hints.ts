/** The heartbeat fields that describe the sender's groups to nodes that are waiting for them. */

/**
 * In `survivor` mode, what a node did while it owned a group. It refers to the epoch of the record
 * that the node's voter holds.
 */
export interface Claim {
  readonly epoch: number;
  /** The node acknowledged writes that the other node's replicas never received. */
  readonly wrote?: boolean;
  /** `wrote` may still change: a volume is neither frozen nor Secondary, or is not open yet. */
  readonly pending?: boolean;
  /** The group finished starting and has not been stopped. */
  readonly served?: boolean;
}

/** States that a group's record lists a volume in the given epoch. */
export interface VolumeUse {
  readonly volume: string;
  readonly group: string;
  readonly epoch: number;
}

/** Names the run that should take a group when its owner has released this epoch. */
export interface Offer {
  readonly node: string;
  readonly incarnation: number;
  readonly epoch: number;
}

/** Asks `node` to test whether it could start a group. */
export interface TestRequest {
  readonly id: string;
  readonly group: string;
  readonly node: string;
}

/** The fields of a heartbeat that concern the sender's groups. Empty lists are omitted. */
export interface GroupHints {
  /** The sender's groups that are starting. A `move` command waits until the start has finished. */
  readonly starting?: readonly string[];
  /** Groups for whose stray copies the sender is searching its machine, see `groups/failures/search.ts`. */
  readonly searching?: readonly string[];
  /** Resources on the sender may run without a lease, see `groups/lease/lease_enforcement.ts`. */
  readonly unleased?: boolean;
  /** The version of the `cluster` record whose maintenance mode the sender is about to end. */
  readonly endsMaintenance?: number;
  /** By group: the sender's successor in a switchover, see `groups/stopping/handover.ts`. */
  readonly offers?: Readonly<Record<string, Offer>>;
  /** By group: the epoch of the offer for which the sender is prepared. 0.6.0 needs it even if empty. */
  readonly prepared?: Readonly<Record<string, number>>;
  /** The sender's unanswered requests, see `groups/target_tests.ts`. */
  readonly tests?: readonly TestRequest[];
  /** The sender's answers. `failure` is empty after a success. 0.6.0 needs the list even if empty. */
  readonly tested?: readonly { readonly id: string; readonly failure: string }[];
  /** Own groups that are stopping. Other nodes only use it to measure the downtime of a move. */
  readonly stopping?: readonly string[];
  /**
   * The sender's groups that have constraints and are stopping or waiting for their turn to stop.
   */
  readonly leaving?: readonly string[];
  /**
   * The sender's groups of which only the volumes are started, for a resync or because an
   * administrator stopped the group.
   */
  readonly volumesOnly?: readonly string[];
  /** The node has no quorum, so no group is released to it and no place is kept for it. */
  readonly cutOff?: boolean;
  /** See `groups/record/volume_uses.ts`. */
  readonly volumeUses?: readonly VolumeUse[];
  /** `survivor`: by group, see `register/claims.ts`. Sent even if empty. */
  readonly claims?: Readonly<Record<string, Claim>>;
  /**
   * In `survivor` mode, by group: an epoch of the sender that was replaced with an earlier one when
   * the nodes reconnected.
   */
  readonly lostEpochs?: Readonly<Record<string, number>>;
}
