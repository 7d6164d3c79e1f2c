/** Constructors for a node's decision about a group and its reason. */
import type { Decision, Reason } from "../../protocol/decision.ts";
import type { Rule } from "../../journal/rules.ts";

/** Nothing is to be done. */
export function none(rule: Rule, text: string, known: Reason["known"] = {}): Decision {
  return { action: "none", why: { rule, text, known } };
}

/** Something is to be waited for. */
export function wait(rule: Rule, text: string, known: Reason["known"] = {}): Decision {
  return { action: "wait", why: { rule, text, known } };
}

/** The group is to be stopped and released, for `to`; undefined: for nobody yet. */
export function release(
  rule: Rule,
  text: string,
  to: string | undefined,
  more: Reason["known"] = {},
): Decision {
  const why = { rule, text, known: { to: to ?? "nobody", ...more } };
  return to === undefined ? { action: "release", why } : { action: "release", to, why };
}
