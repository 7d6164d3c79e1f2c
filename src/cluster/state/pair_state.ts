/**
 * The state of a node in a two-node cluster: whether it may decide alone, and its fence requests.
 */
import type { RegisterName } from "../../protocol/messages.ts";

/** What this run knows of the pair. Volatile: it is worth nothing after a restart. */
export interface Pair {
  joint: boolean;
  /** Since when it is known, by both votes, that nobody is `solo`; null: it is not. */
  togetherSince: number | null;
  /** The run of the peer that a person states to be over; 0: none. */
  confirmedOff: number;
  /** As of the last look: what was begun together is given up when it becomes so. */
  decidesAlone: boolean;
  /** As last noted. */
  behind: boolean;
  /**
   * The versions that a peer has reported as chosen and that are newer than the known records. A read
   * with both votes overrides such a report.
   */
  readonly reported: Map<RegisterName, number>;
}

/** Nothing is known. */
export function createPair(): Pair {
  return {
    joint: false,
    togetherSince: null,
    confirmedOff: 0,
    decidesAlone: false,
    behind: false,
    reported: new Map(),
  };
}

/** Memory of `voters/fencing.ts`. */
export interface Fencing {
  attempt: number;
  /** The target of the last attempt; empty before the first. */
  target: string;
  pending: PendingFence | null;
  /** Unconfirmed ones in a row, what the last of them said, and when the next is due. */
  failures: number;
  detail: string;
  retryAt: number;
  /** The peer is certainly off and its vote not taken yet. */
  lent: boolean;
  /** As the last `carrier` event reported. */
  hasCarrier: boolean;
}

/** The last attempt to fence, while it is not answered. */
export interface PendingFence {
  /** The newest run of the peer that was heard of when it was asked for. */
  readonly incarnation: number;
  /** By group: the epochs that the peer was known to own at that time. */
  readonly epochs: Readonly<Record<string, number>>;
  readonly at: number;
}

/** Nothing is fenced. */
export function createFencing(): Fencing {
  return {
    attempt: 0,
    target: "",
    pending: null,
    failures: 0,
    detail: "",
    retryAt: 0,
    lent: false,
    hasCarrier: true,
  };
}
