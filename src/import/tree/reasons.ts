/** Tables that give the outcome of the known settings that are not translated. */

import type { Item, Severity } from "./item.ts";

/** The outcome of the items whose text begins with a pattern. */
export interface Reason {
  readonly pattern: RegExp;
  /** Undefined if the setting is not needed. */
  readonly severity: Severity | undefined;
  readonly why: string;
}

function reason(pattern: string, severity: Severity | undefined, why: string): Reason {
  return { pattern: new RegExp(`^(?:${pattern})(?: |$)`, "i"), severity, why };
}

/** Settings whose absence changes neither safety nor behaviour. */
export function notNeeded(pattern: string, why: string): Reason {
  return reason(pattern, undefined, why);
}

/** Settings whose absence changes the behaviour in a way that requires no action. */
export function onlyDiffers(pattern: string, why: string): Reason {
  return reason(pattern, "difference", why);
}

/** Settings that the user must replace. `why` gives the consequence or the alternative. */
export function notCarried(pattern: string, why: string): Reason {
  return reason(pattern, "step", why);
}

/** Like {@link notCarried}, for settings that decide whether a failover happens or is safe. */
export function changesFailover(pattern: string, why: string): Reason {
  return reason(pattern, "failover", why);
}

/** Applies the first matching reason to each item that is still unclaimed. */
export function explain(items: readonly Item[], reasons: readonly Reason[]): void {
  for (const item of items) {
    if (item.isClaimed) continue;
    const { text } = item;
    // Old Pacemaker versions have underscores where newer ones have hyphens.
    const spelled = item.form === "statement" ? text : text.replace(/^\S+/, hyphenated);
    const found = reasons.find(({ pattern }) => pattern.test(spelled));
    if (found?.severity !== undefined) item.lose(found.why, found.severity);
    else if (found !== undefined) item.dismiss(found.why);
  }
}

/** The name with hyphens in place of underscores. */
export function hyphenated(name: string): string {
  return name.replaceAll("_", "-");
}

/** The reason for logging settings. */
export const LOGS = 'the agent logs to journald, and "bascule events" shows the event log';
/** The reason for settings of message authentication. */
export const AUTHENTICATED = "every heartbeat is authenticated with the cluster key";
/** The reason for fencing settings without a device that can be translated. */
export const FENCING =
  "no fence device was imported, so no node is powered off. That is safe with " +
  "a witness, unless the nodes share a disk. For fencing (STONITH), give each data node a fence " +
  "(option --fence-agent)";
/** The reason for the ports and multicast settings of heartbeats. */
export const UNICAST = "heartbeats are sent by unicast to UDP port 6940, which the firewall must " +
  "allow";
