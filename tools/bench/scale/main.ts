/**
 * `deno task bench scale` measures how the cost of a cluster grows with its groups and volumes.
 *
 * For each size, it starts all groups on node1, measures the idle agent and two commands, moves the
 * groups to node2 with standby mode, and kills the agent of node2. Each executable that `--against`
 * names is measured directly afterwards in the same way. Every run is reported.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { errorMessage } from "../../../src/base/errors.ts";
import { formatTable, printError, printLine } from "../../../src/cli/base/output.ts";
import { pause } from "../../../src/os/process/timers.ts";
import { ROOT } from "../../source_tree.ts";
import { output } from "../processes.ts";
import { inNamespaces, runWith } from "../run.ts";
import { LargeCluster, type Shape } from "./large_cluster.ts";

const USAGE = "deno task bench scale [--against EXECUTABLE] [--idle SECONDS] [SIZE...]\n" +
  "A size is a number of groups, followed by v if each group has a volume, or by s if\n" +
  "each has two daemons with scripts. With a final p, the failed node loses power, so its\n" +
  "guards do not compete for this machine's processors. Default: 1 100 100p 50v 100s\n" +
  "--idle 0 measures only the start, the move and the failover.";
const HEADER = ["size", "executable", "suspended", "start s", "idle %", "MiB", "status ×"]
  .concat(["health ×", "move s", "failover s"]);

function settings() {
  const { values, positionals } = parseArgs({
    args: Deno.args,
    allowPositionals: true,
    options: {
      against: { type: "string", multiple: true, default: [] },
      idle: { type: "string", default: "10" },
    },
  });
  const sizes = positionals.length > 0 ? positionals : ["1", "100", "100p", "50v", "100s"];
  const wrong = sizes.find((size) => !/^[1-9]\d{0,2}[vs]?p?$/.test(size));
  if (wrong !== undefined) throw new TypeError(`${wrong} is not a size`);
  const idle = Number(values.idle) * 1000;
  if (!(idle >= 0)) throw new TypeError(`--idle ${values.idle} is not a number of seconds`);
  const others = values.against.map((path) => Deno.realPathSync(path));
  return { sizes, idle, executables: [`${ROOT}/dist/bascule`, ...others] };
}

/** The processor time of all threads of a process, in milliseconds. */
function processorTime(pid: number): number {
  const timeOf = ({ name }: Deno.DirEntry) => {
    try {
      return parseInt(Deno.readTextFileSync(`/proc/${pid}/task/${name}/schedstat`)) / 1e6;
    } catch {
      return 0; // The thread has ended.
    }
  };
  return Array.from(Deno.readDirSync(`/proc/${pid}/task`), timeOf).reduce((a, b) => a + b);
}

/** The processor time of a command, in seconds. Exit code 3 is the verdict DEGRADED. */
async function costOf(command: readonly string[]): Promise<number> {
  const script = 'TIMEFORMAT="%U %S"; { time "$@" &>/dev/null; } 2>&1 || (($? == 3))';
  const times = await output("env", ["LC_ALL=C", "bash", "-c", script, "-", ...command]);
  return times.split(" ").reduce((sum, time) => sum + Number(time), 0);
}

/**
 * Returns a command's processor time as a multiple of an empty Deno program's. Their runs
 * alternate, so that a slowdown affects both.
 */
async function relativeCostOf(command: readonly string[]): Promise<number> {
  let [own, empty] = [0, 0];
  for (let run = 0; run < 20; run++) {
    own += await costOf(command);
    empty += await costOf([Deno.execPath(), "run", "--no-config", "data:text/javascript,"]);
  }
  return own / empty;
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1000;
}

async function* idleFiguresOf(crowd: LargeCluster, idle: number): AsyncGenerator<number> {
  const pid = crowd.pid("node1");
  const before = processorTime(pid);
  await pause(idle);
  yield (processorTime(pid) - before) / idle * 100;
  yield Number(/^Pss:\s*(\d+)/m.exec(Deno.readTextFileSync(`/proc/${pid}/smaps_rollup`))![1]) /
    1024;
  yield await relativeCostOf(crowd.userCommand("status"));
  // Older releases have no `health` command.
  yield await relativeCostOf(crowd.userCommand("health")).catch(() => NaN);
}

/** Yields the figures in the order of the columns. */
async function* figuresOf(
  crowd: LargeCluster,
  idle: number,
  losesPower: boolean,
): AsyncGenerator<number> {
  crowd.start();
  yield await secondsOf(() => crowd.runsOn("node1", 2));
  await pause(Math.max(idle, 1000));
  yield* idle > 0 ? idleFiguresOf(crowd, idle) : [NaN, NaN, NaN, NaN];
  yield await secondsOf(() => crowd.standby("node1", true).then(() => crowd.runsOn("node2", 2)));
  await crowd.standby("node1", false);
  await pause(2000);
  const fail = () => losesPower ? crowd.cutPower("node2") : crowd.kill("node2");
  yield await secondsOf(() => crowd.arrivesOn("node1", fail));
  await crowd.runsOn("node1", 1);
  // Wait while the in-sync sets shrink after the failover, so that a lease that expires meanwhile
  // is counted too.
  await pause(2000);
}

async function measure(size: string, executable: string, idle: number): Promise<string[]> {
  const shape: Shape = {
    groups: parseInt(size),
    hasVolumes: size.includes("v"),
    hasScripts: size.includes("s"),
  };
  await using crowd = new LargeCluster(executable, shape);
  await crowd.prepare();
  const cells: string[] = [];
  try {
    for await (const figure of figuresOf(crowd, idle, size.endsWith("p"))) {
      cells.push(Number.isNaN(figure) ? "-" : figure.toFixed(figure < 10 ? 2 : 1));
    }
  } catch (error) {
    printError(`${size}, ${executable}: ${errorMessage(error)}`);
    cells.push("failed");
  }
  if (cells.includes("failed") || crowd.suspendedGroups() > 0) {
    crowd.saveLogs(`${ROOT}/dist/scale-${size}`);
    printError(`${size}, ${executable}: the logs are in dist/scale-${size}-*.log`);
  }
  return [size, executable.replace(`${ROOT}/`, ""), `${crowd.suspendedGroups()}`, ...cells];
}

async function main({ sizes, idle, executables }: ReturnType<typeof settings>): Promise<number> {
  const rows: string[][] = [];
  for (const size of sizes) {
    for (const executable of executables) rows.push(await measure(size, executable, idle));
  }
  for (const line of formatTable(HEADER, rows)) printLine(line);
  printLine("suspended: the number of groups that lost their lease on a healthy node");
  printLine("idle % (of one core) and MiB (PSS): the active agent, without guards and services");
  printLine("status × and health ×: processor time, as a multiple of an empty Deno program's");
  return rows.some((row) => row.includes("failed") || row[2] !== "0") ? 1 : 0;
}

if (import.meta.main) {
  Deno.exit(await runWith(settings, USAGE, (how) => inNamespaces(() => main(how))));
}
