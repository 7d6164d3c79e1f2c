import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { BASE_ALLOCATION } from "../../src/nbd/mod.ts";
import { ENGINES, MIB, must, randomBytes, Replica, toolTest, withRig } from "./fixtures.ts";

async function withClient(replica: Replica, use: (client: NbdConnection) => Promise<void>) {
  const client = await NbdConnection.open(replica.socket, "data", { contexts: [BASE_ALLOCATION] });
  try {
    await use(client);
  } finally {
    await client.close();
  }
}

for (const engine of ENGINES) {
  Deno.test(`${engine}: written data is read back correctly at any alignment and length`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine });
      assert.equal(replica.ready?.engine, engine);
      await withClient(replica, async (client) => {
        assert.equal(client.info.size, replica.size);
        const ranges: [number, number][] = [
          [0, 1],
          [4095, 2],
          [8192, 4096],
          [100_001, 70_000],
          [2 * MIB, 3 * MIB + 5],
          [replica.size - 1, 1],
          [16 * MIB, 32 * MIB],
        ];
        for (const [offset, length] of ranges) {
          const data = randomBytes(length);
          await client.write(offset, data, { fua: length < 4096 });
          assert.deepEqual(await client.read(offset, length), data, `${offset}+${length}`);
        }
        await client.flush();
      });
    }));

  Deno.test(`${engine}: concurrent requests from eight connections return the right data`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine });
      const clients = await Promise.all(
        Array.from({ length: 8 }, () => NbdConnection.open(replica.socket, "data")),
      );
      try {
        const data = randomBytes(8 * MIB);
        const piece = 20_000;
        const jobs: Promise<void>[] = [];
        for (let at = 0, n = 0; at < data.length; at += piece, n++) {
          jobs.push(clients[n % 8]!.write(at, data.subarray(at, at + piece)));
        }
        await Promise.all(jobs);
        const read = new Uint8Array(data.length);
        await Promise.all(
          Array.from({ length: Math.ceil(data.length / piece) }, (_, n) => {
            const into = read.subarray(n * piece, (n + 1) * piece);
            return clients[(n + 3) % 8]!.read(n * piece, into.length, into);
          }),
        );
        assert.deepEqual(read, data);
      } finally {
        for (const client of clients) await client.close();
      }
    }));

  Deno.test(`${engine}: TRIM, WRITE_ZEROES and CACHE work, and BLOCK_STATUS reports the holes`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine });
      await withClient(replica, async (client) => {
        await client.write(0, new Uint8Array(4 * MIB).fill(7));
        await client.trim(MIB, MIB);
        await client.writeZeroes(3 * MIB + 10, 5000, { noHole: true });
        const expected = new Uint8Array(4 * MIB).fill(7).fill(0, MIB, 2 * MIB);
        expected.fill(0, 3 * MIB + 10, 3 * MIB + 5010);
        assert.deepEqual(await client.read(0, 4 * MIB), expected);
        await client.cache(0, 3 * MIB + 1);
        const extents = await client.blockStatus(0, 8 * MIB);
        const described = extents.map(({ length, flags }) => [length, flags]);
        assert.deepEqual(described, [[MIB, 0], [MIB, 3], [2 * MIB, 0], [4 * MIB, 3]]);
        const one = await client.blockStatus(MIB, 3 * MIB, { one: true });
        assert.deepEqual(one.map(({ length, flags }) => [length, flags]), [[MIB, 3]]);
      });
    }));

  Deno.test(`${engine}: direct I/O supports unaligned requests`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine, io: "direct" });
      await withClient(replica, async (client) => {
        const data = randomBytes(5 * 4096);
        await client.write(3 * 4096, data);
        await client.write(3 * 4096 + 100, new Uint8Array(5000));
        data.fill(0, 100, 5100);
        assert.deepEqual(await client.read(3 * 4096 + 1, data.length - 1), data.subarray(1));
      });
    }));

  Deno.test(`${engine}: a demotion disconnects clients, and they can reconnect after a promotion`, () =>
    withRig(async (rig) => {
      const replica = await rig.serve({ engine });
      const client = await NbdConnection.open(replica.socket, "data");
      try {
        await client.write(0, new Uint8Array([1, 2, 3]));
        replica.worker.sendCommand({ type: "demote", forced: false });
        await replica.until("demoted", () => replica.asks.some(({ type }) => type === "demoted"));
        await assert.rejects(async () => {
          for (;;) await client.read(0, 3);
        });
        assert.throws(() => Deno.lstatSync(replica.socket), Deno.errors.NotFound);
        await assert.rejects(NbdConnection.open(replica.socket, "data"));
      } finally {
        await client.close();
      }
      await rig.promote(replica);
      await withClient(replica, async (again) => {
        assert.deepEqual(await again.read(0, 3), new Uint8Array([1, 2, 3]));
      });
    }));
}

toolTest(
  ["mount", "umount"],
  "the export's capabilities do not depend on the disk, and an unsupported fast zero fails with ENOTSUP",
  () =>
    withRig(async (rig) => {
      // ramfs supports neither holes nor direct I/O.
      const directory = `${rig.directory}/ramfs`;
      Deno.mkdirSync(directory);
      await must("mount", ["-t", "ramfs", "none", directory]);
      try {
        const able = await rig.serve({ node: "a", io: "direct" });
        const unable = await rig.serve({ node: "b", disk: `${directory}/b.img` });
        await withClient(able, (one) =>
          withClient(unable, async (other) => {
            assert.deepEqual(other.info, one.info);
            await one.writeZeroes(0, MIB, { fastZero: true });
            await assert.rejects(other.writeZeroes(0, MIB, { fastZero: true }), /ENOTSUP/);
            await other.writeZeroes(0, MIB);
          }));
      } finally {
        await must("umount", ["--lazy", directory]);
      }
    }),
);

Deno.test("the export's socket has mode 0600 and is removed when the Worker ends", () =>
  withRig(async (rig) => {
    const replica = await rig.serve();
    assert.equal(Deno.lstatSync(replica.socket).mode! & 0o777, 0o600);
    await replica.worker.close();
    assert.throws(() => Deno.lstatSync(replica.socket), Deno.errors.NotFound);
    assert.equal(replica.fatal, null);
  }));

Deno.test("a stale socket from a killed agent is replaced", () =>
  withRig(async (rig) => {
    Deno.listen({ transport: "unix", path: `${rig.directory}/a.sock` }).close();
    const listener = Deno.listen({ transport: "unix", path: `${rig.directory}/left.sock` });
    Deno.renameSync(`${rig.directory}/left.sock`, `${rig.directory}/a.sock`);
    listener.close();
    const replica = await rig.serve();
    await withClient(replica, async (client) => {
      assert.equal((await client.read(0, 10)).length, 10);
    });
  }));
