/** Decides whether bascule can replace the old cluster, and lists the reasons and the steps. */

import { WIDTH, wrapped } from "../../base/wrapped.ts";
import { count } from "../../base/format.ts";
import type { Account, Entry } from "../tree/account.ts";
import type { Severity } from "../tree/item.ts";
import type { Draft } from "./draft.ts";

const KEEP_OLD_CLUSTER = "Leave the old cluster software running. It must never manage a " +
  "resource that bascule also manages.";

/** What the user must read. */
export interface Report {
  readonly isReplaceable: boolean;
  /** The verdict and then the lists, for standard error and for the top of the file. */
  readonly lines: readonly string[];
  /** The list of the settings that are not needed, if it was requested. */
  readonly unneeded: readonly string[];
}

/** With `isVerbose`, the report also has everything that requires no action. */
export function reportOf(draft: Draft, account: Account, isVerbose: boolean): Report {
  const itemsOf = (severity: Severity) =>
    merged(account.lost.filter((entry) => entry.severity === severity));
  const textsOf = (severity: Severity) => [...draft.notes[severity], ...itemsOf(severity)];
  const obstacles = textsOf("obstacle");
  const failover = textsOf("failover");
  const others = textsOf("step");
  const differences = textsOf("difference");
  const isReplaceable = obstacles.length === 0;
  const lines = isReplaceable ? [verdictFor(failover.length + others.length)] : [
    "NOT REPLACEABLE: bascule cannot replace this cluster as it is.",
    ...wrap(KEEP_OLD_CLUSTER),
    ...list("REASONS", obstacles),
  ];
  if (draft.hasLostAllResources && !isVerbose) {
    // Steps such as adding a witness are pointless without a group.
    lines.push(...list("NOT CARRIED OVER", itemsOf("failover")));
    return { isReplaceable, lines, unneeded: [] };
  }
  lines.push(...list("STILL TO DO, OR A FAILOVER CAN GO WRONG", failover));
  lines.push(...list("STILL TO DO", others));
  if (isVerbose) lines.push(...list("DIFFERENCES THAT REQUIRE NO ACTION", differences));
  else if (differences.length > 0) {
    const hidden = count(differences.length, "minor difference");
    lines.push("", `To see ${hidden} as well, repeat the import with --verbose.`);
  }
  const unneeded = isVerbose ? list("NOT NEEDED", merged(account.unneeded)).slice(1) : [];
  return { isReplaceable, lines, unneeded };
}

function verdictFor(steps: number): string {
  if (steps === 0) return "READY: bascule can replace this cluster.";
  const amount = count(steps, "step").toUpperCase();
  return `READY AFTER ${amount}: bascule can replace this cluster when the following is done.`;
}

/** A list with its heading, after an empty line. */
function list(heading: string, texts: readonly string[]): string[] {
  return texts.length === 0 ? [] : ["", heading, ...texts.flatMap((text) => wrap(text, "- "))];
}

/** One text for each reason, which lists all items that have this reason. */
function merged(entries: readonly Entry[]): string[] {
  return [...Map.groupBy(entries, ({ why }) => why)].map(([why, same]) =>
    `${[...new Set(same.map(({ shown }) => shown))].join("; ")}: ${why}`
  );
}

/** Wraps a text so that it fits in a comment. Later lines are indented as far as `first`. */
export function wrap(text: string, first = ""): string[] {
  // A control character would end the comment or control the terminal.
  const words = text.replace(/\p{Cc}+/gu, " ").split(" ");
  return wrapped(words, first, " ".repeat(first.length), WIDTH - "# ".length);
}
