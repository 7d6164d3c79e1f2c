/** Tests a Primary with clients on real disks that fail, hang or fill up. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { NBD_ERROR } from "../../src/nbd/mod.ts";
import { allowDetach, FailingDisk, PIECE, readDisk, SIZE, writePieces } from "./failing_disk.ts";
import { formatReplica, MIB, must, randomBytes, type Rig, toolTest, withRig } from "./fixtures.ts";
import { Pair, type PairOptions } from "./pair.ts";

toolTest(
  ["nbdkit", "nbdfuse", "fusermount3"],
  "a Primary whose disk fails under load serves from its peer without errors or lost writes",
  () =>
    withRig((rig) =>
      FailingDisk.with(rig, "pwrite", async (disk) => {
        const pair = await Pair.start(rig, { diskA: disk.path, timeout: 5000 });
        allowDetach(pair);
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        try {
          const before = await writePieces(client, 0, 20);
          disk.fail();
          const after = await writePieces(client, 20, 60);
          const again = await writePieces(client, 5, 10);
          await client.flush();
          await pair.a.until("a serves from its peer", () => pair.a.report.throughPeer);
          assert.equal(pair.a.report.disk, "Diskless");
          assert.deepEqual(pair.upToDate, [pair.b.report.replicaId]);
          const expected = new Uint8Array(80 * PIECE);
          expected.set(before);
          expected.set(after, 20 * PIECE);
          expected.set(again, 5 * PIECE);
          assert.deepEqual(await client.read(0, expected.length), expected);
          assert.deepEqual(readDisk(pair.b.disk, 0, expected.length), expected);
        } finally {
          await client.close();
        }
      })
    ),
);

toolTest(
  ["nbdkit", "nbdfuse", "fusermount3"],
  "unreadable data is fetched from the peer, and the disk stays in use",
  () =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        const pair = await Pair.start(rig, { diskA: disk.path, timeout: 5000, io: "direct" });
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        try {
          const data = await writePieces(client, 0, 12);
          await client.flush();
          disk.fail();
          assert.deepEqual(await client.read(0, data.length), data);
          disk.repair();
          assert.equal(pair.a.report.disk, "UpToDate");
          await pair.a.until(
            "the event is logged",
            () => /read-error.*read-repaired/.test(pair.a.notes.map(({ rule }) => rule).join(" ")),
          );
          assert.deepEqual(pair.upToDate.length, 2);
        } finally {
          await client.close();
        }
      })
    ),
);

toolTest(
  ["nbdkit", "nbdfuse", "fusermount3", "losetup"],
  "an unresponsive disk is logged, and clients continue when it recovers",
  () =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        const pair = await Pair.start(rig, { diskA: disk.path, io: "direct" });
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        try {
          const rules = () => pair.a.notes.map(({ rule }) => rule);
          disk.hangs = true;
          const writing = writePieces(client, 0, 4);
          await pair.a.until("the hung disk is logged", () => rules().includes("disk-silent"));
          disk.hangs = false;
          const data = await writing;
          assert.deepEqual(await client.read(0, data.length), data);
          await pair.a.until("the recovery is logged", () => rules().includes("disk-answers"));
        } finally {
          await client.close();
        }
      }, true)
    ),
);

/** Returns "done" or the NBD error code for each request. */
async function outcomes(promises: readonly Promise<unknown>[]): Promise<(string | number)[]> {
  const settled = await Promise.allSettled(promises);
  return settled.map((one) => one.status === "fulfilled" ? "done" : one.reason.error);
}

/** Starts a pair in which replica a is the sole Primary and replica b is closed. */
async function soleOf(rig: Rig, options: PairOptions): Promise<Pair> {
  const pair = await Pair.start(rig, { timeout: 5000, ...options });
  pair.upToDate = [pair.a.report.replicaId];
  await pair.b.worker.close();
  await pair.promote(pair.a);
  return pair;
}

toolTest(
  ["nbdkit", "nbdfuse", "fusermount3", "losetup"],
  "when the only disk hangs, all requests fail with EIO after freeze_limit",
  () =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        const pair = await soleOf(rig, { diskA: disk.path, io: "direct", freezeLimit: 2000 });
        const [client, other] = await Promise.all([
          NbdConnection.open(pair.a.socket, "data"),
          NbdConnection.open(pair.a.socket, "data"),
        ]);
        try {
          const kept = await writePieces(client, 0, 4);
          disk.hangs = true;
          // These requests exceed both the request slots and the buffer memory.
          const block = randomBytes(4096);
          const small = Array.from(
            { length: 200 },
            (_, n) => client.write(2 * MIB + n * 4096, block),
          );
          const large = Array.from(
            { length: 4 },
            (_, n) => other.write((30 + n) * MIB, randomBytes(28 * MIB)),
          );
          const began = performance.now();
          const all = await outcomes([...small, ...large, other.flush()]);
          assert.deepEqual([...new Set(all)], [NBD_ERROR.EIO]);
          assert.ok(performance.now() - began < 12_000, "requests waited far beyond freeze_limit");
          await pair.a.until(
            "the event is logged",
            () => pair.a.notes.some(({ rule }) => rule === "export-overdue"),
          );
          disk.hangs = false;
          while ((await outcomes([client.flush()]))[0] !== "done");
          assert.deepEqual(await client.read(0, kept.length), kept);
          const data = await writePieces(other, 128, 4);
          assert.deepEqual(await client.read(128 * PIECE, data.length), data);
        } finally {
          await client.close();
          await other.close();
        }
      }, true)
    ),
);

/** Runs a test with a 16 MiB tmpfs mounted in the rig's directory. */
async function withSmall(rig: Rig, test: (directory: string) => Promise<void>): Promise<void> {
  const small = `${rig.directory}/small`;
  Deno.mkdirSync(small);
  await must("mount", ["-t", "tmpfs", "-o", "size=16m", "tmpfs", small]);
  try {
    await test(small);
  } finally {
    await must("umount", ["--lazy", small]);
  }
}

toolTest(
  ["mount", "umount"],
  "a Primary whose file system is full serves from its peer",
  () =>
    withRig((rig) =>
      withSmall(rig, async (small) => {
        const diskA = `${small}/a.img`;
        formatReplica(diskA, SIZE);
        const pair = await Pair.start(rig, { diskA, timeout: 5000 });
        allowDetach(pair);
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        try {
          const data = await writePieces(client, 0, 120);
          await client.flush();
          await pair.a.until("a serves from its peer", () => pair.a.report.throughPeer);
          assert.deepEqual(await client.read(0, data.length), data);
        } finally {
          await client.close();
        }
      })
    ),
);

toolTest(
  ["mount", "umount"],
  "writes to a sole replica on a full file system wait until space is available",
  () =>
    withRig((rig) =>
      withSmall(rig, async (small) => {
        const diskA = `${small}/a.img`;
        formatReplica(diskA, SIZE);
        const pair = await soleOf(rig, { diskA });
        const client = await NbdConnection.open(pair.a.socket, "data");
        try {
          let done = false;
          const writing = writePieces(client, 0, 120).finally(() => done = true);
          const rules = () => pair.a.notes.map(({ rule }) => rule);
          await pair.a.until("the disk is full", () => rules().includes("disk-full"));
          assert.equal(done, false);
          await must("mount", ["-o", "remount,size=128m", small]);
          const data = await writing;
          assert.deepEqual(await client.read(0, data.length), data);
          await pair.a.until("the free space is logged", () => rules().includes("disk-room"));
          assert.equal(pair.a.report.disk, "UpToDate");
        } finally {
          await client.close();
        }
      })
    ),
);

toolTest(
  ["mount", "umount"],
  "writes to a full disk fail with ENOSPC after freeze_limit, while reads continue",
  () =>
    withRig((rig) =>
      withSmall(rig, async (small) => {
        const diskA = `${small}/a.img`;
        formatReplica(diskA, SIZE);
        const pair = await soleOf(rig, { diskA, freezeLimit: 2000 });
        const client = await NbdConnection.open(pair.a.socket, "data");
        const reader = await NbdConnection.open(pair.a.socket, "data");
        try {
          const kept = await writePieces(client, 0, 16);
          // These writes occupy all the memory that clients may borrow, yet reads must still get
          // buffers.
          const writes = [0, 1].map((n) => client.write((8 + 24 * n) * MIB, randomBytes(24 * MIB)));
          const waiting = outcomes(writes);
          let settled = false;
          void waiting.then(() => settled = true);
          while (!settled) assert.deepEqual(await reader.read(0, PIECE), kept.subarray(0, PIECE));
          assert.deepEqual(await waiting, [NBD_ERROR.ENOSPC, NBD_ERROR.ENOSPC]);
          assert.deepEqual(await outcomes([client.write(60 * MIB, kept)]), [NBD_ERROR.ENOSPC]);
          assert.deepEqual(await reader.read(0, kept.length), kept);
          await must("mount", ["-o", "remount,size=128m", small]);
          await pair.a.until("room", () => pair.a.notes.some(({ rule }) => rule === "disk-room"));
          await client.write(10 * MIB, kept);
          assert.deepEqual(await reader.read(10 * MIB, kept.length), kept);
        } finally {
          await client.close();
          await reader.close();
        }
      })
    ),
);
