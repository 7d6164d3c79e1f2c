/**
 * `deno task bench scrub` measures how much a scrub delays a client, with real agents in network
 * namespaces. It needs root and fio. Rounds with and without a scrub alternate, and a ratio is the
 * median of the ratios within the rounds, followed by their range.
 */
import { printLine } from "../../src/cli/base/output.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { DirtyBitmap } from "../../src/volume/disk/bitmap.ts";
import { geometry } from "../../src/volume/disk/layout.ts";
import { withCluster } from "../../tests/e2e/cluster.ts";
import { uri } from "../../tests/e2e/mounts.ts";
import { must } from "../../tests/e2e/network.ts";
import type { Node } from "../../tests/e2e/node.ts";
import { fill, loadCache, measure, type Workload, workloads } from "./fio.ts";
import { median } from "./table.ts";

const [SIZE_MIB, ROUNDS, SECONDS] = [1024, 7, 2];

async function measureOnce(node: Node, workload: Workload, scrubs: boolean) {
  const progress = async () => (await node.volume())!.peers[0]!.verify?.doneBytes;
  // The client is already active when the scrub begins.
  const warming = measure(uri(node), workload, 1);
  await sleep(700);
  if (scrubs) await must(node.command("volume", "verify", "data"));
  await warming;
  const [before, began] = [await progress(), performance.now()];
  const result = await measure(uri(node), workload, SECONDS);
  const rate = (await progress() ?? NaN) - (before ?? NaN);
  const seconds = (performance.now() - began) / 1000;
  // This fails if the scrub has not lasted for the whole measurement.
  if (scrubs) await must(node.command("volume", "verify", "data", "--cancel"));
  return { ...result, scrubMiB: rate / seconds / 2 ** 20 };
}

function summary(all: number[]): string {
  const [middle, low, high] = [median(all), Math.min(...all), Math.max(...all)];
  return `${middle.toFixed(2)} (${low.toFixed(2)}-${high.toFixed(2)})`;
}

await withCluster({ stateOnDisk: true, sizeMiB: SIZE_MIB }, async (cluster) => {
  const { alpha } = cluster;
  await cluster.start();
  await fill(uri(alpha));
  for (const workload of workloads([1, 16]).filter(({ block }) => block === "4k")) {
    await loadCache(uri(alpha));
    const rounds = [];
    for (let round = 0; round < ROUNDS; round++) {
      const first = await measureOnce(alpha, workload, round % 2 === 0);
      const second = await measureOnce(alpha, workload, round % 2 === 1);
      rounds.push(round % 2 === 0 ? { on: first, off: second } : { on: second, off: first });
    }
    printLine(`${workload.name}: scrub at ${summary(rounds.map(({ on }) => on.scrubMiB))} MiB/s`);
    for (const figure of ["p50", "p99", "iops"] as const) {
      printLine(`  ${figure}: ${summary(rounds.map(({ on, off }) => on[figure] / off[figure]))}`);
    }
  }
});
const { memory } = new DirtyBitmap(geometry(2 ** 40, 67), 0).stamps;
printLine(`memory for the seals of 1 TiB: ${(memory / 2 ** 20).toFixed(1)} MiB`);
