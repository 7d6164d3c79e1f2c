/** What a HEARTBEAT says about the groups of its sender, for those that wait for them. */

/** Those keys of a HEARTBEAT. Empty lists are left out. */
export interface GroupHints {
  /** Own groups that are on their way up: whoever asked for a move waits for its end. */
  readonly starting?: readonly string[];
  /** Groups for whose stray copies the sender is searching its machine, see `groups/search.ts`. */
  readonly searching?: readonly string[];
  /** Own groups with ties that stop, or wait for their turn to. */
  readonly leaving?: readonly string[];
  /** Own groups of which only volumes are started: for a resync, or since an operator stopped them. */
  readonly volumesOnly?: readonly string[];
  /** The node has no quorum, so no group is released to it and no place is kept for it. */
  readonly cutOff?: boolean;
}
