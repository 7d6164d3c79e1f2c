/**
 * `deno task bench failover` measures how long a client loses its service during a failover or a
 * switchover. It measures bascule, Heartbeat, keepalived and Pacemaker on the same topology in one
 * invocation.
 *
 * Each contender has two nodes and a client on its own switch, in network namespaces that are
 * removed when this process exits. Rounds are interleaved, so that a temporary slowdown of the
 * machine affects all contenders. The table shows medians. The benchmark installs nothing: a
 * contender that is not installed is reported and skipped.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { errorMessage } from "../../../src/base/errors.ts";
import { printError, printLine } from "../../../src/cli/base/output.ts";
import { USUAL_DEADTIME_MS } from "../../../src/config/types.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { installed } from "../processes.ts";
import { inNamespaces, runWith, wholeNumber } from "../run.ts";
import { bascule } from "./bascule.ts";
import type { Contender } from "./contender.ts";
import { heartbeat } from "./heartbeat.ts";
import { keepalived } from "./keepalived.ts";
import { pacemaker } from "./pacemaker.ts";
import { type Results, type Row, tables } from "./results.ts";
import { createSites } from "./site.ts";
import { Trial } from "./trial.ts";

const SCENARIOS = [
  "idle",
  "crash",
  "graceful",
  "waiting",
  "killed",
  "upgraded",
  "partition",
  "pause",
] as const;
type Scenario = typeof SCENARIOS[number];

const CONTENDERS: readonly Contender[] = [
  bascule(USUAL_DEADTIME_MS),
  bascule(1000),
  bascule(500),
  bascule(200),
  bascule(100),
  bascule(USUAL_DEADTIME_MS, false),
  bascule(1000, false),
  bascule(200, false),
  bascule(100, false),
  heartbeat(100, 500),
  heartbeat(1000, 3000),
  keepalived(100),
  keepalived(1000),
  pacemaker(1000),
  pacemaker(3000),
];

const USAGE = `deno task bench failover [--rounds N] [--scenario NAME]… [--contender NAME[/MS]]…
  [--json FILE] [--directory DIR] [--keep DIR] [--against EXECUTABLE] [--settle SECONDS]
scenarios: ${SCENARIOS.join(", ")}; default: all
contenders: ${CONTENDERS.map(label).join(", ")}; default: all
--against: each bascule cluster is also measured with this executable, under the name "other"
--settle: wait before the first scenario; a new agent uses more memory and processor time
--json: results are added to those that the file has already
--directory: where nodes keep their state; how fast its disk syncs is part of a move. Default: /tmp
--keep: the same, and everything is left there`;

function label({ name, deadtime }: Contender): string {
  return `${name}/${deadtime}`;
}

interface Settings {
  readonly rounds: number;
  /** Milliseconds between the start of the clusters and the first scenario. */
  readonly settle: number;
  readonly scenarios: readonly Scenario[];
  readonly contenders: readonly Contender[];
  readonly json: string | undefined;
  readonly directory: string;
  readonly keep: string | undefined;
}

function settings(): Settings {
  const { values } = parseArgs({
    args: Deno.args,
    options: {
      rounds: { type: "string", default: "10" },
      settle: { type: "string" },
      scenario: { type: "string", multiple: true },
      contender: { type: "string", multiple: true },
      json: { type: "string" },
      directory: { type: "string", default: "/tmp" },
      keep: { type: "string" },
      against: { type: "string" },
    },
  });
  const rounds = Number(values.rounds);
  if (!Number.isInteger(rounds) || rounds < 1) throw new TypeError(`--rounds ${values.rounds}`);
  const chosen = values.scenario ?? SCENARIOS;
  for (const name of chosen) {
    if (!SCENARIOS.includes(name as Scenario)) throw new TypeError(`--scenario ${name}`);
  }
  const wanted = values.contender ?? CONTENDERS.map(label);
  const contenders = wanted.flatMap((name) => {
    const found = CONTENDERS.filter((each) => each.name === name || label(each) === name);
    if (found.length === 0) throw new TypeError(`--contender ${name}`);
    return found;
  });
  return {
    rounds,
    settle: values.settle === undefined ? 0 : wholeNumber("settle", values.settle) * 1000,
    scenarios: SCENARIOS.filter((name) => chosen.includes(name)),
    contenders: CONTENDERS.filter((each) => contenders.includes(each)).flatMap((each) =>
      values.against !== undefined && each.name.startsWith("bascule")
        ? [each, bascule(each.deadtime, each.movesService, Deno.realPathSync(values.against))]
        : [each]
    ),
    json: values.json,
    directory: values.directory,
    keep: values.keep,
  };
}

async function main(how: Settings): Promise<number> {
  const directory = how.keep ?? Deno.makeTempDirSync({ dir: how.directory, prefix: "bsc-" });
  try {
    await measure(how, directory);
    return 0;
  } finally {
    if (how.keep === undefined) Deno.removeSync(directory, { recursive: true });
  }
}

async function measure(how: Settings, directory: string): Promise<void> {
  const results = earlier(how.json);
  const present = how.contenders.filter((contender) => {
    const missing = contender.needs.filter((program) => !installed(program));
    if (missing.length === 0) return true;
    results.versions[contender.name] = `left out, ${missing.join(", ")} is not installed`;
    return false;
  });
  const sites = await createSites(present.length);
  const trials: Trial[] = [];
  try {
    for (const [index, contender] of present.entries()) {
      const own = `${directory}/${index}`;
      Deno.mkdirSync(own, { recursive: true });
      results.versions[contender.name] = await contender.version();
      trials.push(await Trial.begin(contender, sites[index]!, own));
      printError(`${label(contender)} is up`);
    }
    await sleep(how.settle);
    await rounds(how, trials, results);
  } finally {
    for (const trial of trials) await trial.end();
    for (const site of sites) await site.switchOff();
  }
  for (const line of tables(results)) printLine(line);
}

async function rounds(how: Settings, trials: readonly Trial[], results: Results): Promise<void> {
  for (const scenario of how.scenarios) {
    const count = ["idle", "partition", "pause"].includes(scenario) ? 1 : how.rounds;
    for (let round = 0; round < count; round++) {
      for (let n = 0; n < trials.length; n++) {
        // Rotate the order, so that no contender always runs first.
        const trial = trials[(n + round) % trials.length]!;
        const row = rowOf(results, trial.contender);
        if (row.failure !== undefined) continue;
        try {
          await once(scenario, trial, row);
        } catch (error) {
          // Drop this contender and continue with the others.
          row.failure = `${scenario}: ${errorMessage(error)}`;
          printError(`${label(trial.contender)}: ${row.failure}`);
        }
      }
      printError(`${scenario}: round ${round + 1} of ${count}`);
      // Save after each round, so that an interrupted run keeps its results.
      if (how.json !== undefined) {
        Deno.writeTextFileSync(how.json, `${JSON.stringify(results, null, 2)}\n`);
      }
    }
  }
}

async function once(scenario: Scenario, trial: Trial, row: Row): Promise<void> {
  switch (scenario) {
    case "idle":
      row.idle = await trial.idle(10_000);
      return;
    case "crash":
    case "graceful":
      row[scenario].push(await trial[scenario]());
      return;
    case "waiting":
      (row.waitingGraceful ??= []).push(await trial.graceful(true));
      (row.waitingCrash ??= []).push(await trial.crash(true));
      return;
    case "killed":
    case "upgraded":
      (row[scenario] ??= []).push(await trial[scenario]());
      return;
    case "partition":
      row.partition.push(await trial.partition(10_000));
      return;
    case "pause":
      row.pause.push(await trial.pause(5_000));
  }
}

function rowOf(results: Results, { name, deadtime }: Contender): Row {
  let row = results.rows.find((each) => each.name === name && each.deadtime === deadtime);
  if (row === undefined) {
    row = { name, deadtime, crash: [], graceful: [], partition: [], pause: [] };
    results.rows.push(row);
  }
  return row;
}

function earlier(file: string | undefined): Results {
  if (file !== undefined) {
    try {
      return JSON.parse(Deno.readTextFileSync(file));
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
  return { versions: {}, rows: [] };
}

Deno.exit(await runWith(settings, USAGE, (how) => inNamespaces(() => main(how))));
