/**
 * `deno task bench costs` measures the system calls, context switches and processor time that each data
 * plane needs per request. perf(1) counts the first two in a round of its own, because counting takes
 * processor time. That time grows with other load on the machine, so compare it only within one
 * invocation. A ratio is the median of the ratios within the rounds, followed by their range.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { formatTable, printError, printLine } from "../../src/cli/base/output.ts";
import { processorMs } from "../../src/os/clock.ts";
import { type PlaneOptions, startPlanes, VARIANT_OPTIONS, variantsOf } from "./bascule.ts";
import { fill, measure } from "./fio.ts";
import { installed, output } from "./processes.ts";
import { runWith } from "./run.ts";
import { median } from "./table.ts";

const USAGE = "deno task bench costs [--rounds N] [--among PATTERN] [--only PATTERN] " +
  "[--against TREE]... [--shared]";

const VOLUMES: Record<string, Partial<PlaneOptions>> = {
  "one copy": { nodes: ["a"] },
  "two copies": {},
  "two, authenticate": { encrypt: false, authenticate: true },
  "two, plain": { encrypt: false },
};

/** The number of requests per round and the fio options of each workload. */
const WORKLOADS: Record<string, readonly [number, string]> = {
  "4k read, depth 1": [4000, "--rw=randread --bs=4k"],
  "4k write, depth 1": [4000, "--rw=randwrite --bs=4k"],
  "4k write and flush, depth 1": [500, "--rw=randwrite --bs=4k --fsync=1"],
  "4k write, depth 16": [16000, "--rw=randwrite --bs=4k --iodepth=16"],
  "128k write, depth 1": [2000, "--rw=write --bs=128k"],
  "128k write, depth 16": [2000, "--rw=write --bs=128k --iodepth=16"],
  "128k read, depth 16": [4000, "--rw=read --bs=128k --iodepth=16"],
};

const WARM_UP = { name: "for the compiler", rw: "randwrite", block: "4k", depth: 4 } as const;
/**
 * The number of unmeasured rounds that each workload runs first, because V8 needs a few thousand
 * requests to optimize the code.
 */
const WARM_ROUNDS = 10;
const QUICK_START = ["--max-jobs=2", "--clocksource=clock_gettime"];
const EVENTS = "raw_syscalls:sys_enter,syscalls:sys_enter_sched_yield,context-switches";
const COLUMNS = ["CALLS", "YIELDS", "SWITCHES", "CPU US"];

function settings() {
  const pattern = { type: "string", default: "" } as const;
  const options = {
    rounds: { type: "string", default: "5" },
    among: pattern,
    only: pattern,
    ...VARIANT_OPTIONS,
  } as const;
  const { rounds, among, only, ...rest } = parseArgs({ args: Deno.args, options }).values;
  if (!/^[1-9]\d*$/.test(rounds)) throw new TypeError(`--rounds ${rounds}`);
  const variants = variantsOf(rest);
  const volumes = Object.entries(VOLUMES).filter(([name]) => new RegExp(among).test(name))
    .flatMap(([base, options]) => [
      { name: base, base, options },
      ...variants.map(([label, more]) => ({
        name: `${base}, ${label}`,
        base,
        options: { ...options, ...more },
      })),
    ]);
  return { rounds: Number(rounds), volumes, only: new RegExp(only) };
}

type Planes = Awaited<ReturnType<typeof startPlanes>>;

function fioArguments(uri: string, workload: string, rounds = 1): string[] {
  const [requests, load] = WORKLOADS[workload]!;
  const bytes = rounds * requests * Number(/--bs=(\d+)k/.exec(load)![1]) * 1024;
  const job = `--thread --name=costs --ioengine=nbd --norandommap --io_size=${bytes} ${load}`;
  return [...QUICK_START, ...job.split(" "), `--uri=${uri}`];
}

interface Timing {
  /** The processor time of each plane per request, in microseconds. */
  readonly times: readonly number[];
  readonly total: number;
  readonly iops: number;
}

async function time({ uri, pids }: Planes, workload: string): Promise<Timing> {
  const [requests] = WORKLOADS[workload]!;
  const before = pids.map(processorMs);
  const said = await output("fio", [...fioArguments(uri, workload), "--output-format=json"]);
  const times = pids.map((pid, at) => 1000 * (processorMs(pid) - before[at]!) / requests);
  const [{ read, write }] = JSON.parse(said.slice(said.indexOf("{"))).jobs;
  return { times, total: times.reduce((sum, each) => sum + each), iops: read.iops + write.iops };
}

function ratio(ours: Timing[], theirs: Timing[], figure: "total" | "iops"): string {
  if (ours === theirs) return "";
  const all = ours.map((one, round) => one[figure] / theirs[round]![figure]);
  return `${median(all).toFixed(2)} (${Math.min(...all).toFixed(2)}-${
    Math.max(...all).toFixed(2)
  })`;
}

/** The calls, yields and context switches of each plane per request. */
async function count(
  { uri, pids }: Planes,
  workload: string,
  directory: string,
): Promise<number[][]> {
  const [requests] = WORKLOADS[workload]!;
  const [perf, ...args] = pids.flatMap((
    pid,
  ) => ["perf", "stat", "-x,", "-e", EVENTS, "-p", `${pid}`, "-o", `${directory}/${pid}`, "--"]);
  const said = await output(perf!, [...args, "fio", ...fioArguments(uri, workload)]);
  if (!said.includes("err= 0")) throw new Error(`fio failed on ${uri}: ${said}`);
  return pids.map((pid) => {
    const counted = Deno.readTextFileSync(`${directory}/${pid}`).match(/^[\d.]+/gm) ?? [];
    const [calls = NaN, yields = NaN, switches = NaN] = counted.map(Number);
    return [calls - yields, yields, switches].map((sum) => sum / requests);
  });
}

async function main({ rounds, volumes, only }: ReturnType<typeof settings>): Promise<number> {
  if (!installed("fio") || !installed("perf") || Deno.uid() !== 0) {
    printError("this needs root, fio and perf: apt install fio linux-perf");
    return 1;
  }
  const top = Deno.makeTempDirSync({ dir: "/var/tmp", prefix: "bascule-bench-" });
  const field = new Map<string, Planes>();
  const rows: string[][] = [];
  try {
    for (const { name, options } of volumes) {
      const directory = Deno.makeTempDirSync({ dir: top });
      const common = {
        size: 64 << 20,
        io: "buffered",
        transport: "unix",
        nodes: ["a", "b"],
      } as const;
      field.set(name, await startPlanes({ ...common, directory, ...options }));
      await fill(field.get(name)!.uri);
      await measure(field.get(name)!.uri, WARM_UP, 2);
    }
    for (const workload of Object.keys(WORKLOADS).filter((name) => only.test(name))) {
      const timings = new Map([...field.keys()].map((name) => [name, [] as Timing[]]));
      for (const { uri } of field.values()) {
        await output("fio", fioArguments(uri, workload, WARM_ROUNDS));
      }
      for (let round = 0; round < rounds; round++) {
        for (const [name, planes] of round % 2 === 0 ? field : [...field].reverse()) {
          timings.get(name)!.push(await time(planes, workload));
        }
      }
      for (const { name, base } of volumes) {
        const [own, ours] = [timings.get(name)!, timings.get(base)!];
        const figures = (await count(field.get(name)!, workload, top))
          .flatMap((counted, at) => [...counted, median(own.map(({ times }) => times[at]!))]);
        const ratios = [ratio(ours, own, "total"), ratio(ours, own, "iops")];
        rows.push([workload, name, ...ratios, ...figures.map((figure) => figure.toFixed(1))]);
      }
    }
  } finally {
    for (const planes of field.values()) await planes.stop();
    Deno.removeSync(top, { recursive: true });
  }
  printLine(
    `A request on the Primary, and on the Secondary; load ${Deno.loadavg()[0]!.toFixed(1)}`,
  );
  for (
    const line of formatTable([
      "WORKLOAD",
      "VOLUME",
      "OUR CPU ÷ THIS",
      "OUR IOPS ÷ THIS",
      ...COLUMNS,
      ...COLUMNS,
    ], rows)
  ) {
    printLine(line);
  }
  return 0;
}

Deno.exit(await runWith(settings, USAGE, main));
