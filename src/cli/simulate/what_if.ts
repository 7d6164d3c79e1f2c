/**
 * `bascule simulate -c FILE --crash NODE@TIME …`: simulates chosen events on the user's
 * configuration.
 */
import { object } from "@optique/core/constructs";
import { message, text } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { parseDuration } from "../../config/syntax/units.ts";
import {
  FAULT_OPTIONS,
  type FaultOption,
  FaultOptionError,
  parseFaultOption,
} from "../../sim/faults/fault_options.ts";
import { type Entry, MAX_BLOCKS, type Outage, whatIf } from "../../sim/what_if.ts";
import { formatFacts, formatSeconds } from "../../base/format.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { openConfig } from "../../config/selection.ts";
import type { GlobalOptions } from "../base/options.ts";
import { formatTable, printLine } from "../base/output.ts";

/** The values of the what-if options, by the kind of event. */
export type WhatIfArguments = Readonly<Record<FaultOption, readonly string[]>> & {
  readonly until?: string | undefined;
};

const BRIEF: Readonly<Record<FaultOption, string>> = {
  crash: "Kill the agent. Append +TIME to start it again after that delay.",
  power: "Cut the node's power. Append +TIME to start the node again after that delay.",
  stop: "Stop the agent cleanly. Append +TIME to start it again after that delay.",
  restart: "Start the agent.",
  cut: "Block the traffic between two nodes. NODE>NODE blocks one direction, /0 only link 0, " +
    "and /r only replication. * matches any node.",
  heal: "Restore the traffic between two nodes. all@TIME restores all traffic.",
  unplug: "Pull the cables through which clients reach a node.",
  pause: "Suspend the agent process for the second TIME.",
  freeze:
    "Suspend the whole node and its clock for the second TIME, like a paused virtual machine.",
  "fail-disk": "Make the backing disk of a volume fail.",
  standby: "Put a node in standby mode.",
  unstandby: "Take a node out of standby mode.",
  move: "Move a group to another node.",
  cleanup: "Clear the failures of a group.",
};

function whatIfOption(kind: FaultOption) {
  return multiple(option(`--${kind}`, string({ metavar: FAULT_OPTIONS[kind] }), {
    description: message`${text(BRIEF[kind])}`,
  }));
}

/** The parser of the what-if options. */
export const whatIfOptions = object(
  "What-if options for your own configuration (TIME is a duration such as 5s)",
  {
    crash: whatIfOption("crash"),
    power: whatIfOption("power"),
    stop: whatIfOption("stop"),
    restart: whatIfOption("restart"),
    cut: whatIfOption("cut"),
    heal: whatIfOption("heal"),
    unplug: whatIfOption("unplug"),
    pause: whatIfOption("pause"),
    freeze: whatIfOption("freeze"),
    "fail-disk": whatIfOption("fail-disk"),
    standby: whatIfOption("standby"),
    unstandby: whatIfOption("unstandby"),
    move: whatIfOption("move"),
    cleanup: whatIfOption("cleanup"),
    until: optional(option("--until", string({ metavar: "TIME" }), {
      description:
        message`End the simulation at this time. Default: 30 times deadtime after the last event.`,
    })),
  },
);

/** Whether any what-if option was given. */
export function isWhatIf(happenings: WhatIfArguments): boolean {
  return Object.values(happenings).some((each) => typeof each === "string" || each?.length);
}

/**
 * Simulates the events and prints the timeline. Returns exit code 0 unless a guarantee was
 * violated.
 */
export function runWhatIf(
  happenings: WhatIfArguments,
  options: GlobalOptions & { readonly seed: number; readonly trace: boolean },
): number {
  const config = openConfig(options);
  const faults = faultsOf(happenings, options);
  const last = Math.max(0, ...faults.map(({ at }) => at));
  const until = happenings.until === undefined
    ? last + 30 * config.cluster.deadtime
    : duration(`--until ${happenings.until}`, happenings.until);
  if (until < last) {
    throw new CommandError(
      `--until ${happenings.until}: the last event is at ${
        formatSeconds(last, 3)
      }. Specify a later time`,
      EXIT.usage,
    );
  }
  printLine(
    `Simulation of ${config.file}. Times count from when the cluster is healthy. Services start and ` +
      `stop instantly, and volumes hold at most ${
        MAX_BLOCKS * 4
      } KiB, so a real resync takes longer.`,
  );
  const width = Math.max(...config.nodes.map(({ name }) => name.length), "clients".length);
  const { trace } = options;
  const end = whatIf(config, { happenings: faults, until, seed: options.seed }, (entry) => {
    if (trace || entry.level !== "debug") printLine(formatEntry(entry, width));
  });
  printLine("");
  const rows = [
    ...end.nodes.map(({ name, state }) => ["node", name, state]),
    ...end.groups.map(({ name, state }) => ["group", name, state]),
    ...end.volumes.map(({ name, state }) => ["volume", name, state]),
    ...config.groups.map(({ name }) => ["outage", name, outageOf(name, end.outages, until)]),
  ];
  for (const line of formatTable([`after ${formatSeconds(until, 3)}`, "", ""], rows)) {
    printLine(line);
  }
  if (end.violation === null) return EXIT.done;
  if (config.cluster.quorum === "survivor") {
    printLine(`quorum = "survivor" does not protect against this: ${end.violation}`);
    return EXIT.done;
  }
  printLine(`A guarantee was violated: ${end.violation}`);
  return EXIT.failed;
}

function faultsOf(happenings: WhatIfArguments, options: GlobalOptions) {
  const config = openConfig(options);
  try {
    return (Object.keys(FAULT_OPTIONS) as FaultOption[]).flatMap((kind) =>
      happenings[kind].map((words) => parseFaultOption(kind, words, config))
    ).sort((one, other) => one.at - other.at);
  } catch (error) {
    if (error instanceof FaultOptionError) throw new CommandError(error.message, EXIT.usage);
    throw error;
  }
}

function duration(where: string, words: string): number {
  const parsed = parseDuration(words);
  if ("error" in parsed) throw new CommandError(`${where}: ${parsed.error}`, EXIT.usage);
  return parsed.value;
}

function formatEntry({ at, who, rule, text: said, level, known }: Entry, width: number): string {
  const reasons = formatFacts(known);
  const mark = level === "error" ? "ERROR " : "";
  return [
    (at / 1000).toFixed(3).padStart(8),
    who.padEnd(width),
    rule.padEnd(16),
    `${mark}${said}${reasons === "" ? "" : ` {${reasons}}`}`,
  ].join("  ").trimEnd();
}

function outageOf(group: string, outages: readonly Outage[], until: number): string {
  const own = outages.filter((each) => each.group === group);
  if (own.length === 0) return "none";
  const total = own.reduce((sum, { from, to }) => sum + Math.min(to, until) - from, 0);
  const each = own.map(({ from, to, before, after }) =>
    to === Infinity
      ? `from ${formatSeconds(from, 3)} to the end (${before} → no node)`
      : `${formatSeconds(to - from, 3)} starting at ${
        formatSeconds(from, 3)
      } (${before} → ${after})`
  );
  return `${formatSeconds(total, 3)} in total: ${each.join(", ")}`;
}
