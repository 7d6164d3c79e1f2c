/** Restarts the local agent or one of its groups, and reports the outcome. */
import { askAgent, askStatus, statusIfRunning } from "../../api/client.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { waitFor } from "../../api/wait.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Interactive, Terminal } from "../../base/terminal.ts";
import { groupNamedOn, groupsNamed } from "../../config/constraints/instances.ts";
import type { ConfigSelection } from "../../config/selection.ts";
import type { JournalEntry } from "../../status/journal_entries.ts";
import type { StatusDocument } from "../../status/types.ts";
import { describeAdopted, restartOutcomes } from "./events.ts";

/** How long to wait for the restarted agent and its groups. */
const RESTART_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 100;

/**
 * Throws a `CommandError` if the restart fails, or if restarting the agent has interrupted a group.
 */
export async function runRestart(
  options: ConfigSelection & Interactive & {
    readonly group: string | undefined;
    readonly resource: string | undefined;
    readonly disconnect: boolean;
  },
): Promise<number> {
  const { group, resource, disconnect, terminal } = options;
  const directory = runtimeDirectory(options);
  const { last } = await eventsAfter(directory, 10 ** 14);
  const before = await askStatus(directory);
  await askAgent(directory, "POST", "/v1/command", {
    type: "restart",
    group,
    resource,
    disconnect,
  });
  if (group !== undefined) {
    reportGroup(terminal, before, group, resource);
    return EXIT.done;
  }
  const began = performance.now();
  const { outcomes, after } = await waitForRestart(directory, before, last);
  const seconds = ((performance.now() - began) / 1000).toFixed(1);
  terminal.printLine(`The agent on ${before.node} was restarted in ${seconds} s`);
  const lost: string[] = [];
  for (const [name, why] of outcomes) {
    if (why === null) terminal.printLine(describeAdopted(after, name));
    else {lost.push(
        `${name} did not keep running through the restart: ${why}. Run "bascule explain ${name}"`,
      );}
  }
  if (lost.length > 0) throw new CommandError(lost.join("\n"));
  return EXIT.done;
}

function reportGroup(
  terminal: Terminal,
  { node, groups }: StatusDocument,
  group: string,
  resource?: string,
): void {
  const name = groupNamedOn(groups, group, node)?.name ?? group;
  terminal.printLine(`${resource ?? name} was restarted on ${node}`);
  const others = groupsNamed(groups, group).filter((each) =>
    each.name !== name && each.state === "running"
  ).map(({ owner }) => owner);
  if (others.length === 0) return;
  terminal.printLine(
    `The other instances were not restarted. To restart them, run this command on ${
      others.join(", ")
    }`,
  );
}

async function eventsAfter(directory: string, id: number) {
  const answer = await askAgent(directory, "GET", `/v1/events?after=${id}`);
  return answer as { readonly events: readonly JournalEntry[]; readonly last: number };
}

async function allEventsAfter(directory: string, id: number): Promise<JournalEntry[]> {
  const { events, last } = await eventsAfter(directory, id);
  const reached = events.at(-1)?.id ?? last;
  return [...events, ...reached < last ? await allEventsAfter(directory, reached) : []];
}

/**
 * Waits until the restarted agent has quorum again and its groups run on some node. Returns the
 * outcome for each group.
 */
async function waitForRestart(
  directory: string,
  before: StatusDocument,
  lastEvent: number,
): Promise<{ outcomes: Map<string, string | null>; after: StatusDocument }> {
  const running = before.groups
    .filter(({ owner, state }) => owner === before.node && state === "running")
    .map(({ name }) => name);
  const events: JournalEntry[] = [];
  return await waitFor(POLL_INTERVAL_MS, async (waited) => {
    if (waited >= RESTART_TIMEOUT_MS) {
      throw new CommandError(
        `the agent on ${before.node} and its groups have not recovered after ${
          RESTART_TIMEOUT_MS / 1000
        } s. ` +
          `Check the agent's log on ${before.node}, and run "bascule status" on another node`,
      );
    }
    const now = await statusIfRunning(directory);
    if (now === null || now.incarnation === before.incarnation) return undefined;
    const runs = (name: string) =>
      now.groups.every((it) => it.name !== name || it.state === "running");
    if (before.quorum.have && !now.quorum.have) return undefined;
    // Read the events only once the groups run, because the reader thread would slow their
    // adoption.
    if (!running.every(runs)) return undefined;
    events.push(...await allEventsAfter(directory, events.at(-1)?.id ?? lastEvent));
    const outcomes = restartOutcomes(running, events);
    if (outcomes.keys().every(runs)) return { outcomes, after: now };
    return undefined;
  });
}
