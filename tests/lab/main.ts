/**
 * `deno task lab` runs the trials that the current executable has not passed yet, and reports the
 * results of all trials.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { errorMessage } from "../../src/base/errors.ts";
import { printError, printLine } from "../../src/cli/base/output.ts";
import { ROOT } from "../../tools/source_tree.ts";
import { basculeExecutable } from "../executable.ts";
import { bench, PARTS } from "./bench/main.ts";
import { DEBIAN, type Debian } from "./debian.ts";
import { supportsUserMode } from "./hardware.ts";
import { Lab, missingLabPrerequisites } from "./lab.ts";
import { Ledger } from "./ledger.ts";
import { type Figures, secondsOf, type Trial } from "./trial.ts";
import { appliedEditsOn } from "./trials/apply.ts";
import { beforeProductionOn } from "./trials/before_production.ts";
import { serverLifeOn } from "./trials/server_life.ts";
import { PORTABILITY } from "./trials/portability.ts";
import { ARM_WITNESSES } from "./trials/arm_witness.ts";
import { DATABASE } from "./trials/database.ts";
import { DISASTER } from "./trials/disaster.ts";
import { FILE_SYSTEMS } from "./trials/file_systems.ts";
import { FLUSHER } from "./trials/flusher.ts";
import { GFS2 } from "./trials/gfs2.ts";
import { GFS2_CRASHES } from "./trials/gfs2_crashes.ts";
import { gfs2AppliedOn } from "./trials/gfs2_apply.ts";
import { guidesOn } from "./trials/guides.ts";
import { cableOn, installationOn } from "./trials/installation.ts";
import { kindsOn } from "./trials/kinds.ts";
import { lifeCycleOn } from "./trials/life_cycle.ts";
import { MACHINES } from "./trials/machines.ts";
import { mariadbOn } from "./trials/mariadb.ts";
import { OCFS2 } from "./trials/ocfs2.ts";
import { POLICIES } from "./trials/policies.ts";
import { POWER } from "./trials/power.ts";
import { RESCUE } from "./trials/rescue.ts";
import { SNAPSHOTS } from "./trials/snapshots.ts";
import { SOCKET_LABELS } from "./trials/socket_labels.ts";
import { STALE_DATA } from "./trials/stale_data.ts";
import { STOPS } from "./trials/stops.ts";
import { UNSYNCED_FILES } from "./trials/unsynced_files.ts";
import { WATCHDOG } from "./trials/watchdog.ts";
import { RESTARTS } from "./trials/restarts.ts";

const trialsOn = (debian: Debian) => [
  ...DATABASE,
  ...RESTARTS,
  ...FILE_SYSTEMS,
  ...UNSYNCED_FILES,
  ...FLUSHER,
  ...OCFS2,
  ...GFS2,
  ...GFS2_CRASHES,
  ...SNAPSHOTS,
  DISASTER,
  RESCUE,
  ...STALE_DATA,
  ...STOPS,
  POWER,
  ...MACHINES,
  ...WATCHDOG,
  ...ARM_WITNESSES,
  ...PORTABILITY,
  ...kindsOn(debian),
  installationOn(debian),
  cableOn(debian),
  beforeProductionOn(debian),
  lifeCycleOn(debian),
  mariadbOn(debian),
  ...appliedEditsOn(debian),
  gfs2AppliedOn(debian),
  serverLifeOn(debian),
  ...guidesOn(debian),
  ...POLICIES,
  SOCKET_LABELS,
];
const NAMES = Map.groupBy(trialsOn(DEBIAN[12]), ({ plan }) => plan.installed !== undefined);
const namesOf = (installed: boolean) => NAMES.get(installed)!.map(({ name }) => name).join(", ");
const USAGE =
  "deno task lab [--long] [--emulated] [--debian 12|13] [--minutes N] [--ledger FILE] [TRIAL...]\n" +
  `deno task lab [--long] [--emulated] bench [${Object.keys(PARTS).join("|")}]...\n` +
  `trials on installed systems, whose release --debian selects: ${namesOf(true)}\n` +
  `other trials: ${namesOf(false)}`;

/** The named trials, or all. With `version`, only trials on installed systems qualify. */
function select(names: readonly string[], version?: string): Trial[] {
  const debian = Object.entries(DEBIAN).find(([number]) => number === (version ?? "12"))?.[1];
  if (debian === undefined) throw new TypeError(`there is no image of Debian ${version}`);
  const all = trialsOn(debian)
    .filter(({ plan }) => version === undefined || plan.installed === debian);
  const named = names.map((name) => {
    const trial = all.find((each) => each.name === name);
    if (trial !== undefined) return trial;
    throw new TypeError(`there is no trial ${name}${version ? " on installed systems" : ""}`);
  });
  // Append the Debian codename, so that the ledger keeps separate results for each release.
  return (named.length > 0 ? named : all).map((trial) => {
    const { installed } = trial.plan;
    return installed ? { ...trial, name: `${trial.name} (${installed.codename})` } : trial;
  });
}

function settings() {
  const { values, positionals } = parseArgs({
    args: Deno.args,
    allowPositionals: true,
    options: {
      long: { type: "boolean", default: false },
      emulated: { type: "boolean", default: !supportsUserMode() },
      debian: { type: "string" },
      minutes: { type: "string", default: "1440" },
      ledger: { type: "string" },
    },
  });
  const minutes = Number(values.minutes);
  if (!(minutes >= 0)) throw new TypeError(`--minutes ${values.minutes} is no number`);
  const isBench = positionals[0] === "bench";
  const parts = isBench ? positionals.slice(1) : [];
  const unknown = parts.find((part) => !Object.hasOwn(PARTS, part));
  if (unknown !== undefined) throw new TypeError(`the benchmark has no part ${unknown}`);
  const trials = select(isBench ? [] : positionals, values.debian)
    .map((trial) => values.emulated ? { ...trial, emulated: true } : trial);
  return { ...values, isBench, parts, end: minutes * 60_000, trials };
}

/**
 * Returns a ledger path that is specific to this executable, because results do not carry over
 * between builds.
 */
async function ownLedger(): Promise<string> {
  const sum = await crypto.subtle.digest("SHA-256", await Deno.readFile(await basculeExecutable()));
  return `${ROOT}/dist/lab-${new Uint8Array(sum).toHex().slice(0, 12)}.jsonl`;
}

/** Runs and records one round, and returns whether it passed. */
async function playRound(lab: Lab, trial: Trial, round: number, ledger: Ledger): Promise<boolean> {
  let figures: Figures = {};
  try {
    const seconds = await secondsOf(() =>
      lab.withLogsOnFailure(async () => {
        if (!trial.plan.fresh) await lab.waitInSync();
        figures = await trial.play(lab, round) ?? {};
      })
    );
    const measured = Object.entries(figures).map(([name, it]) => `; ${name} ${it.toFixed(1)} s`);
    printLine(`${trial.name} ${round}: passed in ${seconds.toFixed(0)} s${measured.join("")}`);
    ledger.add({ trial: trial.name, round, figures });
    return true;
  } catch (error) {
    noteFailure(ledger, trial, round, error);
    return false;
  }
}

function noteFailure(ledger: Ledger, { name }: Trial, round: number, error: unknown): null {
  const text = errorMessage(error);
  printError(`${name} ${round}: FAILED: ${text}`);
  ledger.add({ trial: name, round, figures: {}, failure: text.split("\n")[0]! });
  return null;
}

/**
 * Runs trials that share a plan and a kind of guest. After a failure, the next trial gets new
 * guests.
 */
async function playAll(trials: readonly Trial[], ledger: Ledger, end: number): Promise<void> {
  let lab: Lab | null = null;
  try {
    for (const trial of trials) {
      for (const round of ledger.remainingRounds(trial)) {
        if (performance.now() > end) return;
        lab ??= await Lab.create(trial.plan, trial.emulated === true)
          .catch((error) => noteFailure(ledger, trial, round, error));
        if (lab === null) break;
        if (await playRound(lab, trial, round, ledger)) continue;
        await lab.remove();
        lab = null;
        break;
      }
    }
  } finally {
    await lab?.remove();
  }
}

async function main({ trials, long, end, ...how }: ReturnType<typeof settings>): Promise<number> {
  const makes = Map.groupBy(trials, ({ emulated }) => emulated === true);
  const lack = how.isBench
    ? missingLabPrerequisites(how.emulated) || undefined
    : trials.map(({ emulated, plan }) => missingLabPrerequisites(emulated === true, plan)).find((
      tools,
    ) => tools !== "");
  if (lack !== undefined) {
    printError(`the lab needs ${lack}; as root: apt install ${Lab.PACKAGES}`);
    return 1;
  }
  if (how.isBench) return await bench(how.parts, long ? 15 : 5, how.emulated).then(() => 0);
  const path = how.ledger ?? await ownLedger();
  const ledger = new Ledger(path, long);
  for (const ofMake of makes.values()) {
    for (const some of Map.groupBy(ofMake, ({ plan }) => plan).values()) {
      await playAll(some, ledger, end);
    }
  }
  printLine(`\nAll rounds in ${path}:`);
  for (const line of trials.flatMap((trial) => ledger.report(trial))) printLine(line);
  return trials.some((trial) => ledger.failures(trial).length > 0) ? 1 : 0;
}

if (import.meta.main) {
  let how;
  try {
    how = settings();
  } catch (error) {
    printError(`${errorMessage(error)}\n${USAGE}`);
    Deno.exit(2);
  }
  Deno.exit(await main(how));
}
