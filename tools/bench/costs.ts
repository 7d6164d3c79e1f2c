/**
 * `deno task bench:costs` uses perf(1) to count the system calls, wake-ups and processor time that
 * each data plane needs per request. The number of calls hardly depends on other load on the
 * machine. The processor time grows with that load and includes the overhead of counting, so
 * compare it only within one invocation.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { formatTable, printError, printLine } from "../../src/cli/base/output.ts";
import { type PlaneOptions, startPlanes } from "./bascule.ts";
import { fill, measure } from "./fio.ts";
import { installed, output } from "./processes.ts";
import { runWith } from "./run.ts";
import { median } from "./table.ts";

const USAGE = "deno task bench:costs [--rounds N] [--among PATTERN] [--only PATTERN]";

const VOLUMES: Record<string, Partial<PlaneOptions>> = {
  "one copy": { nodes: ["a"] },
  "two copies": {},
  "two, authenticate": { authenticate: true },
  "two, encrypt": { encrypt: true },
};

/** Requests of a round, and what they are. */
const WORKLOADS: Record<string, readonly [number, string]> = {
  "4k read, depth 1": [4000, "--rw=randread --bs=4k"],
  "4k write, depth 1": [4000, "--rw=randwrite --bs=4k"],
  "4k write and flush, depth 1": [500, "--rw=randwrite --bs=4k --fsync=1"],
  "4k write, depth 16": [16000, "--rw=randwrite --bs=4k --iodepth=16"],
  "128k write, depth 1": [2000, "--rw=write --bs=128k"],
  "128k write, depth 16": [2000, "--rw=write --bs=128k --iodepth=16"],
};

const WARM_UP = { name: "for the compiler", rw: "randwrite", block: "4k", depth: 4 } as const;
const EVENTS = "raw_syscalls:sys_enter,syscalls:sys_enter_sched_yield,context-switches,task-clock";
const COLUMNS = ["CALLS", "YIELDS", "SWITCHES", "CPU US"];

function settings() {
  const pattern = { type: "string", default: "" } as const;
  const options = {
    rounds: { type: "string", default: "5" },
    among: pattern,
    only: pattern,
  } as const;
  const { rounds, among, only } = parseArgs({ args: Deno.args, options }).values;
  if (!/^[1-9]\d*$/.test(rounds)) throw new TypeError(`--rounds ${rounds}`);
  return { rounds: Number(rounds), among: new RegExp(among), only: new RegExp(only) };
}

type Planes = Awaited<ReturnType<typeof startPlanes>>;

/** The {@linkcode COLUMNS} of each plane, one behind the other. */
async function count(
  { uri, pids }: Planes,
  workload: string,
  directory: string,
): Promise<number[]> {
  const [requests, load] = WORKLOADS[workload]!;
  const bytes = requests * Number(/--bs=(\d+)k/.exec(load)![1]) * 1024;
  const [perf, ...args] = pids.flatMap((
    pid,
  ) => ["perf", "stat", "-x,", "-e", EVENTS, "-p", `${pid}`, "-o", `${directory}/${pid}`, "--"]);
  const fio = `fio --thread --name=costs --ioengine=nbd --norandommap --io_size=${bytes} ${load}`;
  const said = await output(perf!, [...args, ...fio.split(" "), `--uri=${uri}`]);
  if (!said.includes("err= 0")) throw new Error(`fio failed on ${uri}: ${said}`);
  return pids.flatMap((pid) => {
    const counted = Deno.readTextFileSync(`${directory}/${pid}`).match(/^[\d.]+/gm) ?? [];
    const [calls = NaN, yields = NaN, switches = NaN, milliseconds = NaN] = counted.map(Number);
    return [calls - yields, yields, switches, 1000 * milliseconds].map((sum) => sum / requests);
  });
}

async function main({ rounds, among, only }: ReturnType<typeof settings>): Promise<number> {
  if (!installed("fio") || !installed("perf") || Deno.uid() !== 0) {
    printError("this needs root, fio and perf: apt install fio linux-perf");
    return 1;
  }
  const top = Deno.makeTempDirSync({ dir: "/var/tmp", prefix: "bascule-bench-" });
  const field = new Map<string, Planes>();
  const rows: string[][] = [];
  try {
    for (const name of Object.keys(VOLUMES).filter((name) => among.test(name))) {
      const directory = Deno.makeTempDirSync({ dir: top });
      const common = {
        size: 64 << 20,
        io: "buffered",
        transport: "unix",
        nodes: ["a", "b"],
      } as const;
      field.set(name, await startPlanes({ ...common, directory, ...VOLUMES[name] }));
      await fill(field.get(name)!.uri);
      await measure(field.get(name)!.uri, WARM_UP, 5);
    }
    for (const workload of Object.keys(WORKLOADS).filter((name) => only.test(name))) {
      const counts = new Map([...field.keys()].map((name) => [name, [] as number[][]]));
      for (let round = 0; round <= rounds; round++) {
        for (const [name, planes] of field) {
          counts.get(name)!.push(await count(planes, workload, top));
        }
      }
      // The first round is the compiler's.
      for (const [name, [first, ...rest]] of counts) {
        const medians = first!.map((_, at) => median(rest.map((one) => one[at]!)).toFixed(1));
        rows.push([workload, name, ...medians]);
      }
    }
  } finally {
    for (const planes of field.values()) await planes.stop();
    Deno.removeSync(top, { recursive: true });
  }
  printLine(
    `A request on the Primary, and on the Secondary; load ${Deno.loadavg()[0]!.toFixed(1)}`,
  );
  for (const line of formatTable(["WORKLOAD", "VOLUME", ...COLUMNS, ...COLUMNS], rows)) {
    printLine(line);
  }
  return 0;
}

Deno.exit(await runWith(settings, USAGE, main));
