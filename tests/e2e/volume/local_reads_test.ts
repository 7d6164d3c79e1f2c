/** The reads of a shared volume on its Primary's own node, which bypass the Primary's thread. */
import assert from "node:assert/strict";
import type { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { testUnless } from "../../needs.ts";
import { whyNoCachedReads } from "../../os/cached_file.ts";
import { FULL } from "../../size.ts";
import { type Cluster, DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { restart, startShared, waitForInstance } from "../shared_volumes.ts";

const MIB = 1 << 20;
/** The range spans several stripes of the permit, and several pages of any size. */
const [OFFSET, LENGTH] = [60 * 1024, 80 * 1024];

/** A range of the volume whose words all contain the number of the last write. */
class Counter {
  #written = 0;
  /** The highest number that was acknowledged or read. No later read may return a lower one. */
  #known = 0;

  async write(client: NbdConnection): Promise<void> {
    const value = ++this.#written;
    await client.write(OFFSET, new Uint8Array(new Uint32Array(LENGTH / 4).fill(value).buffer));
    this.#known = value;
  }

  async read(client: NbdConnection): Promise<void> {
    const least = this.#known;
    const words = new Uint32Array(new Uint8Array(await client.read(OFFSET, LENGTH)).buffer);
    const value = words[0]!;
    assert.ok(words.every((word) => word === value), `write ${value} is torn`);
    assert.ok(value >= least && value <= this.#written, `read ${value} after ${least}`);
    this.#known = Math.max(this.#known, value);
  }

  /** Writes on the first node and reads on all of them at the same time, until after `event`. */
  async during(nodes: readonly Node[], event: () => Promise<unknown>): Promise<void> {
    const clients = await Promise.all(nodes.map((node) => node.nbd()));
    let roundsLeft = Infinity;
    const readOften = async (client: NbdConnection) => {
      for (let count = 0; count < 4; count++) await this.read(client);
    };
    const load = async () => {
      while (roundsLeft-- > 0) {
        await Promise.all([this.write(clients[0]!), ...clients.map(readOften)]);
        await sleep(FULL ? 0 : 20);
      }
    };
    await Promise.all([load(), event().finally(() => roundsLeft = 20)]);
    for (const client of clients) await client.disconnect();
  }
}

function localReadTest(
  name: string,
  deadtime: number,
  test: (cluster: Cluster, counter: Counter) => Promise<void>,
): void {
  const run = () =>
    withCluster({ sizeMiB: 12 }, async (cluster) => {
      cluster.reconfigure([`deadtime = "${DEADTIME}ms"`, `deadtime = "${deadtime}ms"`]);
      await startShared(cluster, "everywhere = true");
      for (const node of cluster.nodes) await waitForInstance(cluster, node);
      await test(cluster, new Counter());
    });
  const obstacle = whyNoCachedReads();
  if (obstacle === undefined) e2eTest(name, [], run);
  else testUnless(obstacle, name, run);
}

/** Waits until reads cause no packets. A forwarded read causes two, and so does each PING. */
async function expectLocalReads(cluster: Cluster, node: Node, offset = 0): Promise<void> {
  const packets = () =>
    Number(/lo: *\d+ +(\d+)/.exec(Deno.readTextFileSync(`/proc/${node.pid}/net/dev`))![1]);
  const client = await node.nbd();
  const expected = (await client.read(offset, 12 * MIB)).subarray(0, 4096);
  await cluster.until(`${node.name} reads locally`, async () => {
    const before = packets();
    for (let count = 0; count < 100; count++) {
      assert.deepEqual(await client.read(offset, 4096), expected);
    }
    return packets() - before < 20;
  });
  await client.disconnect();
}

localReadTest(
  "local reads cause no packets, and are current after a move and after a pause of the agent",
  DEADTIME,
  async (cluster, counter) => {
    const { alpha, beta, witness: diskless } = cluster;
    await expectLocalReads(cluster, alpha);
    await counter.during(
      [diskless, alpha, beta],
      () => must(alpha.command("move", "@data", "beta")),
    );
    await cluster.waitInSync(beta);
    await expectLocalReads(cluster, beta);

    // Breaks when a former Primary resumes, and answers from its outdated replica.
    const stale = await beta.nbd();
    await counter.read(stale);
    beta.pause();
    await counter.during([diskless, alpha], () => Promise.resolve());
    const late = assert.rejects(stale.read(OFFSET, LENGTH));
    await expectLocalReads(cluster, alpha);
    beta.resume();
    await late;
    await stale.close();
  },
);

localReadTest(
  "local reads are current through a resize, restarts in place and the loss of the Primary",
  10_000,
  async (cluster, counter) => {
    const { alpha, beta, witness: diskless } = cluster;
    await expectLocalReads(cluster, alpha);
    cluster.reconfigure(['size = "12MiB"', 'size = "24MiB"']);
    await counter.during([beta, alpha], () => must(alpha.command("volume", "resize", "data")));
    // The new range contained the metadata before.
    await expectLocalReads(cluster, alpha, 12 * MIB);
    const client = await alpha.nbd();
    assert.deepEqual(await client.read(12 * MIB, LENGTH), new Uint8Array(LENGTH));
    await client.disconnect();

    for (const node of [beta, alpha]) {
      await counter.during([diskless, cluster.other(node)], () => restart(node));
      await waitForInstance(cluster, node);
      await cluster.waitInSync(alpha);
    }
    await expectLocalReads(cluster, alpha);
    await counter.during([diskless, alpha, beta], async () => {
      alpha.pause();
      await sleep(3000);
      alpha.resume();
    });
    await cluster.waitInSync(alpha);
    await counter.during([diskless, beta], () => alpha.powerCut());
    await expectLocalReads(cluster, beta);
  },
);

localReadTest(
  "a local read waits for a write that has not been replicated, and for a lease",
  DEADTIME,
  async (cluster, counter) => {
    const { alpha, beta, witness: diskless } = cluster;
    await expectLocalReads(cluster, alpha);
    const client = await alpha.nbd();
    for (const node of [beta, diskless]) node.pause();
    const requests: Promise<unknown>[] = [counter.write(client)];
    await cluster.until("alpha has the write", () => Deno.readFileSync(alpha.disk)[OFFSET] === 1);
    requests.push(counter.read(client));
    await cluster.until("the lease has expired", async () => !!(await alpha.volume())?.frozen);
    requests.push(client.read(MIB, 4096));
    assert.ok(
      await Promise.race([sleep(500).then(() => true), Promise.race(requests).then(() => false)]),
    );
    for (const node of [beta, diskless]) node.resume();
    await Promise.all(requests);
    await client.disconnect();
  },
);
