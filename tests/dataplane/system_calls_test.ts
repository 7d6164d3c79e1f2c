/** Limits the system calls of a request, so that the data path cannot become slower unnoticed. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { IoUring } from "../../src/os/io/io_uring.ts";
import { testUnless } from "../needs.ts";
import { whyNoCachedReads } from "../os/cached_file.ts";
import { randomBytes, type Replica, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

const OBSTACLE = IoUring.probe().usable ? whyNoCachedReads() : "needs io_uring";
const OPTIONS = {
  engine: "io_uring",
  moduleUrl: new URL("./counting_worker.ts", import.meta.url).href,
} as const;
const DATA = randomBytes(128 * 1024);
const REQUESTS = 480;
/** Polling depends on the timing, and the others do not enter the kernel. */
const IGNORED = ["sched_yield", "clock_gettime", "__errno_location"];

/** Closes the replica, and returns how often it has called each function. */
async function callsOf(replica: Replica): Promise<Record<string, number>> {
  await replica.worker.close();
  return JSON.parse(Deno.readTextFileSync(`${replica.disk}.calls`));
}

/**
 * Closes the replica, and asserts the most calls of each function for one request. The rounding
 * hides those of the start and the stop. `syscall` stands for io_uring_enter(2).
 */
async function expectCalls(replica: Replica, limits: Record<string, number>): Promise<void> {
  const counts = await callsOf(replica);
  const excessive = Object.keys(counts).filter((name) =>
    !IGNORED.includes(name) && Math.round(counts[name]! / REQUESTS) > (limits[name] ?? 0)
  );
  assert.deepEqual(excessive, [], JSON.stringify(counts));
  assert.ok(counts.send! >= REQUESTS, "the replies were not counted");
}

testUnless(
  OBSTACLE,
  "a long read of a single replica is sent without a copy",
  () =>
    withRig(async (rig) => {
      const replica = rig.start(OPTIONS);
      await replica.until("the first report", () => replica.reports.length > 0);
      const { generation, replicaId } = replica.report;
      await rig.promote(replica, { generation, upToDate: [replicaId] });
      const client = await NbdConnection.open(replica.socket, "data");
      await client.write(0, DATA);
      await client.flush();
      // More replies might not fit the socket, whose size depends on net.core.wmem_max.
      for (let count = 0; count < REQUESTS; count += 2) {
        const reads = Array.from({ length: 2 }, () => client.read(0, DATA.length));
        for (const data of await Promise.all(reads)) assert.deepEqual(data, DATA);
      }
      await client.close();
      await expectCalls(replica, {
        cachestat: 1,
        preadv2: 1,
        send: 1,
        sendfile: 1,
        sync_file_range: 1,
        fcntl: 2,
        syscall: 3,
      });
    }),
);

for (const encrypt of [true, false]) {
  const link = encrypt ? "encrypted" : "plain";
  testUnless(
    OBSTACLE,
    `a long write is received, written and replicated in one piece (${link})`,
    () =>
      withRig(async (rig) => {
        const pair = await Pair.start(rig, { ...OPTIONS, timeout: 30_000, encrypt });
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        for (let count = 0; count < REQUESTS; count++) await client.write(0, DATA);
        await client.close();
        // Ciphertext is sent from a ring with send(2), or with sendmsg(2) if it wraps around.
        const send = encrypt ? 2 : 1;
        await expectCalls(pair.a, { recvmsg: 1, pwrite64: 1, sendmsg: 1, send, syscall: 7 });
        await expectCalls(pair.b, { recvmsg: 1, pwrite64: 1, send: 1, syscall: 5 });
      }),
  );

  testUnless(
    OBSTACLE,
    `a write with FUA and a flush take one sync on each node, and one message in each direction (${link})`,
    () =>
      withRig(async (rig) => {
        const pair = await Pair.start(rig, { ...OPTIONS, timeout: 30_000, encrypt });
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        for (let count = 0; count < REQUESTS; count++) {
          await client.write(0, DATA.subarray(0, 4096), { fua: true });
          await client.flush();
        }
        await client.close();
        // Each sync is followed by one sync_file_range(2). A slow disk adds any number of waits.
        const each = { sync_file_range: 1, syscall: Infinity };
        await expectCalls(pair.a, {
          ...each,
          ...(encrypt ? { send: 3 } : { sendmsg: 1, send: 2 }),
        });
        await expectCalls(pair.b, { ...each, send: 1 });
      }),
  );
}
