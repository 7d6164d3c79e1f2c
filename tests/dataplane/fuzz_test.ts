/** Sends slightly corrupted NBD streams to a real export. */
import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import { fuzzStreams } from "../nbd/fuzzer.ts";
import { SEED } from "../seed.ts";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { ENGINES, MIB, randomBytes, Replica, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";
import { sized } from "../size.ts";

/** The duration of one fuzzing run, in milliseconds. */
const DURATION_MS = sized(3000, 6000);
const CLIENTS = 12;

/**
 * Sends one stream and discards the replies. A `hasty` client disconnects without waiting for them.
 */
async function sendStream(replica: Replica, stream: Uint8Array, hasty: boolean): Promise<void> {
  const conn = await Deno.connect({ transport: "unix", path: replica.socket });
  const listening = (async () => {
    const sink = new Uint8Array(65_536);
    while (await conn.read(sink) !== null);
  })().catch(() => {});
  try {
    for (let at = 0; at < stream.length;) at += await conn.write(stream.subarray(at));
    if (!hasty) {
      await conn.closeWrite();
      await listening;
    }
  } catch (error) {
    const gone = error instanceof Deno.errors.BrokenPipe ||
      error instanceof Deno.errors.ConnectionReset || error instanceof Deno.errors.NotConnected;
    if (!gone) throw error;
  } finally {
    conn.close();
    await listening;
  }
}

/** Counts the open sockets. An epoll engine gets descriptors of other kinds with each new thread. */
function sockets(): number {
  const targets = Array.from(Deno.readDirSync("/proc/self/fd"), ({ name }) => {
    try {
      return Deno.readLinkSync(`/proc/self/fd/${name}`);
    } catch {
      return "closed";
    }
  });
  return new Set(targets.filter((target) => target.startsWith("socket:"))).size;
}

/**
 * Sends fuzzed streams from many concurrent clients. With `away`, the socket may be missing at
 * times.
 */
async function fuzz(replica: Replica, away = false): Promise<void> {
  const streams = fuzzStreams(SEED);
  const began = performance.now();
  let conversations = 0;
  // On a busy machine, continue until enough streams have been sent.
  const goesOn = () => {
    const passed = performance.now() - began;
    return passed < DURATION_MS || conversations <= 50 && passed < 10 * DURATION_MS;
  };
  const talk = async () => {
    while (goesOn() && replica.fatal === null) {
      try {
        await sendStream(replica, streams.next().value!, conversations % 3 === 0);
        conversations++;
      } catch (error) {
        // The socket disappears after a demotion, but also if the data plane crashes.
        const nobody = error instanceof Deno.errors.NotFound ||
          error instanceof Deno.errors.ConnectionRefused ||
          error instanceof Deno.errors.ConnectionReset;
        if (!nobody) throw error;
        if (!away) await replica.until("the reason", () => replica.fatal !== null, 5000);
        await sleep(5);
      }
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, talk));
  assert.equal(replica.fatal, null, replica.describe());
  assert.ok(conversations > 50, `${conversations} conversations`);
}

/** A busy disk can take longer than the test's short freeze limit, which rightly fails a request. */
async function despiteLimit<T>(request: () => Promise<T>): Promise<T> {
  for (let attempt = 1;; attempt++) {
    try {
      return await request();
    } catch (error) {
      if (attempt === 10 || !/EIO/.test(String(error))) throw error;
    }
  }
}

for (const engine of ENGINES) {
  Deno.test(`${engine}: corrupted streams do not crash the server or leak buffers or sockets`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine, size: 80 * MIB });
      const before = sockets();
      await fuzz(replica);
      // Check that all buffers are available again and that all sockets were closed.
      const client = await NbdConnection.open(replica.socket, "data");
      const data = randomBytes(32 * MIB);
      await Promise.all([client.write(0, data), client.write(40 * MIB, data)]);
      assert.deepEqual(await client.read(40 * MIB, data.length), data);
      await client.disconnect();
      await replica.until(
        "all clients have disconnected",
        () => replica.worker.stats().clients === 0,
      );
      for (let tries = 0; sockets() > before; tries++) {
        assert.ok(tries < 100, `${sockets()} sockets, ${before} before`);
        await sleep(50);
      }
    }));

  Deno.test(`${engine}: corrupted streams during freezes and role changes leave the replicas identical`, () =>
    withRig(async (rig) => {
      const pair = await Pair.start(rig, { engine, freezeLimit: 150 });
      const { a } = pair;
      await pair.promote(a);
      await pair.connected();
      let over = false;
      const fuzzing = fuzz(a, true).finally(() => over = true);
      for (let round = 0; !over; round++) {
        // The server checks freeze_limit once a second, so only the longer freeze is sure to
        // trigger it.
        a.worker.lease(pair.epoch, 0);
        await sleep(round % 2 === 0 ? 1300 : 100);
        a.worker.lease(pair.epoch, Infinity);
        await sleep(100);
        if (over) break;
        await pair.demote(a, round % 3 === 0);
        await pair.promote(a);
      }
      await fuzzing;
      const client = await NbdConnection.open(a.socket, "data");
      const data = randomBytes(MIB);
      await despiteLimit(() => client.write(0, data));
      assert.deepEqual(await despiteLimit(() => client.read(0, MIB)), data);
      await client.disconnect();
      await pair.demote(a, false);
      pair.assertSame();
    }));
}
