/** Reads from a node's event log what a restart of its agent did to its groups. */
import type { JournalEntry } from "../../status/journal_entries.ts";
import type { StatusDocument } from "../../status/types.ts";

type Entry = Pick<JournalEntry, "rule" | "group" | "text">;

const TROUBLE = [
  "not-adopted",
  "restart",
  "failed",
  "deposed",
  "guard-ended",
  "check-required",
  "check-score",
  "network-lost",
];

/**
 * Returns the groups that were running when the restart began, each with the reason why it did not
 * keep running, or null. Groups can arrive and leave while the agent tests the new program.
 *
 * @param running the node's groups before the request
 * @param events the node's events since before `running` was read
 */
export function restartOutcomes(
  running: readonly string[],
  events: readonly Entry[],
): Map<string, string | null> {
  const began = events.findIndex(({ rule }) =>
    rule === "restart-in-place" || rule === "agent-started"
  );
  const split = Math.max(0, began);
  const own = new Set(running);
  for (const { rule, group } of events.slice(0, split)) {
    if (rule === "running") own.add(group!);
    else if (rule === "stop" || rule === "deposed") own.delete(group!);
  }
  const byGroup = Map.groupBy(events.slice(split), ({ group }) => group);
  return new Map([...own].map((name) => [name, interruption(byGroup.get(name) ?? [])]));
}

/** Describes an adopted group. In maintenance mode, the agent also adopts a group that is down. */
export function describeAdopted({ groups, maintenance }: StatusDocument, name: string): string {
  const resources = groups.find((group) => group.name === name)?.resources ?? [];
  const down = resources.find(({ state }) => state === "failed" || state === "stopped");
  if (!maintenance || down === undefined) return `${name} kept running`;
  return `${name} is down because ${down.id} is not running. The agent starts it when you run ` +
    '"bascule maintenance off"';
}

function interruption(events: readonly Entry[]): string | null {
  const trouble = events.find(({ rule }) => TROUBLE.includes(rule));
  if (trouble !== undefined) return trouble.text;
  const isAdopted = events.some(({ rule }) => rule === "adopted");
  return isAdopted ? null : "the group was stopped and started again";
}
