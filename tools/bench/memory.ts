/**
 * `deno task bench memory` measures how much memory an agent with a large volume uses under full
 * write load, beyond the runtime's own usage, and how long the garbage collector pauses each of its
 * threads. With `--switchovers` or `--against`, it measures executables during switchovers instead,
 * and with `--status-port` the process that serves that port.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { formatTable, printLine } from "../../src/cli/base/output.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { ROOT } from "../source_tree.ts";
import { AGENTS, MAIN } from "./failover/agents.ts";
import type { HostName, Site } from "./failover/site.ts";
import { atSite, LoadedCluster } from "./loaded_cluster.ts";
import { inNamespaces, runWith, wholeNumber } from "./run.ts";
import { measureSwitchovers } from "./scale/switchover_memory.ts";
import { watchStalls } from "./stalls.ts";
import { measureStatusPort } from "./status_memory.ts";

const USAGE = "deno task bench memory [--seconds N] [--size SIZE] [--directory DIR]\n" +
  "deno task bench memory --switchovers N [--against EXECUTABLE]\n" +
  "deno task bench memory --status-port";
/**
 * Pauses longer than this many milliseconds are counted, because they delay requests noticeably.
 */
const NOTICED = 5;
const THREADS = ["agent", "data plane"];
/**
 * These fio options write 4 MiB in each GiB, which uses every part of the bitmap and the activity
 * log without filling the disk.
 */
const ALL_OVER = ["--zonemode=strided", "--zonerange=1g", "--zonesize=4m"];
/** A program with one idle Worker, for measuring the memory that the runtime itself uses. */
const IDLE = `new Worker("data:application/javascript,", { type: "module" });
setTimeout(() => {}, 60_000);`;

interface Settings {
  readonly seconds: number;
  readonly size: string;
  readonly directory: string;
  /** Null selects the write load. */
  readonly switchovers: number | null;
  readonly executables: readonly string[];
  readonly statusPort: boolean;
}

function settings(): Settings {
  const { values } = parseArgs({
    args: Deno.args,
    options: {
      seconds: { type: "string", default: "300" },
      size: { type: "string", default: "1TiB" },
      directory: { type: "string", default: "/var/tmp" },
      switchovers: { type: "string" },
      against: { type: "string", multiple: true, default: [] },
      "status-port": { type: "boolean", default: false },
    },
  });
  const moves = values.switchovers !== undefined || values.against.length > 0;
  return {
    seconds: wholeNumber("seconds", values.seconds),
    size: values.size,
    directory: values.directory,
    switchovers: moves ? wholeNumber("switchovers", values.switchovers ?? "900") : null,
    executables: [`${ROOT}/dist/bascule`, ...values.against.map((path) => Deno.realPathSync(path))],
    statusPort: values["status-port"],
  };
}

/** Returns the resident memory of a process in MiB. See proc_pid_status(5). */
function residentMiB(pid: number): number {
  const found = Deno.readTextFileSync(`/proc/${pid}/status`).match(/VmRSS:\s+(\d+) kB/);
  return Number(found?.[1] ?? NaN) / 1024;
}

/** Process id of the agent on a host. */
async function agentOf(site: Site, host: HostName): Promise<number> {
  const pid = (await site.pids(host)).find((pid) => {
    const command = Deno.readTextFileSync(`/proc/${pid}/cmdline`).split("\0");
    return command.includes(MAIN) && command.includes("run");
  });
  if (pid === undefined) throw new Error(`${host} runs no agent`);
  return pid;
}

async function runtimeMiB(): Promise<number> {
  const idle = new Deno.Command(Deno.execPath(), {
    args: ["eval", IDLE],
    stdin: "null",
    stdout: "null",
  }).spawn();
  try {
    await sleep(2000);
    return residentMiB(idle.pid);
  } finally {
    idle.kill("SIGKILL");
    await idle.status;
  }
}

/** The garbage collection statistics of one thread. */
interface Garbage {
  /** The length of each pause, in milliseconds. */
  readonly pauses: number[];
  /** The total allocated memory, in MiB. */
  allocated: number;
  /** The heap size after the last collection, in MiB. */
  left: number;
}

/**
 * Parses the output of --trace-gc, counting only lines from offset `from` on. The threads are
 * returned in order of appearance: the main thread, then the data plane.
 */
function garbageOf(said: string, from: number): Garbage[] {
  const threads = new Map<string, Garbage>();
  const line =
    /^\[\d+:(\w+)\].*?([\d.]+) \([\d.]+\) -> ([\d.]+) \([\d.]+\) MB,[^/]* ([\d.]+) \/ /gm;
  for (const found of said.matchAll(line)) {
    const [, isolate = "", before, after, ms] = found;
    const own = threads.get(isolate) ?? { pauses: [], allocated: 0, left: Number(before) };
    threads.set(isolate, own);
    if (found.index >= from) {
      own.pauses.push(Number(ms));
      own.allocated += Number(before) - own.left;
    }
    own.left = Number(after);
  }
  return [...threads.values()];
}

async function measure({ seconds, size }: Settings, home: string, site: Site): Promise<number> {
  const runtime = await runtimeMiB();
  const flags = ["--v8-flags=--trace-gc"];
  const cluster = new LoadedCluster(site, home, { name: "memory", deadtime: 1000, size, flags });
  const owner = await cluster.start();
  const pids = await Promise.all(AGENTS.map((host) => agentOf(site, host)));
  const before = AGENTS.map((host) => cluster.stdout(host).length);
  const most = pids.map(residentMiB);
  const timer = setInterval(
    () => pids.forEach((pid, index) => most[index] = Math.max(most[index]!, residentMiB(pid))),
    1000,
  );
  const standstills = watchStalls(NOTICED);
  const writes = await cluster.write(owner, seconds, ALL_OVER).finally(() => clearInterval(timer));
  const still = await standstills();
  printLine(`${seconds} s of 4k random writes at depth 16 all over ${size}: ${writes} a second`);
  printLine(`the runtime alone, with an idle Worker: ${runtime.toFixed(0)} MiB resident`);
  printLine("");
  const rows = AGENTS.flatMap((host, index) => {
    const resident = most[index]!;
    return garbageOf(cluster.stdout(host), before[index]!).map(({ pauses, allocated }, thread) => [
      ...thread === 0
        ? [
          host === owner ? `${host}, Primary` : host,
          resident.toFixed(0),
          (resident - runtime).toFixed(0),
        ]
        : ["", "", ""],
      THREADS[thread] ?? "another",
      `${Math.round(allocated * (1 << 20) / (writes * seconds))}`,
      `${pauses.length}`,
      Math.max(0, ...pauses).toFixed(1),
      `${pauses.filter((ms) => ms > NOTICED).length}`,
    ]);
  });
  const header = [
    "NODE",
    "RSS MIB",
    "BEYOND RUNTIME",
    "THREAD",
    "BYTES A WRITE",
    "GC PAUSES",
    "LONGEST MS",
  ];
  for (const line of formatTable([...header, `OVER ${NOTICED} MS`], rows)) printLine(line);
  const times = still.map(({ count, longest }) =>
    `${count} times (longest ${longest.toFixed(1)} ms)`
  );
  printLine("");
  printLine(`processors that stood still for over ${NOTICED} ms themselves: ${times.join(", ")}`);
  return 0;
}

function main(how: Settings): Promise<number> {
  const { switchovers, executables } = how;
  if (switchovers !== null) return inNamespaces(() => measureSwitchovers(executables, switchovers));
  if (how.statusPort) return atSite(how.directory, measureStatusPort);
  return atSite(how.directory, (home, site) => measure(how, home, site));
}

Deno.exit(await runWith(settings, USAGE, main));
