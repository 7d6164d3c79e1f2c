/**
 * `deno task soak`: random faults and commands against the compiled executable, with all features
 * enabled together and with checkers outside the cluster. With `--routine`, nothing fails, and only
 * routine work happens. docs/internals/soak.md describes both modes.
 *
 * @module
 */
import { resolve } from "node:path";
import { object } from "@optique/core/constructs";
import { multiple, optional, withDefault } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { choice, float, integer, string } from "@optique/core/valueparser";
import { run } from "@optique/run";
import { printLine } from "../../src/cli/base/output.ts";
import { rootOf } from "../resource/with_systemd.ts";
import { mistakes } from "./features/mistakes.ts";
import { ACTIONS } from "./features/table.ts";
import { launch, soakMissing } from "./launch.ts";
import { CHORES } from "./routine/chores.ts";
import { routineSettings } from "./routine/debian.ts";
import { MODES, type Result } from "./settings.ts";

const NAMES = [...new Set([ACTIONS, CHORES].flatMap(Object.keys))];

const options = run(
  object({
    minutes: withDefault(option("--minutes", float({ min: 0 })), 15),
    modes: multiple(option("--quorum", choice(MODES, { metavar: "MODE" }))),
    seed: withDefault(option("--seed", integer({ min: 0 })), Date.now() % 1_000_000),
    round: withDefault(option("--round", integer({ min: 1 })), 1),
    deadtime: withDefault(option("--deadtime", float({ min: 2, metavar: "SECONDS" })), 3),
    changes: withDefault(option("--changes", integer({ min: 0 })), 1),
    ways: withDefault(option("--ways", integer({ min: 0 })), 2),
    keepAgents: option("--keep-agents"),
    only: multiple(option("--only", choice(NAMES, { metavar: "ACTION" }))),
    mistakes: option("--mistakes"),
    routine: option("--routine"),
    executable: optional(option("--executable", string({ metavar: "FILE" }))),
    logs: withDefault(option("--logs", string({ metavar: "DIR" })), `dist/soak-${Date.now()}`),
  }),
  { programName: "deno task soak", help: "option", args: Deno.args },
);

/** Gives each mode an equal share of the time. A cluster that cannot be repaired is replaced. */
async function soak(logs: string, signal: AbortSignal): Promise<Result[]> {
  const { seed, keepAgents, changes, ways, minutes } = options;
  const only = [...options.only, ...options.mistakes ? Object.keys(mistakes.actions!) : []];
  const modes = options.modes.length > 0
    ? options.modes
    : MODES.slice(0, keepAgents || options.routine ? 1 : 3);
  const machines = options.routine
    ? await routineSettings(options.executable)
    : { root: await rootOf("Debian 13") };
  const deadtime = 1000 * options.deadtime;
  const delay = 4 * deadtime + 10_000;
  const common = { seed, keepAgents, only, changes, ways, logs, deadtime, delay, ...machines };
  const [begun, results] = [Date.now(), [] as Result[]];
  let firstRound = options.round;
  for (const [index, mode] of modes.entries()) {
    const until = begun + 60_000 * minutes * (index + 1) / modes.length;
    do {
      const result = await launch({ ...common, mode, until, firstRound, fixed: false }, signal);
      results.push(result);
      firstRound = result.lastRound + 1;
      // A cluster that has never served would fail in the same way again.
      if (result.counts["writes"] === 0) break;
    } while (Date.now() < until);
  }
  return results;
}

/** Rejects the options that the chosen mode would ignore. */
function checkOptions(): void {
  const { routine, only, modes, keepAgents, mistakes, executable } = options;
  if (routine && (modes.length > 0 || keepAgents || mistakes)) {
    throw new Error("--routine cannot be combined with --quorum, --keep-agents or --mistakes");
  }
  if (!routine && executable !== undefined) throw new Error("--executable requires --routine");
  const foreign = only.find((name) => !(name in (routine ? CHORES : ACTIONS)));
  if (foreign) {
    throw new Error(`${foreign} is not available ${routine ? "with" : "without"} --routine`);
  }
}

async function main(): Promise<number> {
  checkOptions();
  const missing = soakMissing();
  if (missing !== undefined) throw new Error(`the soak test ${missing}`);
  const [logs, abort] = [resolve(options.logs), new AbortController()];
  await Deno.mkdir(logs, { recursive: true });
  for (const name of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(name, () => abort.abort());
  }
  printLine(`The seed is ${options.seed}, and the logs are in ${logs}.`);
  const results = await soak(logs, abort.signal);
  const counts = Map.groupBy(results.flatMap((it) => Object.entries(it.counts)), ([name]) => name);
  const totals = [...counts].map(([name, all]) =>
    `${name}: ${all.reduce((sum, [, n]) => sum + n, 0)}`
  );
  printLine(totals.sort().join(", "));
  const findings = results.flatMap((it) => it.findings);
  printLine(`Findings: ${findings.length}`);
  for (const { round, checker, text } of findings) printLine(`round ${round}, ${checker}: ${text}`);
  return findings.length === 0 ? 0 : 1;
}

Deno.exit(
  await main().catch((error) => {
    printLine(String(error));
    return 2;
  }),
);
