/**
 * The state of a node in a two-node cluster: whether it may decide alone, and its fence requests.
 */
import type { RegisterName } from "../../protocol/messages.ts";

/**
 * This agent's knowledge about a two-node cluster. It is not stored, because it is invalid after a
 * restart.
 */
export interface Pair {
  joint: boolean;
  /** The time since which a read with both votes has shown that neither node is `solo`, or null. */
  togetherSince: number | null;
  /** The peer's incarnation when an administrator confirmed that it is powered off, or 0. */
  confirmedOff: number;
  /**
   * Whether this node decided alone at the last step. When this becomes true, operations that need
   * both votes are abandoned.
   */
  decidesAlone: boolean;
  /**
   * Whether this node had missed a decision of its peer at the last step, so that the warning is
   * logged once.
   */
  behind: boolean;
  /**
   * The versions that a peer has reported as chosen and that are newer than the known records. A read
   * with both votes overrides such a report.
   */
  readonly reported: Map<RegisterName, number>;
}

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

/** The state of the rules in `voters/fencing.ts`. */
export interface Fencing {
  attempt: number;
  /** The target of the last attempt; empty before the first. */
  target: string;
  pending: PendingFence | null;
  /**
   * The number of consecutive failed attempts, followed by the last error and the time of the next
   * attempt.
   */
  failures: number;
  detail: string;
  retryAt: number;
  /** The peer is confirmed to be off, and this node has not yet used its vote to become `solo`. */
  lent: boolean;
  /** As the last `carrier` event reported. */
  hasCarrier: boolean;
}

/** The last attempt to fence, while it is not answered. */
export interface PendingFence {
  /** The peer's newest known incarnation when the fence was requested. */
  readonly incarnation: number;
  /** By group: the epochs that the peer was known to own at that time. */
  readonly epochs: Readonly<Record<string, number>>;
  readonly at: number;
}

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
