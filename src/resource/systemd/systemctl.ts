/** Controls systemd through the systemctl command. */

import { existsSync } from "node:fs";
import { errorMessage } from "../../base/errors.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import { type CommandResult, runCommand } from "../process/child.ts";

/** The timeout of an auxiliary query, in milliseconds. */
const QUERY_TIMEOUT_MS = 3_000;
/** A list of units is one line, and must not be cut. */
const MAX_LINE_LENGTH = 2 ** 22;
/**
 * Matches the errors of systemctl during a daemon-reexec, on systemd's own socket or through D-Bus.
 */
const DISCONNECTED =
  /Failed to connect to .*bus|Connection reset by peer|endpoint is not connected|Broken pipe|(recipient|peer) disconnected/;
/** The pause before a command is repeated, in milliseconds. */
const RECONNECT_INTERVAL = 100;

/** The state of a unit. Each field holds the systemd property of the same name. */
export interface UnitState {
  /** The unit's real name, even if it was queried by an alias. */
  readonly Id: string;
  readonly LoadState: string;
  readonly ActiveState: string;
  readonly SubState: string;
  /** Changes whenever a start has succeeded. */
  readonly ActiveEnterTimestampMonotonic: string;
  readonly ActiveExitTimestampMonotonic: string;
  /** Also changes with a reload. */
  readonly StateChangeTimestampMonotonic: string;
  readonly UnitFileState: string;
  readonly Result: string;
  /** Also "no" if no start has been attempted, in which case the timestamp is 0. */
  readonly AssertResult: string;
  readonly AssertTimestampMonotonic: string;
  /** Like those of the assertions. */
  readonly ConditionResult: string;
  readonly ConditionTimestampMonotonic: string;
  readonly ExecMainExitTimestampMonotonic: string;
  readonly ExecMainCode: string;
  readonly ExecMainStatus: string;
  readonly MainPID: string;
  readonly Type: string;
  /** The last start command, as `{ path=/bin/true ; argv[]=… }`. */
  readonly ExecStart: string;
  readonly PIDFile: string;
  readonly NotifyAccess: string;
  readonly RemainAfterExit: string;
  readonly Restart: string;
  /** A time span such as `1min 30s`, or `infinity`. An extension does not change it. */
  readonly TimeoutStartUSec: string;
  readonly InvocationID: string;
  /** The number of automatic restarts since the unit was started. */
  readonly NRestarts: string;
  /** The id of the unit's queued or running job. It is empty or 0 if there is none. */
  readonly Job: string;
  /** The units that name this one in PartOf= and therefore stop with it, separated by spaces. */
  readonly ConsistsOf: string;
  /** The units that name this one in BindsTo=. */
  readonly BoundBy: string;
  /** The units that name this one in Requires=. */
  readonly RequiredBy: string;
  readonly PropagatesStopTo: string;
  readonly Wants: string;
  readonly Requires: string;
  readonly Upholds: string;
  /** Units that it starts on demand, if it is a socket, timer or path unit. */
  readonly Triggers: string;
  /** The units that start this unit on demand, such as a socket unit. */
  readonly TriggeredBy: string;
  readonly After: string;
  readonly FragmentPath: string;
  readonly DropInPaths: string;
  readonly RootDirectory: string;
  readonly RootImage: string;
  readonly Slice: string;
  /** Empty while the unit has no processes. */
  readonly ControlGroup: string;
}

const NOTHING: UnitState = {
  Id: "",
  LoadState: "",
  ActiveState: "",
  SubState: "",
  ActiveEnterTimestampMonotonic: "0",
  ActiveExitTimestampMonotonic: "0",
  StateChangeTimestampMonotonic: "0",
  UnitFileState: "",
  Result: "",
  AssertResult: "",
  AssertTimestampMonotonic: "0",
  ConditionResult: "",
  ConditionTimestampMonotonic: "0",
  ExecMainExitTimestampMonotonic: "0",
  ExecMainCode: "",
  ExecMainStatus: "",
  MainPID: "0",
  Type: "",
  ExecStart: "",
  PIDFile: "",
  NotifyAccess: "",
  RemainAfterExit: "",
  Restart: "",
  TimeoutStartUSec: "",
  InvocationID: "",
  NRestarts: "0",
  Job: "",
  ConsistsOf: "",
  BoundBy: "",
  RequiredBy: "",
  PropagatesStopTo: "",
  Wants: "",
  Requires: "",
  Upholds: "",
  Triggers: "",
  TriggeredBy: "",
  After: "",
  FragmentPath: "",
  DropInPaths: "",
  RootDirectory: "",
  RootImage: "",
  Slice: "",
  ControlGroup: "",
};

/**
 * Runs `systemctl` to its end, and repeats it if systemd has closed the connection. Rejects when it
 * is aborted, or when this machine has no systemd.
 */
export async function systemctl(
  args: readonly string[],
  signal: AbortSignal,
  onLine: (line: string) => void = () => {},
): Promise<CommandResult> {
  if (!hasSystemd()) {
    throw new Error('systemd is not running. Use a "process", "command" or "lsb" resource instead');
  }
  const command = ["systemctl", "--no-pager", "--no-ask-password", ...args];
  for (;;) {
    const lines: string[] = [];
    const result = await runCommand({
      command,
      title: command.join(" "),
      // The signal limits the wait. systemctl's own limit of 25 s is shorter than a slow reload.
      environment: { LC_ALL: "C.UTF-8", SYSTEMD_COLORS: "0", SYSTEMD_BUS_TIMEOUT: "1h" },
      longestLine: MAX_LINE_LENGTH,
      onLine: (line) => lines.push(line),
    }, signal);
    // Users other than root depend on D-Bus, which may be missing permanently.
    if (result.code === 0 || Deno.uid() !== 0 || !DISCONNECTED.test(result.text)) {
      for (const line of lines) onLine(line);
      return result;
    }
    await pause(RECONNECT_INTERVAL, signal);
    if (signal.aborted) throw new Error(result.text);
  }
}

/** Returns the state of a unit. A unit that does not exist has the LoadState `not-found`. */
export async function showUnit(unit: string, signal: AbortSignal): Promise<UnitState> {
  return (await showUnits([unit], signal))[0]!;
}

/** Returns the states of several services and targets in their order, with one command. */
export async function showUnits(
  units: readonly string[],
  signal: AbortSignal,
): Promise<UnitState[]> {
  if (units.length === 0) return [];
  // The output has no empty lines, so a unit begins where a property is repeated. The properties of
  // a target are among those of a service.
  const isTarget = (unit: string) => Number(unit.endsWith(".target"));
  const sorted = units.toSorted((a, b) => isTarget(a) - isTarget(b));
  const found: Record<string, string>[] = [{}];
  const names = Object.keys(NOTHING).join(",");
  const { code, text } = await systemctl(
    ["show", `--property=${names}`, "--", ...sorted],
    signal,
    (line) => {
      const [, key, value] = /^(\w+)=(.*)/s.exec(line) ?? [];
      if (key === undefined) return;
      const isNext = key !== "ExecStart" && key in found.at(-1)! && found.length < units.length;
      if (isNext) found.push({});
      found.at(-1)![key] = value!;
    },
  );
  if (code !== 0) throw new Error(text);
  return units.map((unit) => ({ ...NOTHING, ...found[sorted.indexOf(unit)] }));
}

/** Whether systemd considers a unit to be running. */
export function isUp({ ActiveState }: UnitState): boolean {
  return ["active", "reloading", "refreshing"].includes(ActiveState);
}

/** Whether systemd has finished stopping a unit. */
export function isDown({ ActiveState }: UnitState): boolean {
  return ActiveState === "inactive" || ActiveState === "failed";
}

/**
 * The parts of a unit: the units that stop with it, the service that it starts on demand, and the
 * parts of those. A unit that merely requires it counts only if it is also started with it, because
 * it could otherwise be any service or target of the machine.
 */
export async function showParts(unit: UnitState, signal: AbortSignal): Promise<UnitState[]> {
  const found = new Map([[unit.Id, unit]]);
  const [started, dependent] = [new Set<string>(), new Set<string>()];
  // The loop also visits the entries that it adds.
  for (const each of found.values()) {
    for (const name of unitsIn(`${each.Wants} ${each.Requires} ${each.Upholds}`)) started.add(name);
    for (const name of unitsIn(each.RequiredBy)) dependent.add(name);
    const stopped = unitsIn(`${each.ConsistsOf} ${each.BoundBy} ${each.PropagatesStopTo}`);
    const triggered = unitsIn(each.Triggers).filter((name) => name.endsWith(".service"));
    for (const name of [...stopped, ...triggered, ...started.intersection(dependent)]) {
      if (!found.has(name)) found.set(name, await showUnit(name, signal));
    }
  }
  return [...found.values()].slice(1).filter((it) => it.LoadState === "loaded" || !isDown(it));
}

/** The values of one property of several units. */
export async function showProperty(
  name: string,
  units: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  if (units.length === 0) return [];
  const values: string[] = [];
  const { code, text } = await systemctl(
    ["show", `--property=${name}`, "--", ...units],
    signal,
    (line) => {
      if (line.startsWith(`${name}=`)) values.push(line.slice(name.length + 1));
    },
  );
  if (code !== 0) throw new Error(text);
  return values;
}

/** The units that have a running or waiting job. */
export async function unitsWithJobs(signal: AbortSignal): Promise<string[]> {
  const units: string[] = [];
  const { code, text } = await systemctl(["list-jobs", "--no-legend", "--full"], signal, (line) => {
    const [, unit] = /^\s*\d+\s+(\S+\.\w+)\s/.exec(line) ?? [];
    if (unit !== undefined) units.push(unit);
  });
  if (code !== 0) throw new Error(text);
  return units;
}

/** The members of a list. systemctl quotes a member with a backslash, as in `part@my\x2ddb`. */
export function unitsIn(list: string): string[] {
  return (list.match(/"(?:[^"\\]|\\.)*"|\S+/g) ?? [])
    .map((word) => word.startsWith('"') ? word.slice(1, -1).replace(/\\(.)/g, "$1") : word);
}

/**
 * Returns the last lines that a unit's processes logged to journald during its latest invocation.
 * Never rejects, because the lines only explain another failure.
 */
export async function lastJournalLines({ InvocationID }: UnitState): Promise<string[]> {
  if (InvocationID === "") return [];
  const lines: string[] = [];
  const match = `_SYSTEMD_INVOCATION_ID=${InvocationID}`;
  await withTimeout(QUERY_TIMEOUT_MS, (signal) =>
    runCommand({
      command: ["journalctl", "--quiet", "--no-pager", "--output=cat", "--lines=30", match],
      environment: { LC_ALL: "C.UTF-8" },
      onLine: (line, from) => {
        if (from === "stdout") lines.push(line);
      },
    }, signal)).catch((error) => lines.unshift(`cannot read the journal: ${errorMessage(error)}`));
  return lines;
}

/** Cancels the pending job of a unit, if it has one. Rejects if systemd does not answer promptly. */
export function cancelJob(unit: string): Promise<void> {
  return withTimeout(QUERY_TIMEOUT_MS, async (signal) => {
    const { Job } = await showUnit(unit, signal);
    if (Number(Job) > 0) await systemctl(["cancel", Job], signal);
  });
}

/** Whether this machine was booted with systemd, using the test of sd_booted(3). */
export function hasSystemd(): boolean {
  return existsSync("/run/systemd/system");
}

/** The reason why a unit with this LoadState cannot be started, or null. */
export function whyNoUnit(unit: string, loadState: string): string | null {
  switch (loadState) {
    case "not-found":
      return `unit ${unit} does not exist. Install the package that provides it`;
    case "masked":
      return `${unit} is masked. Run "systemctl unmask ${unit}"`;
    case "bad-setting":
    case "error":
      return `systemd cannot load ${unit}. For the reason, run "systemctl status ${unit}"`;
    default:
      return null;
  }
}
