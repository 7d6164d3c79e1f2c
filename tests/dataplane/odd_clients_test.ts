/** Tests valid but unusual behaviour of NBD clients, and the server's refusals. */
import assert from "node:assert/strict";
import { bytes, hex, infoData, option, reply } from "../nbd/fixtures.ts";
import { NbdConnection, NbdRequestError } from "../../src/nbd_client/nbd_connection.ts";
import { BASE_ALLOCATION, NBD_CMD, NBD_ERROR } from "../../src/nbd/mod.ts";
import { MIB, randomBytes, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";
import { RawClient, request } from "./raw_client.ts";

const GIB = 1024 * MIB;

Deno.test("after a demotion, a client in its handshake gets ERR_SHUTDOWN, and an idle one is disconnected", () =>
  withRig(async (rig) => {
    const replica = await rig.serve();
    const asking = await RawClient.greeted(replica);
    const silent = await RawClient.greeted(replica);
    try {
      // A reply to an option proves that the server has accepted the connection.
      for (const client of [asking, silent]) {
        await client.write(option(8));
        assert.equal(hex(await client.read(20)), hex(reply(8, 1)));
      }
      replica.worker.sendCommand({ type: "demote", forced: false });
      await replica.until("demoted", () => replica.asks.some(({ type }) => type === "demoted"));
      await asking.write(option(7, infoData("data")));
      const refusal = await asking.read(20);
      assert.equal(hex(refusal.subarray(8, 16)), "0000000780000007");
      await asking.read(refusal[19]!);
      await asking.write(option(2));
      assert.equal(hex(await asking.read(20)), hex(reply(2, 1)));
      await asking.ended();
      await silent.ended();
    } finally {
      asking.close();
      silent.close();
    }
  }));

Deno.test("a client that sends DISC and half-closes the connection still gets every reply", () =>
  withRig(async (rig) => {
    const replica = await rig.serve();
    const client = await RawClient.established(replica);
    try {
      // Send more requests than there are slots, so that some are still queued at the half-close.
      const reads = Array.from({ length: 500 }, (_, n) => request(NBD_CMD.READ, n * 512, 512, n));
      await client.write(bytes(...reads, request(NBD_CMD.DISC, 0, 0)));
      await client.endSending();
      const cookies = new Set<number>();
      for (let n = 0; n < reads.length; n++) {
        const answer = new DataView((await client.read(16 + 512)).buffer);
        assert.equal(answer.getUint32(4), NBD_ERROR.OK);
        cookies.add(answer.getUint32(12));
      }
      assert.equal(cookies.size, reads.length);
      await client.ended();
    } finally {
      client.close();
    }
  }));

Deno.test("back-to-back long writes are all parsed and written correctly", () =>
  withRig(async (rig) => {
    const replica = await rig.serve();
    const client = await RawClient.established(replica);
    try {
      const length = 100_000;
      const data = randomBytes(20 * length);
      const writes = Array.from({ length: 20 }, (_, n) => n * length).map((at) =>
        bytes(request(NBD_CMD.WRITE, at, length), data.subarray(at, at + length))
      );
      await client.write(bytes(...writes, request(NBD_CMD.FLUSH, 0, 0)));
      for (let n = 0; n <= writes.length; n++) {
        assert.equal(new DataView((await client.read(16)).buffer).getUint32(4), NBD_ERROR.OK);
      }
      await client.write(request(NBD_CMD.READ, 0, data.length));
      assert.deepEqual((await client.read(16 + data.length)).subarray(16), data);
    } finally {
      client.close();
    }
  }));

Deno.test("with extended headers, one request zeroes more than 4 GiB, which is reported as one extent", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig, { size: 6 * GIB });
    await pair.promote(pair.a);
    await pair.connected();
    const options = { extended: true, contexts: [BASE_ALLOCATION] };
    const client = await NbdConnection.open(pair.a.socket, "data", options);
    const data = randomBytes(64 * 1024);
    const end = 5 * GIB + data.length / 2;
    // Test both ends of the range, and the 4 GiB boundary.
    const places = [0, 4 * GIB - data.length / 2, 5 * GIB];
    try {
      assert.equal(client.info.extended, true);
      for (const at of places) await client.write(at, data);
      await client.writeZeroes(4096, end - 4096);
      await client.flush();
      const extents = await client.blockStatus(0, pair.a.size);
      assert.deepEqual(extents.map(({ length, flags }) => [length, flags]), [
        [4096, 0],
        [end - 4096, 3],
        [data.length / 2, 0],
        [GIB - data.length, 3],
      ]);
      const expected = [new Uint8Array(data.length), new Uint8Array(data.length), data.slice()];
      expected[0]!.set(data.subarray(0, 4096));
      expected[2]!.fill(0, 0, data.length / 2);
      for (const [n, at] of places.entries()) {
        assert.deepEqual(await client.read(at, data.length), expected[n]);
        for (const { disk } of [pair.a, pair.b]) {
          using file = Deno.openSync(disk);
          file.seekSync(at, Deno.SeekMode.Start);
          const found = new Uint8Array(data.length);
          for (let got = 0; got < found.length;) got += file.readSync(found.subarray(got))!;
          assert.deepEqual(found, expected[n], `${disk} at ${at}`);
        }
      }
    } finally {
      await client.close();
    }
  }));

Deno.test("FAST_ZERO fails with ENOTSUP if the file system would have to write the zeroes", () =>
  withRig(async (rig) => {
    // tmpfs can punch holes, but cannot zero a range that stays allocated.
    const disk = Deno.makeTempFileSync({ dir: "/dev/shm", prefix: "bascule-" });
    try {
      const replica = await rig.serve({ disk, size: 8 * MIB });
      const client = await NbdConnection.open(replica.socket, "data");
      try {
        const data = randomBytes(MIB);
        await client.write(0, data);
        await assert.rejects(
          client.writeZeroes(0, MIB, { noHole: true, fastZero: true }),
          (error) => error instanceof NbdRequestError && error.error === NBD_ERROR.ENOTSUP,
        );
        assert.deepEqual(await client.read(0, MIB), data);
        await client.writeZeroes(0, MIB, { noHole: true });
        assert.deepEqual(await client.read(0, MIB), new Uint8Array(MIB));
      } finally {
        await client.close();
      }
    } finally {
      Deno.removeSync(disk);
    }
  }));
