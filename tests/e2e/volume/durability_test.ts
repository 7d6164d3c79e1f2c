/**
 * Real agents on disks with a volatile write cache. A power cut of both nodes would leave only the media,
 * so they are read whenever a FLUSH or a request with FUA has been answered.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { readAt } from "../../../src/disk/disk_content.ts";
import type { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { SICK_DISK_NEEDS, SickDisk } from "../../dataplane/sick_disk.ts";
import { long } from "../../long.ts";
import { releasedExecutable } from "../../released/releases.ts";
import { type Cluster, LONG_DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { startShared, waitForInstance } from "../shared_volumes.ts";

const MIB = 1 << 20;
const OPTIONS = { sizeMiB: 16, deadtime: LONG_DEADTIME };
/** The changes of one commit lie in different areas of this size, so their order does not matter. */
const AREA = 2 * MIB;
/** Early flushes begin after 32 regular commits. */
const COMMITS = 80;

/** Gives alpha and beta their disks, and lets beta use epoll. */
async function attachDisks({ alpha, beta }: Cluster, cleanup: AsyncDisposableStack) {
  const disks = new Map<string, SickDisk>();
  for (const node of [alpha, beta]) {
    const disk = cleanup.use(await SickDisk.attach(`${node.directory}/medium`, 32 * MIB));
    cleanup.defer(() => node.discard());
    disk.cache = "honest";
    Deno.symlinkSync(disk.path, node.disk);
    disks.set(node.name, disk);
  }
  beta.forbidIoUring();
  return disks;
}

/** Commits through these nodes, and returns the names of the nodes whose medium has lacked a change. */
async function commit(disks: Map<string, SickDisk>, nodes: Node[], commits = COMMITS) {
  await using cleanup = new AsyncDisposableStack();
  const clients: NbdConnection[] = [];
  for (const node of [...nodes, ...nodes]) {
    clients.push(cleanup.adopt(await node.nbd(), (it) => it.close()));
  }
  const random = new SeededRandom(1);
  const lacking = new Set<string>();
  const check = (at: number, data: Uint8Array) => {
    for (const [name, { medium }] of disks) {
      if (Buffer.compare(readAt(medium, at, data.length), data) !== 0) lacking.add(name);
    }
  };
  const change = async (area: number, fua = false) => {
    const at = area * AREA + random.pick([1, 512, 4096, 4096]) * random.below(200);
    const length = random.pick([100, 4096, 4096, 4096, 70_000]);
    const [client, isZero] = [random.pick(clients), random.is(0.1)];
    const data = isZero ? new Uint8Array(length) : randomBytes(length);
    await (isZero ? client.writeZeroes(at, length, { fua }) : client.write(at, data, { fua }));
    if (fua) check(at, data);
    return [at, data] as const;
  };
  for (let count = 0; count < commits; count++) {
    const changes = await Promise.all([change(0), change(1)]) as (readonly [number, Uint8Array])[];
    // These break the pattern after an early flush has begun.
    if (count > COMMITS / 2 && random.is(0.25)) changes.push(await change(2, random.is(0.5)));
    await random.pick(clients).flush();
    for (const [at, data] of changes) check(at, data);
  }
  return [...lacking];
}

/** Commits on alpha, moves the group, and commits on beta. */
async function commitInBothDirections(cluster: Cluster, disks: Map<string, SickDisk>) {
  const { alpha, beta } = cluster;
  await cluster.start();
  assert.deepEqual(await commit(disks, [alpha]), []);
  await must(alpha.command("move", "web", "beta"));
  await cluster.waitForOwner(beta);
  await cluster.waitInSync(beta);
  assert.deepEqual(await commit(disks, [beta]), []);
}

// Breaks when either engine answers a flush before both disks have completed it.
e2eTest(
  "an answered flush has reached both media, unless a disk lies",
  SICK_DISK_NEEDS,
  () =>
    withCluster(OPTIONS, async (cluster) => {
      await using cleanup = new AsyncDisposableStack();
      const disks = await attachDisks(cluster, cleanup);
      await commitInBothDirections(cluster, disks);
      assert.equal((await cluster.beta.volume())!.engine?.name, "epoll");
      disks.get("alpha")!.cache = "lying";
      assert.deepEqual(await commit(disks, [cluster.beta], 3), ["alpha"]);
    }),
);

// Breaks when a flush does not cover the writes that were acknowledged to another node.
e2eTest(
  "a flush of a shared volume carries the writes of all nodes to both media",
  SICK_DISK_NEEDS,
  () =>
    withCluster(OPTIONS, async (cluster) => {
      await using cleanup = new AsyncDisposableStack();
      const disks = await attachDisks(cluster, cleanup);
      await startShared(cluster, "everywhere = true");
      for (const node of cluster.nodes) await waitForInstance(cluster, node);
      assert.deepEqual(await commit(disks, [...cluster.nodes]), []);
    }),
);

for (const setting of ['io = "direct"', "encrypt = true"]) {
  long(e2eTest)(
    `flushes reach both media in both directions beside the last release, with ${setting}`,
    SICK_DISK_NEEDS,
    () =>
      withCluster(OPTIONS, async (cluster) => {
        await using cleanup = new AsyncDisposableStack();
        const disks = await attachDisks(cluster, cleanup);
        cluster.alpha.executable = await releasedExecutable();
        cluster.reconfigure(["[volumes.data]", `[volumes.data]\n${setting}`]);
        await commitInBothDirections(cluster, disks);
      }),
  );
}
