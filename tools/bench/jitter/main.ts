/**
 * `deno task bench jitter` checks whether load causes false failure detection. It runs three agents
 * with a short deadtime, saturates every processor and puts the volume under full write load. It
 * reports how regularly heartbeats arrive, and whether any node was wrongly considered late or
 * dead.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { formatTable, printLine } from "../../../src/cli/base/output.ts";
import { AGENTS } from "../failover/agents.ts";
import type { Site } from "../failover/site.ts";
import { atSite, LoadedCluster } from "../loaded_cluster.ts";
import { runWith } from "../run.ts";

/** The logged events that show that load was mistaken for a failure. */
const ALARMS = [
  "peer-late",
  "peer-dead",
  "lease-lost",
  "own-pause",
  "take",
  "lost-connection",
] as const;
/** The maximum number of warnings printed for each node. */
const SHOWN = 20;
const USAGE = "deno task bench jitter [--seconds N] [--deadtime MS] [--directory DIR]";

interface Settings {
  readonly seconds: number;
  readonly deadtime: number;
  readonly directory: string;
}

function settings(): Settings {
  const { values } = parseArgs({
    args: Deno.args,
    options: {
      seconds: { type: "string", default: "600" },
      deadtime: { type: "string", default: "200" },
      directory: { type: "string", default: "/var/tmp" },
    },
  });
  const [seconds, deadtime] = [Number(values.seconds), Number(values.deadtime)];
  if (!Number.isInteger(seconds) || seconds < 1) throw new TypeError(`--seconds ${values.seconds}`);
  if (!Number.isInteger(deadtime) || deadtime < 50) {
    throw new TypeError(`--deadtime ${values.deadtime}`);
  }
  return { seconds, deadtime, directory: values.directory };
}

/** Runs the measurement. The exit code is 1 if a node was declared dead or a failover began. */
async function play({ seconds, deadtime }: Settings, home: string, site: Site): Promise<number> {
  const cluster = new LoadedCluster(site, home, { name: "jitter", deadtime, size: "256MiB" });
  const owner = await cluster.start();
  const marks = AGENTS.map((host) => cluster.journal(host).at(-1)?.id ?? 0);
  const writes = await saturated(() => cluster.write(owner, seconds));
  const silences = await histogram(cluster);
  const counts = AGENTS.map((host, index) =>
    cluster.journal(host).filter(({ id }) => id > marks[index]!)
  );
  printLine(
    `${seconds} s at deadtime ${deadtime} ms, keepalive ${deadtime / 5} ms, ` +
      `${navigator.hardwareConcurrency} processors saturated; agents run ` +
      `${(await cluster.status(owner)).scheduling}`,
  );
  printLine(`volume: 4k random writes at depth 16, protocol C: ${writes} a second on average`);
  printLine("");
  for (const line of silences) printLine(line);
  printLine("");
  const rows = AGENTS.map((host, index) => [
    host,
    ...ALARMS.map((rule) => `${counts[index]!.filter((each) => each.rule === rule).length}`),
  ]);
  for (const line of formatTable(["NODE", ...ALARMS], rows)) printLine(line);
  printLine("");
  for (const [index, host] of AGENTS.entries()) {
    const told = counts[index]!.filter(({ level }) => level === "warning" || level === "error");
    for (const { time, rule, text } of told.slice(0, SHOWN)) {
      printLine(`${time} ${host}: ${rule}: ${text}`);
    }
  }
  const fatal = counts.flat().filter(({ rule }) => rule === "peer-dead" || rule === "take");
  return fatal.length === 0 ? 0 : 1;
}

/** Runs `work` while busy loops saturate all processors. */
async function saturated<T>(work: () => Promise<T>): Promise<T> {
  const hogs = Array.from(
    { length: navigator.hardwareConcurrency },
    () => new Deno.Command("sh", { args: ["-c", "while :; do :; done"], stdin: "null" }).spawn(),
  );
  try {
    return await work();
  } finally {
    for (const hog of hogs) hog.kill("SIGKILL");
    for (const hog of hogs) await hog.status;
  }
}

/**
 * Formats a histogram of the intervals between received frames, with a column for each receiver and
 * sender.
 */
async function histogram(cluster: LoadedCluster): Promise<string[]> {
  const columns: { name: string; counts: readonly number[]; longest: number; step: number }[] = [];
  for (const host of AGENTS) {
    for (const { name, silence } of (await cluster.status(host)).nodes) {
      if (!silence) continue;
      const { counts, longestMs, stepMs } = silence;
      columns.push({ name: `${host} of ${name}`, counts, longest: longestMs, step: stepMs });
    }
  }
  const steps = Math.max(...columns.map(({ counts }) => counts.length));
  const { step } = columns[0]!;
  const rows = Array.from({ length: steps }, (_, n) => [
    `${n * step}-${(n + 1) * step}`,
    ...columns.map(({ counts }) => `${counts[n] ?? 0}`),
  ]);
  rows.push(["longest", ...columns.map(({ longest }) => longest.toFixed(1))]);
  return [
    "Intervals between received frames in milliseconds, counted for each receiver and sender",
    ...formatTable(["SILENCE", ...columns.map(({ name }) => name)], rows),
  ];
}

Deno.exit(
  await runWith(
    settings,
    USAGE,
    (how) => atSite(how.directory, (home, site) => play(how, home, site)),
  ),
);
