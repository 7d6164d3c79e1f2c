/** A node's decision about a group and its reason, as `status` shows them. */

import type { Rule } from "../journal/rules.ts";
/** What this node shall do about the group now. */
export interface Decision {
  readonly action: "none" | "take" | "release" | "wait";
  /** Who is expected to own it next. */
  readonly to?: string;
  /** Of a take for a part: the volumes that it is not for, each with the replica that keeps it. */
  readonly leaves?: Readonly<Record<string, string>>;
  /** What the take of this node waits for; the time is counted as long as it stays the same. */
  readonly waitsFor?: string;
  readonly why: Reason;
}

/** Why something is, or is not, done. */
export interface Reason {
  readonly rule: Rule;
  readonly text: string;
  readonly known: Readonly<Record<string, string | number | boolean>>;
}
