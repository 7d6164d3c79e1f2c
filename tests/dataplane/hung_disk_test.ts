/** Tests a Primary whose disk hangs while its peer is in sync. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import type { EngineName } from "../../src/os/io/engine.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { longIf } from "../long.ts";
import { allowDetach, FailingDisk, PIECE, readDisk, writePieces } from "./failing_disk.ts";
import { ENGINES, MIB, randomBytes, toolTest, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

/** A Primary that has dropped a slow peer rightly waits for its own hung disk. */
const PATIENT = { timeout: 60_000 };

const TOOLS = ["nbdkit", "nbdfuse", "fusermount3", "losetup"];

/** Registers a test for each engine. CI runs it only with `inCi`. */
function testBoth(name: string, inCi: EngineName, test: (engine: EngineName) => Promise<void>) {
  for (const engine of ENGINES) {
    const register = (title: string) => toolTest(TOOLS, title, () => test(engine));
    longIf(engine !== inCi, register)(`${engine}: ${name}`);
  }
}

/** Waits for the report of the hung disk, which can arrive after the replies to clients. */
function untilItHangs({ a }: Pair): Promise<void> {
  return a.until("the hung disk is reported", () => /not responding/.test(a.report.failure ?? ""));
}

testBoth(
  "a Primary whose disk hangs under load serves from its peer without errors or lost writes",
  "io_uring",
  (engine) =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        const diskTimeout = 3000;
        const pair = await Pair.start(rig, {
          ...PATIENT,
          engine,
          diskA: disk.path,
          io: "direct",
          diskTimeout,
        });
        allowDetach(pair);
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        try {
          const before = await writePieces(client, 0, 20);
          disk.hangs = true;
          const reading = client.read(0, before.length);
          const after = await writePieces(client, 20, 60);
          await client.flush();
          assert.deepEqual(await reading, before);
          await untilItHangs(pair);
          assert.deepEqual(pair.upToDate, [pair.b.report.replicaId]);
          disk.hangs = false;
          const again = await writePieces(client, 5, 40);
          const expected = new Uint8Array(80 * PIECE);
          expected.set(before);
          expected.set(after, 20 * PIECE);
          expected.set(again, 5 * PIECE);
          assert.deepEqual(await client.read(0, expected.length), expected);
          assert.deepEqual(readDisk(pair.b.disk, 0, expected.length), expected);
        } finally {
          await client.close();
        }
      }, true)
    ),
);

testBoth(
  "a hung disk with a full page cache does not block the data plane",
  "io_uring",
  (engine) =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        const pair = await Pair.start(rig, {
          ...PATIENT,
          engine,
          diskA: disk.path,
          diskTimeout: 5000,
        });
        allowDetach(pair);
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        disk.cache = 40 * MIB;
        let woken = false;
        let waker: ReturnType<typeof setTimeout> | undefined;
        try {
          // Put all extents into the activity log, so that later writes need no metadata I/O.
          await writePieces(client, 0, 200);
          await client.flush();
          disk.hangs = true;
          waker = setTimeout(() => {
            woken = true;
            disk.hangs = false;
          }, PATIENT.timeout);
          const durable = client.write(0, randomBytes(4096), { fua: true });
          await sleep(2000);
          await writePieces(client, 4, 200);
          await durable;
          assert.equal(woken, false, `the writes waited for the hung disk\n${pair.a.describe()}`);
          await untilItHangs(pair);
        } finally {
          clearTimeout(waker);
          disk.hangs = false;
          await client.close();
        }
      }, true)
    ),
);

testBoth(
  "a hung disk is detected although the page cache keeps serving clients",
  "epoll",
  (engine) =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        const pair = await Pair.start(rig, {
          ...PATIENT,
          engine,
          diskA: disk.path,
          diskTimeout: 3000,
        });
        allowDetach(pair);
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        let [flushed, woken] = [false, false];
        let waker: ReturnType<typeof setTimeout> | undefined;
        try {
          await writePieces(client, 0, 4);
          await client.flush();
          disk.hangs = true;
          waker = setTimeout(() => {
            woken = true;
            disk.hangs = false;
          }, PATIENT.timeout);
          await writePieces(client, 0, 1);
          const flushing = client.flush().then(() => flushed = true);
          while (!flushed && !woken) {
            // A sync of another program would lock a page that the hung flush is writing.
            await client.write(2 * PIECE, randomBytes(4096));
            await client.read(0, PIECE);
            await sleep(50);
          }
          await flushing;
          assert.equal(woken, false, "the flush waited for the disk");
          await untilItHangs(pair);
        } finally {
          clearTimeout(waker);
          disk.hangs = false;
          await client.close();
        }
      }, true)
    ),
);

testBoth(
  "a hung disk cannot be reopened until the kernel has completed its outstanding I/O",
  "io_uring",
  (engine) =>
    withRig((rig) =>
      FailingDisk.with(rig, "pread", async (disk) => {
        const pair = await Pair.start(rig, {
          ...PATIENT,
          engine,
          diskA: disk.path,
          diskTimeout: 2000,
        });
        allowDetach(pair);
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        disk.hangs = true;
        await client.write(0, randomBytes(MIB));
        await client.flush();
        await client.close();
        await pair.a.worker.close();
        const opened = async () => {
          pair.startA(true);
          const { a } = pair;
          await a.until(
            "the disk is opened or refused",
            () => a.fatal !== null || a.ready !== null,
          );
          return a.fatal;
        };
        assert.match(await opened() ?? "it is open", /is in use/);
        disk.hangs = false;
        while (await opened() !== null);
        await pair.a.until("the first report", () => pair.a.reports.length > 0);
        assert.equal(pair.a.report.unclean, true);
      }, true)
    ),
);
