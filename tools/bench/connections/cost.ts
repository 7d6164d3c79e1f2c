/**
 * Measures the processor time of the agents with many connections. A second cluster, which has
 * `reset_connections = false`, runs during the same seconds and provides the baseline.
 */
import { formatTable, printLine } from "../../../src/cli/base/output.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "../../../tests/e2e/cluster.ts";
import type { Node } from "../../../tests/e2e/node.ts";
import { type Program, type Scene, withScene } from "../../../tests/e2e/waiting.ts";

const CROWD = ["/usr/bin/python3", "-SE", `${import.meta.dirname}/crowd.py`];
const PER_PROCESS = 10_000;
const [SETTLE_MS, WINDOW_MS] = [15_000, 40_000];

export function measureCost(): Promise<void> {
  return withCluster(
    { cluster: ["reset_connections = false"] },
    (baseline) => withScene({}, (scene) => compare(scene, baseline)),
  );
}

async function compare(scene: Scene, baseline: Cluster): Promise<void> {
  const { cluster, cluster: { alpha, beta } } = scene;
  await Promise.all([cluster.start(), baseline.start()]);
  const nodes = [alpha, baseline.alpha, beta, baseline.beta];
  const [clients, rows]: [Program[], string[][]] = [[], []];
  for (const connections of [0, 10_000, 100_000]) {
    while (clients.length * PER_PROCESS < connections) {
      const port = `${7000 + clients.length}`;
      await scene.prints(scene.start("alpha", [...CROWD, "serve", port]), "ready");
      clients.push(
        scene.start("client", [...CROWD, "connect", port, VIRTUAL_ADDRESS, `${PER_PROCESS}`]),
      );
      await scene.prints(clients.at(-1)!, "ready");
    }
    await sleep(SETTLE_MS);
    const before = nodes.map(processorMs);
    await sleep(WINDOW_MS);
    const used = nodes.map((node, at) => 100 * (processorMs(node) - before[at]!) / WINDOW_MS);
    const copied = (await beta.status())?.connections?.copied;
    const cells = nodes.map((node, at) => `${used[at]!.toFixed(2)} %, ${privateMiB(node)} MiB`);
    rows.push([`${connections}`, `${copied}`, ...cells]);
  }
  const header = ["CONNECTIONS", "COPIED", "ACTIVE", "ACTIVE, OFF", "PASSIVE", "PASSIVE, OFF"];
  formatTable(header, rows).forEach((line) => printLine(line));
  for (const client of clients) await client.send("\n");
  await sleep(SETTLE_MS);
  await alpha.powerCut();
  await cluster.until("all clients have noticed", () => clients.every(({ endedAt }) => endedAt));
  const started = beta.journal().findLast(({ rule }) => rule === "resource-start")!;
  const last = Math.max(...clients.map(({ endedAt }) => endedAt!)) - Date.parse(started.time);
  printLine(
    `After a power cut, the last connection ended ${last} ms after the start of the address.`,
  );
  const late = cluster.witness.journal().filter(({ rule }) => rule === "peer-late");
  printLine(`Late heartbeats, including one for the power cut: ${late.length}`);
}

/** Includes the threads that have exited. The kernel reports ticks of 10 ms. */
function processorMs({ pid }: Node): number {
  const fields = Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ")[1]!.split(" ");
  return 10 * (Number(fields[11]) + Number(fields[12]));
}

function privateMiB({ pid }: Node): number {
  return Number(/RssAnon:\s*(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]) >> 10;
}
