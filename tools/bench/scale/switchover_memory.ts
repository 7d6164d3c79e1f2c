/**
 * Measures the private memory of agents while a group with a volume and a process moves back and forth.
 * The clusters of all executables run at the same time, so that a slowdown affects each of them.
 *
 * @module
 */
import { formatTable, printLine } from "../../../src/cli/base/output.ts";
import { cpuSecondsOf } from "../processes.ts";
import { median } from "../table.ts";
import { LargeCluster, NODES } from "./large_cluster.ts";

const SHAPE = { groups: 1, hasVolumes: true, hasScripts: false } as const;
/** Garbage makes single samples vary, so a trend shows only in the medians of long parts. */
const PARTS = [1, 2, 3, 4, 5, 6, 7, 8];
const HEADER = [
  "executable",
  "node",
  "first MiB",
  ...PARTS.map((n) => `part ${n}`),
  "peak",
  "CPU ms",
];

/** Excludes the pages of the executable, which all its processes share. See proc_pid_status(5). */
function privateMiB(pid: number): number {
  return Number(/^RssAnon:\s*(\d+)/m.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]) / 1024;
}

function summaryOf(samples: readonly number[]): number[] {
  const size = samples.length / PARTS.length;
  const medians = PARTS.map((n) => median(samples.slice((n - 1) * size, Math.ceil(n * size))));
  return [samples[0]!, ...medians, samples.reduce((a, b) => Math.max(a, b))];
}

/** Prints a row for each agent, and returns the exit code. */
export async function measureSwitchovers(
  executables: readonly string[],
  switchovers: number,
): Promise<number> {
  await using stack = new AsyncDisposableStack();
  const clusters = executables.map((executable, subnet) =>
    stack.use(new LargeCluster(executable, { ...SHAPE, subnet }))
  );
  for (const cluster of clusters) {
    await cluster.prepare();
    cluster.start();
    await cluster.runsOn("node1", 2);
  }
  const agents = clusters.flatMap((cluster, at) =>
    NODES.map((node) => {
      const pid = cluster.pid(node);
      const names = [executables[at]!, node];
      return { names, pid, before: cpuSecondsOf(pid).own, samples: [privateMiB(pid)] };
    })
  );
  for (let done = 0; done < switchovers; done++) {
    const target = done % 2 === 0 ? "node2" : "node1";
    await Promise.all(clusters.map(async (cluster) => {
      await cluster.move("g0", target);
      await cluster.runsOn(target, 2);
    }));
    for (const { pid, samples } of agents) samples.push(privateMiB(pid));
  }
  const rows = agents.map(({ names, pid, before, samples }) => {
    const cost = (cpuSecondsOf(pid).own - before) * 1000 / switchovers;
    return [...names, ...[...summaryOf(samples), cost].map((figure) => figure.toFixed(1))];
  });
  for (const line of formatTable(HEADER, rows)) printLine(line);
  printLine(`MiB: the agent's private memory during ${switchovers} switchovers`);
  printLine(`part: the median of each of ${PARTS.length} consecutive parts of the run`);
  printLine("CPU ms: the agent's processor time for each switchover");
  return 0;
}
