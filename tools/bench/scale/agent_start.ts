/**
 * Measures the processor time of all threads of each agent, from the start of a new cluster until its
 * group with a volume and a process runs. The executables take turns, so that a change of the machine's
 * load affects all of them equally.
 *
 * @module
 */
import { formatTable, printLine } from "../../../src/cli/base/output.ts";
import { processorMs } from "../../../src/os/clock.ts";
import { LargeCluster, NODES } from "./large_cluster.ts";

const SHAPE = { groups: 1, hasVolumes: true, hasScripts: false } as const;
const HEADER = ["executable", "node", "median ms", "least", "most", "ratio"];

function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return (sorted[sorted.length - 1 >> 1]! + sorted[sorted.length >> 1]!) / 2;
}

/** Returns the milliseconds of each node, and leaves no agent running. */
async function timesOfStart(cluster: LargeCluster): Promise<number[]> {
  await cluster.prepare();
  await cluster.arrivesOn("node1", () => Promise.resolve(cluster.start()));
  const times = NODES.map((node) => processorMs(cluster.pid(node)));
  await Promise.all(NODES.map((node) => cluster.kill(node)));
  return times;
}

/** Prints a row for each agent, and returns the exit code. */
export async function measureStarts(
  executables: readonly string[],
  rounds: number,
): Promise<number> {
  const clusters: LargeCluster[] = [];
  // Each cluster waits for seconds before it removes its files, so they all wait together.
  await using _ = {
    async [Symbol.asyncDispose]() {
      await Promise.all(clusters.map((cluster) => cluster[Symbol.asyncDispose]()));
    },
  };
  const subjects = executables.map((executable) => ({ executable, starts: [] as number[][] }));
  for (let round = 0; round < rounds; round++) {
    for (const { executable, starts } of round % 2 === 0 ? subjects : subjects.toReversed()) {
      clusters.push(new LargeCluster(executable, { ...SHAPE, subnet: clusters.length % 256 }));
      starts.push(await timesOfStart(clusters.at(-1)!));
    }
  }
  const rows = subjects.flatMap(({ executable, starts }) =>
    NODES.map((node, at) => {
      const times = starts.map((start) => start[at]!);
      const ratios = times.map((time, round) => time / subjects.at(-1)!.starts[round]![at]!);
      const figures = [median(times), Math.min(...times), Math.max(...times)];
      return [executable, node, ...figures.map((it) => it.toFixed(0)), median(ratios).toFixed(2)];
    })
  );
  for (const line of formatTable(HEADER, rows)) printLine(line);
  printLine(`ratio: to the last executable in the same round, as the median of ${rounds} rounds`);
  return 0;
}
