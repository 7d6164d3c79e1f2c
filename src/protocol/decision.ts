/** A node's decision about a group and its reason, as `status` shows them. */

import type { Promotion } from "./failure.ts";
import type { Rule } from "../explanations/rules.ts";
/** The action that the local node should take for a group now. */
export interface Decision {
  readonly action: "none" | "take" | "release" | "wait";
  /** The node that is expected to own the group next. */
  readonly to?: string;
  /**
   * If the group is taken only for a resync: the volumes that are not started, each with the ID of
   * the replica that stays in sync.
   */
  readonly leaves?: Readonly<Record<string, string>>;
  /**
   * Identifies what this node waits for before it takes the group. The waiting time restarts when
   * the value changes.
   */
  readonly waitsFor?: string;
  readonly promotion?: Promotion;
  readonly why: Reason;
}

/** The explanation of a decision: the rule, a message, and the facts on which it was based. */
export interface Reason {
  readonly rule: Rule;
  readonly text: string;
  readonly known: Readonly<Record<string, string | number | boolean>>;
  /** See `LogEvent.public`. */
  readonly public?: boolean;
}
