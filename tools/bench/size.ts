/**
 * `deno task bench size` compares a volume of 16 TiB with one of 1 GiB: the pause of a writing client
 * in a switchover and in a restart in place, and the agents' processor time and memory. It needs root.
 * The disks are in memory, because a file on ext4 cannot hold 16 TiB and the metadata.
 *
 * @module
 */
import { basename } from "node:path";
import { parseArgs } from "node:util";
import { formatBytes } from "../../src/base/format.ts";
import { formatTable, printLine } from "../../src/cli/base/output.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { type Cluster, withCluster } from "../../tests/e2e/cluster.ts";
import { must } from "../../tests/e2e/network.ts";
import { cpuSecondsOf } from "./processes.ts";
import { runWith, wholeNumber } from "./run.ts";
import { median } from "./table.ts";

const USAGE = "deno task bench size [--rounds N] [--against EXECUTABLE]…";
const SIZES_MIB = [1 << 10, 16 << 20];
const HEADER = [
  "EXECUTABLE",
  "VOLUME",
  "START CPU S",
  "SWITCHOVER MS",
  "DROPPED",
  "RSS MIB",
  "PEAK MIB",
  "RESTART MS",
];

function settings() {
  const { values } = parseArgs({
    args: Deno.args,
    options: {
      rounds: { type: "string", default: "5" },
      against: { type: "string", multiple: true, default: [] },
    },
  });
  const against = values.against.map((path) => Deno.realPathSync(path));
  return { rounds: wholeNumber("rounds", values.rounds), against };
}

/** Commits a block every 10 ms, on whichever node serves the volume. */
class Writer implements AsyncDisposable {
  readonly #cluster: Cluster;
  readonly #running: Promise<void>;
  #times: number[] = [];
  #isEnding = false;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#running = this.#run();
  }

  /** The longest time between two commits during `work`, in milliseconds. */
  async pauseDuring(work: () => Promise<unknown>): Promise<number> {
    const times = this.#times = [performance.now()];
    await work();
    const commits = times.length;
    await this.#cluster.until("the client writes again", () => times.length > commits + 1);
    return Math.round(Math.max(...times.slice(1).map((time, index) => time - times[index]!)));
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#isEnding = true;
    return this.#running;
  }

  async #run(): Promise<void> {
    for (let node = this.#cluster.alpha; !this.#isEnding; node = this.#cluster.other(node)) {
      const client = await node.nbd().catch(() => sleep(2));
      if (!client) continue;
      const commit = () => client.write(0, new Uint8Array(4096), { fua: true });
      while (!this.#isEnding && await commit().then(() => true, () => false)) {
        this.#times.push(performance.now());
        await sleep(10);
      }
      await client.close();
    }
  }
}

/** The larger value of the two agents in MiB. See proc_pid_status(5). */
function memoryOf({ alpha, beta }: Cluster, field: string): number {
  return Math.max(...[alpha, beta].map(({ pid }) => {
    const status = Deno.readTextFileSync(`/proc/${pid}/status`);
    return Number(new RegExp(`${field}:\\s*(\\d+)`).exec(status)![1]) >> 10;
  }));
}

async function measure(cluster: Cluster, rounds: number): Promise<(string | number)[]> {
  const { alpha, beta } = cluster;
  const memory = await cluster.network.inMemory("disks");
  for (const { disk, name } of [alpha, beta]) cluster.reconfigure([disk, `${memory}/${name}`]);
  await cluster.start();
  const startSeconds = cpuSecondsOf(alpha.pid).own.toFixed(2);
  await using writer = new Writer(cluster);
  const pauses: number[] = [];
  let owner = alpha;
  const move = async () => {
    owner = cluster.other(owner);
    await must(owner.command("move", "web", owner.name));
    await cluster.waitInSync(owner);
  };
  while (pauses.length < rounds) pauses.push(await writer.pauseDuring(move));
  const events = [alpha, beta].flatMap((node) => node.journal());
  const dropped = events.filter(({ rule }) => rule === "shrink").length;
  const used = ["VmRSS", "VmHWM"].map((field) => memoryOf(cluster, field));
  const restart = async () => {
    const report = await must(owner.command("restart", "--disconnect"));
    if (!report.includes("web kept running")) throw new Error(report);
  };
  const restartMs = await writer.pauseDuring(restart).catch(({ message }) => {
    printLine(message);
    return "failed";
  });
  return [startSeconds, `${median(pauses)} (${pauses.join(", ")})`, dropped, ...used, restartMs];
}

async function main({ rounds, against }: ReturnType<typeof settings>): Promise<number> {
  const rows: string[][] = [];
  for (const executable of [undefined, ...against]) {
    for (const sizeMiB of SIZES_MIB) {
      const options = { sizeMiB, deadtime: 3000, keepalive: 200, group: ['failback = "never"'] };
      await withCluster(options, async (cluster) => {
        for (const node of cluster.nodes) node.executable = executable ?? node.executable;
        const results = (await measure(cluster, rounds)).map(String);
        rows.push([basename(executable ?? "bascule"), formatBytes(cluster.size), ...results]);
      });
    }
  }
  for (const line of formatTable(HEADER, rows)) printLine(line);
  return 0;
}

Deno.exit(await runWith(settings, USAGE, main));
