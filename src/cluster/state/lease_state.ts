/** The lease of one group. The modules in `groups/lease` write this state. */
import type { NodeIncarnation } from "../../protocol/messages.ts";
import type { Granted } from "./acceptor_state.ts";

export class LeaseState {
  /** The end of the lease, as the last `lease` effect reported it. */
  until = 0;
  /** Until when the resources may keep running if the agent exits. */
  keptUntil = 0;
  /** Whether another node may be serving, so that even a volume with the `sole` mark is frozen. */
  withdrawn = false;
  /** Since when this node has been serving the group without a lease, or null. */
  frozenSince: number | null = null;
  /** By voter: the sending time of the newest heartbeat that it has granted in this epoch. */
  readonly votes = new Map<string, number>();
  /** By voter: the end of its grants, by the `deadtime` that was configured when each arrived. */
  readonly ends = new Map<string, number>();
  /** By voter: the end of its grants that state their window. */
  readonly keeps = new Map<string, number>();
  /** Grants under a newer list of voters. They count when this node has learned that list. */
  readonly earlyVotes = new Map<
    string,
    { readonly sent: number; readonly end: number; readonly votersVersion: number }
  >();
  /** By voter: its newest grant to any owner. */
  readonly seenGrants = new Map<string, Granted>();

  /** After a pause of the agent, the group needs a quorum read before it can resume. */
  awaitingRead = false;
  /** When the suspended owner last requested a read. */
  readAt = 0;
  /** Until this time the node asks for no lease in this epoch, so that a take from it can complete. */
  yielded = { epoch: 0, until: 0 };

  /** The epoch of this node that a later epoch or era has ended, or 0. */
  supersededIn = 0;
  /** The epoch whose owner is confirmed to be powered off, or 0. */
  fencedIn = 0;
  /** The owner that an administrator has confirmed to be off. A fence would not rule out a reboot. */
  confirmedOff: { readonly epoch: number; readonly incarnation: number } | null = null;
  /** The recorded owner's agent process if it has been replaced, and when it was last heard. */
  endedRun: { readonly run: NodeIncarnation; readonly at: number } | null = null;
}
