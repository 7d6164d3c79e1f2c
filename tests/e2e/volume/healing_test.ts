/** Real agents on disks whose sectors fail and rot below the page cache. */
import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { readAt } from "../../../src/disk/disk_content.ts";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { SICK_DISK_NEEDS, SickDisk } from "../../dataplane/sick_disk.ts";
import { long } from "../../long.ts";
import { releasedExecutable } from "../../released/releases.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import {
  addStores,
  digest,
  refused,
  snapshot,
  SNAPSHOT_TOOLS,
  snapshotUri,
  waitForProblem,
  waitForStores,
} from "../snapshots.ts";

const [BLOCK, MIB] = [4096, 1 << 20];
const SIZE = 16 * MIB;
const NEEDS = [...SICK_DISK_NEEDS, ...SNAPSHOT_TOOLS];

const sumOf = (bytes: Uint8Array) => createHash("sha256").update(bytes).digest("hex");

/** Starts a cluster whose volume holds the random bytes of `truth`. `old` runs the last release. */
async function start(cluster: Cluster, cleanup: AsyncDisposableStack, old?: Node) {
  const { alpha, beta, network: { directory } } = cluster;
  const attach = async (node: Node) => {
    const disk = cleanup.use(await SickDisk.attach(`${node.directory}/medium`, 2 * SIZE));
    cleanup.defer(() => node.discard());
    Deno.symlinkSync(disk.path, node.disk);
    return disk;
  };
  const disks = [await attach(alpha), await attach(beta)] as const;
  if (old) old.executable = await releasedExecutable();
  Deno.mkdirSync(`${directory}/vault`);
  addStores(cluster, 'size = "32MiB"', "[volumes.data.backup]", `to = "${directory}/vault"`);
  await cluster.start();
  await waitForStores(cluster, alpha);
  const client = cleanup.adopt(await alpha.nbd(), (it) => it.close());
  const truth = new Uint8Array(SIZE);
  const write = (at: number, length: number) => {
    truth.set(randomBytes(length), at);
    return client.write(at, truth.slice(at, at + length));
  };
  const assertMedia = async () => {
    await client.flush();
    for (const { medium, badSectors } of disks) {
      assert.deepEqual([sumOf(readAt(medium, 0, SIZE)), badSectors], [sumOf(truth), []]);
    }
  };
  await write(0, SIZE);
  await assertMedia();
  return { disks, client, truth, write, assertMedia };
}

/** `meanwhile` is repeated until the scrub has finished. */
async function scrub(cluster: Cluster, meanwhile = async () => {}) {
  const result = async () => (await cluster.alpha.volume())!.verified;
  const before = await result();
  await must(cluster.alpha.command("volume", "verify", "data"));
  await cluster.until("the scrub ends", async () => {
    await meanwhile();
    return (await result())?.at !== before?.at;
  });
  return (await result())!;
}

e2eTest(
  "a scrub repairs 100 damaged blocks while a client writes",
  NEEDS,
  () =>
    withCluster({ sizeMiB: SIZE / MIB }, async (cluster) => {
      await using cleanup = new AsyncDisposableStack();
      const { alpha, beta, network: { directory } } = cluster;
      const { disks, truth, write, assertMedia } = await start(cluster, cleanup);
      await scrub(cluster);
      await snapshot(alpha, "create", "kept");
      const [random, blocks, kept] = [new SeededRandom(1), new Set<number>(), sumOf(truth)];
      while (blocks.size < 100) blocks.add(1024 + random.below(3072));
      [...blocks].forEach((block, i) => {
        const [disk, at] = [random.pick(disks), block * BLOCK + 4 * random.below(1024)];
        disk.rot(at);
        if (i % 2 === 0) disk.breakSector(at);
      });
      const { differing, repaired } = await scrub(
        cluster,
        () => write(random.below(1024) * BLOCK, BLOCK),
      );
      assert.deepEqual([differing, repaired], [100, true]);
      await assertMedia();
      for (const disk of disks) disk.dropCache();
      for (const node of [alpha, beta]) assert.equal(await digest(node, "kept"), kept);

      // No scrub has seen this damage, so the backup itself must notice it.
      [disks[1].rot(9 * MIB), disks[1].breakSector(13 * MIB), disks[1].dropCache()];
      await must(beta.command("backup", "run", "data"));
      await must(beta.command("backup", "restore", "data", "1", "--to", `${directory}/image`));
      assert.equal(sumOf(Deno.readFileSync(`${directory}/image`)), sumOf(truth));
      await assertMedia();
      for (const { name } of [alpha, beta]) {
        await waitForProblem(cluster, `disk-errors:data:${name}`);
      }
      assert.match(
        (await beta.bascule("status")).stdout,
        /checksums cover \d+ %[^]*blocks repaired/,
      );
    }),
);

e2eTest(
  "snapshots survive a disk outage, unless another program writes to the failed disk",
  NEEDS,
  () =>
    withCluster({ sizeMiB: SIZE / MIB }, async (cluster) => {
      await using cleanup = new AsyncDisposableStack();
      const { alpha, beta } = cluster;
      const { disks: [, disk], client, truth, write, assertMedia } = await start(cluster, cleanup);
      await snapshot(alpha, "create", "kept");
      const kept = sumOf(truth);
      const hasFailed = async () => (await beta.volume())?.disk === "Diskless";
      const outage = async (meanwhile: () => void) => {
        // The outage loses these versions of the first superblock.
        for (let i = 0; i < 4; i++) await write(0, BLOCK);
        disk.isOffline = true;
        await client.flush();
        await cluster.until("beta's disk has failed", hasFailed);
        meanwhile();
        disk.isOffline = false;
        await cluster.waitInSync(alpha);
        await assertMedia();
        await waitForStores(cluster, alpha);
      };
      await outage(() => {});
      assert.equal(await digest(beta, "kept"), kept);
      // Like fsck, this changes the superblock of ext4 and a block that no client has written lately.
      await outage(() => [1024, 9 * MIB].forEach((offset) => disk.rot(offset)));
      assert.ok(beta.journal().some(({ rule }) => rule === "disk-changed"));
      await assert.rejects(digest(beta, "kept"));
      assert.equal(await digest(alpha, "kept"), kept);
    }),
);

long(e2eTest)(
  "an administrator resolves lost and disputed blocks",
  NEEDS,
  () =>
    withCluster({ sizeMiB: SIZE / MIB }, async (cluster) => {
      await using cleanup = new AsyncDisposableStack();
      const { alpha, beta } = cluster;
      const { disks, client, truth, write, assertMedia } = await start(cluster, cleanup);
      for (const [i, disk] of disks.entries()) {
        [disk.breakSector((5 + i) * MIB + 1024), disk.dropCache()];
        await write((5 + i) * MIB, 512);
      }
      await assertMedia();
      assert.deepEqual(
        cluster.nodes.flatMap((node) => node.journal()).filter(({ rule }) =>
          rule === "disk-failed"
        ),
        [],
      );

      await snapshot(alpha, "create", "kept");
      disks[0].rot(2 * MIB);
      for (const disk of disks) [disk.breakSector(3 * MIB), disk.dropCache()];
      await scrub(cluster);
      await assert.rejects(client.read(3 * MIB, BLOCK));
      assert.deepEqual(
        await client.read(3 * MIB + BLOCK, 16),
        truth.slice(3 * MIB + BLOCK).slice(0, 16),
      );
      for (const code of ["data-lost", "replicas-differ"]) await waitForProblem(cluster, code);
      assert.match((await beta.bascule("health")).stdout, /block 768 at byte offset 3145728/);
      const listed = await alpha.bascule("volume", "repair", "data");
      assert.match(
        `${listed.code} ${listed.stdout}`,
        /^1 [^]*lost: block 768[^]*disputed: 1 block from block 512/,
      );
      await refused(beta, "volume repair data --zero --yes", /Run this command on alpha/);
      await refused(alpha, "volume repair data --keep witness", /witness has no replica/);
      await refused(alpha, "volume repair data --keep beta", /--yes/);
      await must(alpha.command(..."volume repair data --zero --block 768 --yes".split(" ")));
      await must(alpha.command(..."volume repair data --keep beta --yes".split(" ")));
      truth.fill(0, 3 * MIB, 3 * MIB + BLOCK);
      await assertMedia();
      assert.match(await snapshot(alpha, "list"), /kept on alpha and beta may contain damage/);
      for (const node of [alpha, beta]) {
        const read = (at: number) =>
          must(["qemu-io", "-rfraw", `-cread -v ${at} 8`, snapshotUri(node, "kept")]);
        await assert.rejects(read(3 * MIB));
        const beside = truth.slice(3 * MIB + BLOCK).slice(0, 8).toHex();
        assert.match((await read(3 * MIB + BLOCK)).replaceAll(" ", ""), new RegExp(beside));
        await must(node.command("volume", "repair", "data", "--clear-errors"));
      }
      await cluster.until("the problems have ended", async () =>
        !/data-lost|disk-errors|replicas-differ/.test(
          JSON.stringify((await beta.status())!.health!.problems),
        ));

      cluster.reconfigure(["[volumes.data]", '[volumes.data]\nverify = "never"']);
      await cluster.until(
        "no scrub is scheduled",
        async () => (await alpha.volume())!.integrity!.nextScrubAt === null,
      );
    }),
);

for (const old of ["alpha", "beta"] as const) {
  long(e2eTest)(
    `bad sectors are repaired while ${old} runs the last release`,
    NEEDS,
    () =>
      withCluster({ sizeMiB: SIZE / MIB }, async (cluster) => {
        await using cleanup = new AsyncDisposableStack();
        const { disks, write, assertMedia } = await start(cluster, cleanup, cluster[old]);
        for (const [i, disk] of disks.entries()) {
          [disk.breakSector((2 + 8 * i) * MIB), disk.dropCache()];
        }
        await scrub(cluster);
        await cluster.until("both are repaired", () =>
          Promise.resolve(disks.every((disk) => (disk.dropCache(), disk.badSectors.length === 0))));
        await write(512, 512);
        await assertMedia();
        assert.ok(
          !cluster.alpha.journal().some(({ rule }) =>
            rule === "session-lost"
          ),
        );
      }),
  );
}
