import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import { bytes } from "../nbd/fixtures.ts";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { NBD_CMD } from "../../src/nbd/mod.ts";
import { ENGINES, MIB, randomBytes, Replica, withRig } from "./fixtures.ts";
import { RawClient, request } from "./raw_client.ts";

/** Checks that a well-behaved client can still write and read. */
async function assertServes(replica: Replica, length = 100_000): Promise<void> {
  const client = await NbdConnection.open(replica.socket, "data");
  try {
    const data = randomBytes(length);
    await client.write(0, data);
    assert.deepEqual(await client.read(0, length), data);
  } finally {
    await client.close();
  }
  assert.equal(replica.fatal, null);
}

for (const engine of ENGINES) {
  Deno.test(`${engine}: garbage in the handshake closes only that connection`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine });
      const pieces = [
        new TextEncoder().encode("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
        randomBytes(100_000),
        new Uint8Array(5000),
        new Uint8Array(64).fill(255),
      ];
      for (const piece of pieces) {
        const client = await RawClient.connect(replica);
        await client.write(piece).catch(() => {});
        await client.ended();
        client.close();
      }
      const silent = await RawClient.connect(replica);
      silent.close();
      await assertServes(replica);
    }));

  Deno.test(`${engine}: garbage or an oversized WRITE closes the connection, and other invalid requests get errors`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine });
      const endings = [
        randomBytes(50_000),
        request(NBD_CMD.WRITE, 0, 0xffff_ffff),
        request(NBD_CMD.WRITE, 0, 32 * MIB + 1),
      ];
      for (const bytes of endings) {
        const client = await RawClient.established(replica);
        await client.write(bytes).catch(() => {});
        await client.ended();
        client.close();
      }
      // These requests are invalid but correctly framed, so they get an error and the connection
      // stays open.
      const client = await RawClient.established(replica);
      const wrong = [
        request(NBD_CMD.READ, 0, 0xffff_ffff),
        request(NBD_CMD.READ, replica.size, 1),
        request(NBD_CMD.TRIM, replica.size - 1, 2),
        request(4711, 0, 1),
      ];
      for (const bytes of wrong) {
        await client.write(bytes);
        const reply = new DataView((await client.read(16)).buffer);
        assert.equal(reply.getUint32(0), 0x67446698);
        assert.notEqual(reply.getUint32(4), 0);
      }
      await client.write(request(NBD_CMD.READ, 0, 10));
      assert.equal((await client.read(26)).length, 26);
      client.close();
      await assertServes(replica);
    }));

  Deno.test(`${engine}: garbage behind more requests than there are slots closes only that connection`, () =>
    withRig(async (rig) => {
      // The error reply before the garbage is still queued when the connection is closed.
      const replica = await rig.serve({ engine });
      const reads = Array.from({ length: 200 }, (_, n) => request(NBD_CMD.READ, n, 1, n));
      for (let n = 0; n < 10; n++) {
        const client = await RawClient.established(replica);
        await client.write(bytes(...reads, request(4711, 0, 1), new Uint8Array(28)));
        await client.ended();
        client.close();
      }
      await assertServes(replica);
    }));

  Deno.test(`${engine}: clients that disconnect during a WRITE leak no buffers`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine, size: 80 * MIB });
      await assertServes(replica, 5 * MIB);
      // If these buffers leaked, they would exhaust the pool.
      for (let i = 0; i < 40; i++) {
        const client = await RawClient.established(replica);
        await client.write(request(NBD_CMD.WRITE, 40 * MIB, 4 * MIB));
        await client.write(randomBytes(i % 2 === 0 ? 100 : 300_000));
        client.close();
      }
      const client = await NbdConnection.open(replica.socket, "data");
      try {
        const data = randomBytes(32 * MIB);
        await Promise.all([client.write(0, data), client.write(40 * MIB, data)]);
        assert.deepEqual(await client.read(40 * MIB, data.length), data);
      } finally {
        await client.close();
      }
    }));

  Deno.test(`${engine}: clients that disconnect before their replies leak no buffers`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine });
      for (let i = 0; i < 20; i++) {
        const client = await RawClient.established(replica);
        for (let n = 0; n < 8; n++) await client.write(request(NBD_CMD.READ, n * MIB, MIB, n));
        client.close();
      }
      await assertServes(replica, 32 * MIB);
    }));

  Deno.test(`${engine}: a client that does not read is throttled, and later gets all its replies`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine });
      const greedy = await RawClient.established(replica);
      const count = 3000;
      const asked = (async () => {
        for (let n = 0; n < count; n++) {
          await greedy.write(request(NBD_CMD.READ, (n % 64) * 4096, 64 * 1024, n));
        }
      })();
      // Another client is served in the meantime.
      await assertServes(replica);
      const cookies = new Set<number>();
      for (let n = 0; n < count; n++) {
        const reply = new DataView((await greedy.read(16 + 64 * 1024)).buffer);
        assert.equal(reply.getUint32(0), 0x67446698);
        assert.equal(reply.getUint32(4), 0);
        cookies.add(reply.getUint32(12));
      }
      await asked;
      assert.equal(cookies.size, count);
      greedy.close();
    }));

  Deno.test(`${engine}: clients beyond the connection limit are refused until others disconnect`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine });
      const crowd: RawClient[] = [];
      for (let i = 0; i < 64; i++) {
        const client = await RawClient.connect(replica);
        await client.read(18);
        crowd.push(client);
      }
      const late = await RawClient.connect(replica);
      await late.ended();
      late.close();
      await replica.until(
        "a log event",
        () => replica.notes.some((note) => note.level === "warning"),
      );
      for (const client of crowd) client.close();
      for (let tries = 0;; tries++) {
        const failure = await assertServes(replica).then(() => null, (error: unknown) => error);
        if (failure === null) break;
        if (tries === 20) throw failure;
        await sleep(50);
      }
    }));
}

Deno.test("clients that read large replies slowly do not delay others, and get all their data", () =>
  withRig(async (rig) => {
    const replica = await rig.serve({ size: 160 * MIB, io: "direct" });
    const slow = await Promise.all(Array.from({ length: 6 }, () => RawClient.established(replica)));
    const chunked = await RawClient.chunked(replica);
    const other = await NbdConnection.open(replica.socket, "data");
    try {
      const reads = Array.from({ length: 120 }, (_, n) => request(NBD_CMD.READ, n * MIB, MIB, n));
      for (const each of slow) await each.write(bytes(...reads));
      await chunked.write(request(NBD_CMD.READ, 0, 32 * MIB));
      const data = randomBytes(32 * MIB);
      for (const length of [MIB, 32 * MIB]) {
        await other.write(0, data.subarray(0, length));
        assert.deepEqual(await other.read(0, length), data.subarray(0, length));
      }
      assert.deepEqual(replica.notes.filter(({ rule }) => rule === "export-client"), []);
      for (const each of slow) await each.read(reads.length * (16 + MIB));
      // The reply to this READ comes in 32 chunks, each with a header of 28 bytes.
      await chunked.read(32 * (28 + MIB));
    } finally {
      await other.close();
      for (const each of [...slow, chunked]) each.close();
    }
  }));

Deno.test("a client that holds all read buffers without reading is disconnected when others wait", () =>
  withRig(async (rig) => {
    const replica = await rig.serve({ size: 80 * MIB });
    // This READ takes the whole shared budget for reads.
    const greedy = await RawClient.established(replica);
    await greedy.write(request(NBD_CMD.READ, 0, 32 * MIB));
    const patient = await RawClient.established(replica);
    const late = setTimeout(() => patient.close(), 45_000);
    try {
      // This READ exceeds the client's private memory, so it needs the shared budget.
      await patient.write(request(NBD_CMD.READ, 40 * MIB, 2 * MIB));
      await patient.read(16 + 2 * MIB);
      await replica.until(
        "a log event",
        () => replica.notes.some(({ text }) => text.includes("does not read its replies")),
      );
    } finally {
      clearTimeout(late);
      for (const each of [patient, greedy]) each.close();
    }
  }));

Deno.test("long WRITEs that arrive slowly do not delay others, and are written completely", () =>
  withRig(async (rig) => {
    const replica = await rig.serve({ size: 160 * MIB });
    const data = new Uint8Array(32 * MIB).map((_, i) => i * 2654435761 >>> 24);
    // Together, these writes exceed the shared budget. One of them is not aligned to a block.
    const offsets = [0, 32 * MIB + 512, 65 * MIB, 97 * MIB];
    const slow: RawClient[] = [];
    for (const offset of offsets) {
      const client = await RawClient.established(replica);
      slow.push(client);
      await client.write(request(NBD_CMD.WRITE, offset, data.length));
      await client.write(data.subarray(0, 3 * MIB));
    }
    const other = await NbdConnection.open(replica.socket, "data");
    try {
      const own = data.subarray(5, 5 + 2 * MIB);
      await other.write(140 * MIB, own);
      assert.deepEqual(await other.read(140 * MIB, own.length), own);
      for (const client of slow) {
        await client.write(data.subarray(3 * MIB));
        assert.equal(new DataView((await client.read(16)).buffer).getUint32(4), 0);
      }
      for (const offset of offsets) {
        assert.deepEqual(await other.read(offset, data.length), data);
      }
      assert.deepEqual(replica.notes.filter(({ rule }) => rule === "export-client"), []);
    } finally {
      await other.close();
      for (const each of slow) each.close();
    }
  }));

Deno.test("a client that does not finish its handshake is disconnected", () =>
  withRig(async (rig) => {
    const replica = await rig.serve();
    const dawdler = await RawClient.connect(replica);
    await dawdler.write(bytes("00000003 49484156"));
    await dawdler.ended();
    dawdler.close();
    await replica.until(
      "a log event",
      () => replica.notes.some(({ text }) => text.includes("the handshake took more than")),
    );
  }));
