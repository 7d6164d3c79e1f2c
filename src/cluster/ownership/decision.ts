/** Constructors for a node's decision about a group and its reason. */
import type { Decision, Reason } from "../../protocol/decision.ts";
import type { Rule } from "../../explanations/rules.ts";

/** The decision to leave the group as it is. */
export function none(rule: Rule, text: string, known: Reason["known"] = {}): Decision {
  return { action: "none", why: { rule, text, known } };
}

/** The decision to wait for the condition that `text` describes. */
export function wait(rule: Rule, text: string, known: Reason["known"] = {}): Decision {
  return { action: "wait", why: { rule, text, known } };
}

/** The decision to stop and release the group. `to` is the intended next owner, if there is one. */
export function release(
  rule: Rule,
  text: string,
  to: string | undefined,
  more: Reason["known"] = {},
): Decision {
  const why = { rule, text, known: { to: to ?? "nobody", ...more } };
  return to === undefined ? { action: "release", why } : { action: "release", to, why };
}
