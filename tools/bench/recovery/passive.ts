/** Measures the longest pause of a committing client while the passive node fails in several ways. */
import { sleep } from "../../../src/os/process/timers.ts";
import type { Cluster } from "../../../tests/e2e/cluster.ts";
import { must } from "../../../tests/e2e/network.ts";
import type { Node } from "../../../tests/e2e/node.ts";
import { median } from "../table.ts";
import { Committer } from "./committer.ts";

interface Fault {
  begin(node: Node): Promise<unknown>;
  repair?(node: Node): Promise<void> | void;
}

/** A Primary remembers for `deadtime` that its peer was down, and would drop it sooner. */
const REST_MS = 3000;

const stall = (milliseconds: number): Fault => ({
  async begin(node) {
    node.pause();
    await sleep(milliseconds);
    node.resume();
  },
});

const FAULTS: Readonly<Record<string, Fault>> = {
  "loses power": { begin: (node) => node.powerCut(), repair: (node) => node.powerOn() },
  "is killed": { begin: (node) => node.kill(), repair: (node) => node.start() },
  "stalls for 0.3 s": stall(300),
  "stalls for 1.5 s": stall(1500),
  "restarts in place": { begin: (node) => must(node.command("restart")) },
};

/** Returns a line for each fault. */
export async function* measurePassiveFaults(
  cluster: Cluster,
  rounds: number,
): AsyncGenerator<string> {
  const { alpha, beta } = cluster;
  const drops = () => alpha.journal().filter(({ rule }) => rule === "shrink").length;
  for (const [name, { begin, repair }] of Object.entries(FAULTS)) {
    const before = drops();
    const pauses: number[] = [];
    while (pauses.length < rounds) {
      const client = new Committer(await alpha.nbd(), 10);
      // The pause depends on the time since the last heartbeat.
      await sleep(REST_MS + 200 * Math.random());
      await begin(beta);
      await sleep(100);
      const commits = await client.stop();
      pauses.push(Math.round(Math.max(...commits.map(({ took }) => took))));
      await repair?.(beta);
      await cluster.waitInSync(alpha);
    }
    yield `the passive node ${name}: median pause ${median(pauses)} ms (${pauses.join(", ")}), ` +
      `dropped ${drops() - before} times in ${rounds} rounds`;
  }
}
