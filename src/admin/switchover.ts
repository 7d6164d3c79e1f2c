/**
 * Carries out `move` and `standby`, and watches the moved groups until they serve. The start of a
 * service can succeed although it exits a second later, as with a unit of `Type=simple` and a wrong
 * settings file. The agent has answered by then, so the command itself brings the group back.
 */
import { askAgent, askStatus, statusIfRunning } from "../api/client.ts";
import { awaitCommand } from "../api/long_command.ts";
import { waitFor } from "../api/wait.ts";
import { CommandError } from "../base/exit.ts";
import { sanitizeLogLine } from "../base/log_line.ts";
import type { Terminal } from "../base/terminal.ts";
import { groupsThatNeed } from "../status/health/command_forecast.ts";
import type { GroupStatus, StatusDocument } from "../status/types.ts";
import { expectsEvidence, failureOn, hasServed } from "./drill/confirmation.ts";
import { LaterCommands } from "./later_commands.ts";
import {
  awaitSwitchover,
  informedStatus,
  type Resumable,
  subjectsOf,
  type Switchover,
} from "./resumed_switchover.ts";

const POLL_MS = 200;
/** A started service that needs longer than this is slow, but has not failed. In milliseconds. */
const WATCH_MS = 45_000;
/** How long a failed group is awaited, apart from its stops and starts. In milliseconds. */
const RETURN_MS = 120_000;
const UNWATCHED = "the moved groups are no longer watched, because the local agent has stopped " +
  'or lost its quorum. Run "bascule status" on another node';

export type { Switchover };
type Printer = Pick<Terminal, "printError">;

/** The result of one look at the cluster. */
export interface Sight {
  /** A moved group whose failure makes the command fail. */
  readonly failed: GroupStatus | undefined;
  readonly isSettled: boolean;
  /** The names of the moved groups. */
  readonly groups: readonly string[];
  readonly warnings: readonly string[];
}

/**
 * Returns the warnings about groups that run on their new node, but do not answer as before.
 *
 * @throws {CommandError} with the service's own error, after the return of a group that has failed
 */
export async function switchOver(
  runtime: string,
  command: Switchover,
  terminal: Printer,
  later = new LaterCommands(runtime),
): Promise<readonly string[]> {
  const before = await askStatus(runtime);
  const from = originOf(before, command);
  try {
    if (from === null) {
      await later.expect(command);
      await awaitCommand(runtime, command, terminal.printError);
      return [];
    }
    const subjects = subjectsOf(before, from, command.type === "move" ? command.group : undefined);
    const resumable = { command, from, subjects, later };
    const refusal = await awaitSwitchover(runtime, resumable, terminal.printError);
    const warnings = await watch(runtime, resumable, before, terminal);
    if (refusal !== null) throw refusal;
    return warnings;
  } catch (error) {
    const now = await statusIfRunning(runtime);
    const output = (now?.groups ?? []).flatMap((group) => newFailures(before, group))
      .flatMap(([, { output = [] }]) => output);
    if (!(error instanceof CommandError) || output.length === 0) throw error;
    const lines = [error.message, ...output.map((line) => `  ${sanitizeLogLine(line)}`)];
    throw new CommandError(lines.join("\n"), error.exitCode, { cause: error.cause });
  }
}

/** Whether the command returns a group that fails on its new node. */
export function mayReturnGroups(command: Switchover): boolean {
  return !command.force && (command.type === "move" || command.on);
}

/** The node to which the groups return after a failure, or null if nothing returns. */
function originOf({ groups }: StatusDocument, command: Switchover): string | null {
  if (!mayReturnGroups(command)) return null;
  if (command.type === "standby") return command.node;
  return groups.find(({ name }) => name === command.group)?.owner ?? null;
}

async function watch(
  runtime: string,
  { command, from, subjects, later }: Resumable,
  before: StatusDocument,
  terminal: Printer,
): Promise<readonly string[]> {
  const { failed, warnings } = await waitFor(POLL_MS, async (waited) => {
    const now = await informedStatus(runtime, subjects.groups);
    // The move itself has succeeded, even if the local agent has stopped since.
    if (now === null) return { failed: undefined, warnings: [UNWATCHED] };
    const sight = sightOf(before, now, from, command.type);
    const request = await later.find({ groups: sight.groups, nodes: [from] });
    if (request !== null) {
      terminal.printError(`${request}, so this command no longer watches the moved groups`);
      return { failed: undefined, warnings: sight.warnings };
    }
    return sight.failed || sight.isSettled || waited >= WATCH_MS ? sight : undefined;
  });
  if (failed === undefined) return warnings;
  const { name } = failed;
  const causes = newFailures(before, failed).map(([on]) => `on ${on} (${failed.failed?.[on]})`);
  const sentences = [`group ${name} has failed ${causes.join(" and ")}`];
  if (command.type === "standby") {
    await askAgent(runtime, "POST", "/v1/command", { type: "standby", node: from, on: false });
    sentences.push(`${from} has therefore left standby mode`);
  }
  const node = await bringBack(runtime, name, from, terminal);
  sentences.push(`Group ${name} is ${node === null ? "not running" : `running on ${node}`}`);
  throw new CommandError([...sentences, 'Run "bascule health" for the remedy'].join(". "));
}

/** Awaits the failover of a failed group, which may choose a third node. Returns the group's node. */
async function bringBack(
  runtime: string,
  group: string,
  from: string,
  terminal: Printer,
): Promise<string | null> {
  const later = new LaterCommands(runtime);
  let idlePolls = 0;
  const { node, mayReturn } = await waitFor(POLL_MS, async () => {
    const status = await informedStatus(runtime, [group]);
    if (status === null) throw new CommandError(`group ${group} has failed, and ${UNWATCHED}`);
    const { state, owner = null, failed = {} } = groupIn(status, group) ?? {};
    const isServing = state === "running" && owner !== null && !Object.hasOwn(failed, owner);
    if (isServing) return { node: owner, mayReturn: mayReturnTo(status, from) };
    if (state !== "starting" && state !== "stopping") idlePolls++;
    const isOver = idlePolls * POLL_MS >= RETURN_MS || Object.hasOwn(failed, from);
    return isOver ? { node: null, mayReturn: false } : undefined;
  });
  if (node === from || !mayReturn) return node;
  if (await later.find({ groups: [group], nodes: [from] }) !== null) return node;
  try {
    await awaitCommand(runtime, { type: "move", group, to: from }, terminal.printError);
    await askAgent(runtime, "POST", "/v1/command", { type: "unmove", group });
  } catch (error) {
    // The failure on the target remains the cause that the command reports.
    if (!(error instanceof CommandError)) throw error;
  }
  return groupIn(await askStatus(runtime), group)?.owner ?? null;
}

/** Judges the groups that have left the node `from` since the status `before`. */
export function sightOf(
  before: StatusDocument,
  now: StatusDocument,
  from: string,
  type: Switchover["type"],
): Sight {
  const moved = now.groups.flatMap((group) => {
    const old = groupIn(before, group.name);
    // Other nodes learn of the end of a start only with the next heartbeat.
    const wasRunning = old?.owner === from && ["starting", "running"].includes(old.state);
    const hasLeft = wasRunning && (group.owner !== from || group.epoch !== old.epoch);
    return hasLeft && group.instanceOf === undefined ? [{ group, old }] : [];
  });
  const broken = moved.map(({ group }) => group)
    .filter((group) => newFailures(before, group).some(([node]) => node !== from));
  // A standby has done its job as long as any other node can run the group.
  const needy = mayReturnTo(now, from) ? groupsThatNeed(now, from) : [];
  const failed = type === "move" ? broken[0] : broken.find((group) => needy.includes(group));
  const warningOf = (group: GroupStatus) => failureOn(group, group.owner ?? "", true);
  const isSettled = moved.every(({ group, old }) => {
    if (group.owner === null) return group.why?.action !== "take" && group.why?.to === undefined;
    return !expectsEvidence(old, group.owner) || hasServed(group, group.owner) ||
      group.state === "failed" || group.state === "running" && warningOf(group) !== null;
  });
  const warnings = moved.flatMap(({ group }) => warningOf(group) ?? []);
  return { failed, isSettled, groups: moved.map(({ group }) => group.name), warnings };
}

/** A node that is about to go down would interrupt the group again. */
function mayReturnTo({ nodes, maintenance }: StatusDocument, node: string): boolean {
  const { stopping = false, power } = nodes.find(({ name }) => name === node) ?? {};
  return !stopping && (power?.supply ?? "mains") === "mains" && !maintenance;
}

/** The failures of a group since the status `before`, with their nodes. */
function newFailures(before: StatusDocument, { name, failures = {} }: GroupStatus) {
  const known = groupIn(before, name)?.failures ?? {};
  return Object.entries(failures).filter(([node, { count }]) => count !== known[node]?.count);
}

function groupIn({ groups }: StatusDocument, name: string): GroupStatus | undefined {
  return groups.find((each) => each.name === name);
}
