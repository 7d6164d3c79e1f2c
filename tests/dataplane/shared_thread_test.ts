/** Volumes that share one thread. None of them may stall or end another. */
import assert from "node:assert/strict";
import { canShareThreads, SharedThreads } from "../../src/dataplane/control/shared_threads.ts";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { testUnless, whyNot } from "../needs.ts";
import { FailingDisk, PIECE, SIZE, writePieces } from "./failing_disk.ts";
import {
  formatReplica,
  LOCAL_WORKER,
  MIB,
  must,
  randomBytes,
  type Replica,
  type Rig,
  VOLUME_WORKER,
  withRig,
} from "./fixtures.ts";
import { Pair } from "./pair.ts";

const NO_SHARING = canShareThreads() ? undefined : "io_uring of Linux 5.15 or later";
const NO_DEVICES = NO_SHARING ?? whyNot(
  ["root", "nbdkit", "nbdfuse", "fusermount3", "losetup"],
  ["unshare --mount true", "the privilege to mount file systems"],
);

function inOneThread(module: string, test: (rig: Rig, threads: SharedThreads) => Promise<void>) {
  return async () => {
    const threads = new SharedThreads(["data"], 1, module);
    await withRig((rig) => test(rig, threads)).finally(() => threads.close());
  };
}

/**
 * Asserts that the replica serves requests. If its thread is blocked, this fails instead of
 * hanging.
 */
async function assertServes(replica: Replica, rounds = 5): Promise<void> {
  assert.equal(replica.ready?.reason, "shared thread");
  let isDone = false;
  const work = (async () => {
    const client = await NbdConnection.open(replica.socket, "data");
    for (let round = 0; round < rounds; round++) {
      const data = randomBytes(4096);
      await client.write(round * 4096, data);
      await client.flush();
      assert.deepEqual(await client.read(round * 4096, 4096), data);
    }
    await client.close();
  })().finally(() => isDone = true);
  await Promise.all([
    work,
    replica.until("the Worker started although it should have failed", () => isDone, 30_000),
  ]);
}

testUnless(
  NO_SHARING,
  "replicas in a shared thread replicate, stay connected while idle, and reopen cleanly",
  inOneThread(VOLUME_WORKER, async (rig, threads) => {
    const pair = await Pair.start(rig, { threads, timeout: 2000 });
    await pair.promote(pair.a);
    await pair.connected();
    await assertServes(pair.a);
    const before = pair.a.reports.length;
    await sleep(2500);
    assert.ok(
      pair.a.reports.slice(before).every(({ peers }) => peers[0]!.connection === "Connected"),
    );
    assert.equal(await pair.demote(pair.a, false), true);
    await pair.b.worker.close();
    assert.ok(JSON.parse(Deno.readTextFileSync(`${rig.directory}/b-state/disk-data.json`)).closed);
    pair.startB(true);
    await pair.reported();
    assert.deepEqual([pair.b.report.unclean, pair.b.report.changed], [false, undefined]);
    await pair.promote(pair.b);
    await pair.connected();
    await assertServes(pair.b);
    pair.assertSame();
  }),
);

testUnless(
  NO_SHARING,
  "a volume whose queue is never empty does not starve its neighbour",
  inOneThread(LOCAL_WORKER, async (rig, threads) => {
    const busy = await rig.serve({ node: "busy", threads });
    const calm = await rig.serve({ node: "calm", threads });
    const client = await NbdConnection.open(busy.socket, "data");
    const data = randomBytes(4096);
    let [isOver, writes] = [false, 0];
    const load = Array.from({ length: 64 }, async (_, lane) => {
      for (; !isOver; writes++) await client.write(lane * PIECE, data);
    });
    await assertServes(calm, 20).finally(() => isOver = true);
    assert.ok(writes > 0);
    await Promise.all(load);
    await client.close();
  }),
);

testUnless(
  NO_SHARING,
  "a volume that cannot start or fails releases its disk and leaves its neighbour alone",
  inOneThread(LOCAL_WORKER, async (rig, threads) => {
    const good = await rig.serve({ node: "good", threads });
    const path = `${rig.directory}/good.img/socket`;
    const faults = [
      [{ disk: `${rig.directory}/none`, keepDisk: true }, /does not exist/],
      [{ port: good.ready!.port }, /EADDRINUSE/],
      [{ export: { address: `unix:${path}`, path } }, /not a directory/i],
    ] as const;
    for (const [options, reason] of faults) {
      const bad = rig.start({ node: "bad", threads, ...options });
      const record = { generation: "g", upToDate: ["r"] };
      bad.worker.sendCommand({ type: "promote", epoch: 1, version: 1, lineage: "l", record });
      await bad.until("it fails", () => bad.fatal !== null);
      assert.match(bad.fatal!, reason);
      await assertServes(good);
    }
    await assertServes(await rig.serve({ node: "bad", threads }));
  }),
);

/** Runs a test with a device that can hang and a healthy one, which are of the same kind. */
async function withDevices(rig: Rig, test: (bad: FailingDisk, good: string) => Promise<void>) {
  const image = `${rig.directory}/healthy.img`;
  formatReplica(image, SIZE);
  const good = (await must("losetup", ["--find", "--show", image])).trim();
  await FailingDisk.with(rig, "pread", (bad) => test(bad, good), true)
    .finally(() => must("losetup", ["--detach", good]));
}

for (const io of ["buffered", "direct"] as const) {
  testUnless(
    NO_DEVICES,
    `a disk that hangs under ${io} I/O, and while it is closed, does not stall its neighbour`,
    inOneThread(LOCAL_WORKER, (rig, threads) =>
      withDevices(rig, async (disk, device) => {
        const common = { threads, io, keepDisk: true };
        const bad = await rig.serve({ node: "bad", disk: disk.path, ...common });
        const good = await rig.serve({ node: "good", disk: device, ...common });
        const client = await NbdConnection.open(bad.socket, "data");
        await writePieces(client, 0, 4);
        // Under memory pressure, not even the superblocks stay in the page cache.
        await must("blockdev", ["--flushbufs", disk.path]);
        disk.cache = 4 * MIB;
        disk.hangs = true;
        // These are more operations than the kernel has threads for by default.
        const data = randomBytes(PIECE);
        let flushed = 0;
        const stuck = Promise.allSettled(
          Array.from({ length: 40 }, (_, n) => [
            client.flush().then(() => flushed++),
            client.write(n * PIECE, data),
            client.read((n + 100) * PIECE, 4096),
          ]).flat(),
        );
        await assertServes(good, 50);
        const closed = bad.worker.close();
        for (const end = performance.now() + 2500; performance.now() < end;) {
          await assertServes(good);
        }
        assert.equal(flushed, 0);
        disk.hangs = false;
        await Promise.all([stuck, closed, client.close().catch(() => {})]);
        await assertServes(good);
      })),
  );
}

testUnless(
  NO_DEVICES,
  "a disk that hangs while it is opened does not keep other volumes from opening",
  inOneThread(LOCAL_WORKER, (rig, threads) =>
    withDevices(rig, async (disk, device) => {
      disk.hangs = true;
      const bad = rig.start({ node: "bad", disk: disk.path, keepDisk: true, threads });
      await assertServes(await rig.serve({ node: "good", disk: device, keepDisk: true, threads }));
      assert.equal(bad.ready, null);
      disk.hangs = false;
      await rig.promote(bad);
      await assertServes(bad);
      await bad.worker.close();
    })),
);

testUnless(
  NO_DEVICES,
  "a long read of pages that a hung disk is still loading does not stall the neighbour",
  inOneThread(LOCAL_WORKER, (rig, threads) =>
    withDevices(rig, async (disk, device) => {
      const common = { threads, io: "buffered", keepDisk: true } as const;
      const bad = await rig.serve({ node: "bad", disk: disk.path, ...common });
      const good = await rig.serve({ node: "good", disk: device, ...common });
      const client = await NbdConnection.open(bad.socket, "data");
      const offset = 100 * PIECE;
      await client.read(offset, 4096);
      disk.hangs = true;
      const reads = [];
      for (let count = 0; count < 3; count++) {
        reads.push(client.read(offset, 4 * PIECE));
        await assertServes(good);
      }
      disk.hangs = false;
      await Promise.all(reads);
      await client.close();
      await bad.worker.close();
    })),
);

testUnless(
  NO_SHARING,
  "a volume whose socket file cannot be removed still ends cleanly",
  inOneThread(LOCAL_WORKER, async (rig, threads) => {
    const replica = await rig.serve({ threads });
    Deno.removeSync(replica.socket);
    Deno.mkdirSync(`${replica.socket}/occupied`, { recursive: true });
    await replica.worker.close();
    assert.equal(replica.fatal, null);
  }),
);

testUnless(
  NO_SHARING,
  "a volume that fails again while it is cleaned up does not end its neighbour",
  inOneThread(LOCAL_WORKER, async (rig, threads) => {
    const good = await rig.serve({ node: "good", threads });
    for (const step of ["wait", "destroy", "stop"]) {
      const bad = await rig.serve({ node: step, threads });
      bad.worker.sendCommand({ type: "disown", node: step });
      await bad.until("it fails", () => bad.fatal !== null);
      assert.equal(good.fatal, null);
      assert.match(bad.fatal!, /the first failure/);
      await assertServes(good);
    }
  }),
);
