/** Tests that clients of a frozen volume wait, but no longer than `freeze_limit`. */
import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import { bytes } from "../nbd/fixtures.ts";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { HeaderStyle, NBD_CMD, NBD_ERROR } from "../../src/nbd/mod.ts";
import { libc } from "../../src/os/libc.ts";
import { socketPair } from "../../src/os/net/sockets.ts";
import { ENGINES, MIB, randomBytes, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";
import { RawClient, request } from "./raw_client.ts";

const FREEZE_LIMIT = 3000;
const POLLIN = 1;

/** Tracks the state of a request: "waiting", "done" or its NBD error code. */
function watch(promise: Promise<unknown>): { readonly state: string | number } {
  const watched: { state: string | number } = { state: "waiting" };
  promise.then(
    () => watched.state = "done",
    (error: { error?: number }) => watched.state = error.error ?? String(error),
  );
  return watched;
}

for (const engine of ENGINES) {
  Deno.test(`${engine}: requests wait while the volume is frozen, and complete when it resumes`, () =>
    withRig(async (rig) => {
      const pair = await Pair.start(rig, { engine, freezeLimit: 60_000 });
      await pair.promote(pair.a);
      await pair.connected();
      const client = await NbdConnection.open(pair.a.socket, "data");
      try {
        const before = randomBytes(MIB);
        await client.write(0, before);
        pair.a.worker.lease(pair.epoch, 0);
        await pair.a.until("frozen", () => pair.a.report.frozen);
        const data = randomBytes(MIB);
        const settled: Promise<unknown>[] = [
          client.write(0, data),
          client.read(4 * MIB, 4096),
          client.flush(),
          client.trim(8 * MIB, MIB),
        ];
        const waiting = settled.map(watch);
        await sleep(500);
        assert.deepEqual(waiting.map(({ state }) => state), Array(4).fill("waiting"));
        pair.a.worker.lease(pair.epoch, Infinity);
        await pair.a.until("thawed", () => !pair.a.report.frozen);
        assert.deepEqual(await client.read(0, MIB), data);
        await Promise.all(settled);
        assert.deepEqual(waiting.map(({ state }) => state), Array(4).fill("done"));
      } finally {
        await client.close();
      }
    }));
}

Deno.test("clients get EIO from freeze_limit until the volume resumes, and no data is lost", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig, { freezeLimit: FREEZE_LIMIT });
    await pair.promote(pair.a);
    await pair.connected();
    const [client, other] = await Promise.all([
      NbdConnection.open(pair.a.socket, "data"),
      NbdConnection.open(pair.a.socket, "data"),
    ]);
    try {
      const kept = randomBytes(256 * 1024);
      await client.write(16 * MIB, kept);
      pair.a.worker.lease(pair.epoch, 0);
      await pair.a.until("frozen", () => pair.a.report.frozen);
      const began = performance.now();
      const waiting = [
        watch(client.write(0, randomBytes(MIB))),
        watch(client.read(16 * MIB, 4096)),
        watch(other.flush()),
        watch(other.cache(0, 3 * MIB)),
        watch(other.writeZeroes(MIB, MIB)),
      ];
      while (waiting.some(({ state }) => state === "waiting")) {
        assert.ok(
          performance.now() - began < FREEZE_LIMIT + 5000,
          "requests waited far beyond freeze_limit",
        );
        await sleep(20);
      }
      const took = performance.now() - began;
      assert.ok(took > FREEZE_LIMIT - 500, `errors came after ${took} ms`);
      assert.deepEqual(waiting.map(({ state }) => state), Array(5).fill(NBD_ERROR.EIO));
      // New requests now fail immediately, even if there are more of them than request slots.
      const late = Array.from(
        { length: 300 },
        (_, n) => watch(n % 2 === 0 ? client.read(n * 4096, 4096) : client.write(n * 4096, kept)),
      );
      const newcomer = await NbdConnection.open(pair.a.socket, "data");
      const refused = watch(newcomer.read(0, 512));
      const all = [...late, refused];
      for (let tries = 0; all.some(({ state }) => state === "waiting"); tries++) {
        assert.ok(tries < 200, "late requests are not answered");
        await sleep(20);
      }
      assert.ok(all.every(({ state }) => state === NBD_ERROR.EIO));
      await newcomer.close();
      await pair.a.until(
        "a log event",
        () => pair.a.notes.some(({ rule }) => rule === "export-freeze-limit"),
      );

      pair.a.worker.lease(pair.epoch, Infinity);
      await pair.a.until("thawed", () => !pair.a.report.frozen);
      for (const each of [client, other]) {
        assert.deepEqual(await each.read(16 * MIB, kept.length), kept);
        const data = randomBytes(100_000);
        await each.write(4 * MIB, data);
        assert.deepEqual(await each.read(4 * MIB, data.length), data);
      }
    } finally {
      await client.close();
      await other.close();
    }
    await pair.demote(pair.a, false);
    pair.assertSame();
  }));

Deno.test("a client that timed out waiting for a buffer does not block other clients", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig, { freezeLimit: 1000, size: 128 * MIB });
    await pair.promote(pair.a);
    await pair.connected();
    const greedy = await NbdConnection.open(pair.a.socket, "data");
    const other = await NbdConnection.open(pair.a.socket, "data");
    try {
      pair.a.worker.lease(pair.epoch, 0);
      await pair.a.until("frozen", () => pair.a.report.frozen);
      // Two writes use up the clients' memory, so the third waits for a buffer.
      const data = randomBytes(32 * MIB);
      const refused = await Promise.allSettled(
        [0, 1, 2].map((n) => greedy.write(n * 32 * MIB, data)),
      );
      assert.deepEqual(refused.map(({ status }) => status), Array(3).fill("rejected"));
      pair.a.worker.lease(pair.epoch, Infinity);
      await pair.a.until("thawed", () => !pair.a.report.frozen);
      let timer: ReturnType<typeof setTimeout> | undefined;
      const late = new Promise<never>((_, reject) => {
        timer = setTimeout(
          () => reject(new Error("the write waits behind an idle client")),
          20_000,
        );
      });
      await Promise.race([other.write(0, data.subarray(0, MIB)), late]);
      clearTimeout(timer);
      assert.deepEqual(await other.read(0, MIB), data.subarray(0, MIB));
    } finally {
      await greedy.close();
      await other.close();
    }
  }));

Deno.test("a request that waits for a buffer after a freeze gets the full timeout", () =>
  withRig(async (rig) => {
    // The limit must be long enough for a busy machine to replicate 64 MiB.
    const pair = await Pair.start(rig, { freezeLimit: 5000, size: 128 * MIB });
    await pair.promote(pair.a);
    await pair.connected();
    const client = await NbdConnection.open(pair.a.socket, "data");
    try {
      pair.a.worker.lease(pair.epoch, 0);
      await pair.a.until("frozen", () => pair.a.report.frozen);
      // Two writes use up the clients' memory, so the third waits for a buffer.
      const data = randomBytes(32 * MIB);
      await Promise.allSettled([0, 1, 2].map((n) => client.write(n * 32 * MIB, data)));
      await sleep(500);
      pair.a.worker.lease(pair.epoch, Infinity);
      await pair.a.until("thawed", () => !pair.a.report.frozen);
      // This write must wait, because the volume is still executing the two that timed out.
      await client.write(96 * MIB, data);
    } finally {
      await client.close();
    }
  }));

Deno.test("queued writes of a closed connection do not overwrite those of a new connection", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig);
    await pair.promote(pair.a);
    await pair.connected();
    pair.a.worker.lease(pair.epoch, 0);
    await pair.a.until("frozen", () => pair.a.report.frozen);
    // Send more writes than there are request slots, so that some stay queued until the volume
    // resumes.
    const before = await RawClient.established(pair.a);
    const write = bytes(request(NBD_CMD.WRITE, 0, 512), new Uint8Array(512).fill(1));
    for (let n = 0; n < 200; n++) await before.write(write);
    before.close();
    const client = await NbdConnection.open(pair.a.socket, "data");
    try {
      const written = client.write(0, new Uint8Array(512).fill(2));
      pair.a.worker.lease(pair.epoch, Infinity);
      await written;
      await pair.a.until(
        "the first client has disconnected",
        () => pair.a.worker.stats().clients === 1,
      );
      assert.deepEqual(await client.read(0, 512), new Uint8Array(512).fill(2));
    } finally {
      await client.close();
    }
  }));

Deno.test("a client that sends DISC during a freeze gets its replies before the connection closes", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig, { freezeLimit: 1000 });
    await pair.promote(pair.a);
    await pair.connected();
    pair.a.worker.lease(pair.epoch, 0);
    await pair.a.until("frozen", () => pair.a.report.frozen);
    const client = await RawClient.established(pair.a);
    try {
      await client.write(request(NBD_CMD.READ, 0, 4096, 5));
      await client.write(request(NBD_CMD.DISC, 0, 0));
      const reply = new DataView((await client.read(16)).buffer);
      assert.deepEqual([reply.getUint32(4), reply.getUint32(12)], [NBD_ERROR.EIO, 5]);
      await client.ended();
    } finally {
      client.close();
    }
  }));

Deno.test("the kernel device waits beyond freeze_limit, and is served when the volume resumes", () =>
  withRig(async (rig) => {
    // Breaks when a long freeze aborts the journal of the mounted file system.
    const pair = await Pair.start(rig, { freezeLimit: 300 });
    await pair.promote(pair.a);
    await pair.connected();
    const [kernel, fd] = socketPair();
    const handshake = { style: HeaderStyle.Simple, contexts: [], reply: "", rest: "" };
    pair.a.worker.adopt({ volume: "data", fd, ...handshake, patient: true });
    const other = await NbdConnection.open(pair.a.socket, "data");
    try {
      pair.a.worker.lease(pair.epoch, 0);
      await pair.a.until("frozen", () => pair.a.report.frozen);
      // The first write is sent before freeze_limit expires, and the second afterwards.
      for (const offset of [0, 4096]) {
        const write = new Uint8Array([...request(NBD_CMD.WRITE, offset, 512), ...randomBytes(512)]);
        assert.equal(libc.write(kernel, write, write.length), write.length);
        await assert.rejects(other.read(0, 512), { error: NBD_ERROR.EIO });
      }
      pair.a.worker.lease(pair.epoch, Infinity);
      for (const _ of [1, 2]) {
        const reply = new DataView(new ArrayBuffer(16));
        assert.equal(libc.poll(Int32Array.of(kernel, POLLIN), 1, 30_000), 1, "no answer");
        assert.equal(libc.read(kernel, reply, 16), 16);
        assert.equal(reply.getUint32(4), NBD_ERROR.OK);
      }
    } finally {
      libc.close(kernel);
      await other.close();
    }
  }));
