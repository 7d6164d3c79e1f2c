/** Two data planes that replicate over loopback. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { SEED } from "../seed.ts";
import {
  ENGINES,
  formatReplica,
  LONG_TIMEOUT,
  MIB,
  must,
  randomBytes,
  Replica,
  toolTest,
  withRig,
} from "./fixtures.ts";
import { Pair } from "./pair.ts";

async function withClient(replica: Replica, use: (client: NbdConnection) => Promise<void>) {
  const client = await NbdConnection.open(replica.socket, "data");
  try {
    await use(client);
  } finally {
    await client.close();
  }
}

/** Sends concurrent requests of all kinds at random offsets, and then flushes. */
async function churn(client: NbdConnection, size: number, rounds: number): Promise<void> {
  const random = new SeededRandom(SEED);
  for (let round = 0; round < rounds; round++) {
    const jobs: Promise<unknown>[] = [];
    for (let n = 0; n < 24; n++) {
      const length = 512 * (1 + random.below(300));
      const offset = 512 * random.below((size - length) / 512);
      const what = random.next();
      if (what < 0.7) jobs.push(client.write(offset, randomBytes(length), { fua: what < 0.1 }));
      else if (what < 0.8) jobs.push(client.trim(offset, length));
      else if (what < 0.9) jobs.push(client.writeZeroes(offset, length));
      else jobs.push(client.read(offset, length));
    }
    await Promise.all(jobs);
  }
  await client.flush();
}

for (const engine of ENGINES) {
  for (const protocol of ["A", "B", "C"] as const) {
    Deno.test(`${engine}, protocol ${protocol}: both replicas are identical after random requests`, () =>
      withRig(async (rig) => {
        const pair = await Pair.start(rig, { engine, protocol, timeout: LONG_TIMEOUT });
        await pair.promote(pair.a);
        await pair.connected();
        await withClient(pair.a, async (client) => {
          await client.write(5 * MIB, randomBytes(3 * MIB + 512));
          await churn(client, pair.a.size, 8);
          pair.assertSame();
        });
        assert.equal(await pair.demote(pair.a, false), true, "the demotion was not clean");
        pair.assertSame();
        assert.equal(pair.asked.filter((ask) => ask.type === "shrink").length, 0);
      }));
  }

  Deno.test(`${engine}: a stopped replica leaves the in-sync set, and gets only a partial resync when it returns`, () =>
    withRig(async (rig) => {
      const pair = await Pair.start(rig, { engine, timeout: 800 });
      await pair.promote(pair.a);
      await pair.connected();
      await withClient(pair.a, async (client) => {
        await churn(client, pair.a.size, 2);
        await pair.b.worker.close();
        const changed = randomBytes(MIB);
        await client.write(20 * MIB, changed);
        await client.flush();
        assert.deepEqual(pair.upToDate, [pair.a.report.replicaId]);
        pair.startB(true);
        await pair.a.until("b is back in the set", () => pair.upToDate.length === 2);
        await pair.connected();
        const totals = pair.a.reports.map((report) => report.peers[0]?.resync?.totalBytes ?? 0);
        assert.ok(Math.max(...totals) <= 8 * MIB, `a resync of ${Math.max(...totals)} bytes`);
        assert.deepEqual(await client.read(20 * MIB, changed.length), changed);
        await churn(client, pair.a.size, 2);
        pair.assertSame();
      });
    }));

  Deno.test(`${engine}: after a switchover, the new Primary has every acknowledged write`, () =>
    withRig(async (rig) => {
      const pair = await Pair.start(rig, { engine });
      await pair.promote(pair.a);
      await pair.connected();
      const data = randomBytes(4 * MIB);
      await withClient(pair.a, (client) => client.write(MIB, data));
      assert.equal(await pair.demote(pair.a, false), true);
      await pair.promote(pair.b);
      await pair.connected();
      await withClient(pair.b, async (client) => {
        assert.deepEqual(await client.read(MIB, data.length), data);
        await churn(client, pair.b.size, 2);
        pair.assertSame();
      });
      await assert.rejects(NbdConnection.open(pair.a.socket, "data"));
    }));
}

toolTest(
  ["losetup"],
  "a Secondary with larger sectors than the Primary applies every write",
  () =>
    withRig(async (rig) => {
      const disks: string[] = [];
      try {
        for (const sector of ["512", "4096"]) {
          const image = `${rig.directory}/${sector}.img`;
          formatReplica(image, 64 * MIB);
          const how = ["--find", "--show", "--direct-io=on", "--sector-size", sector];
          disks.push((await must("losetup", [...how, image])).trim());
        }
        const [diskA, diskB] = disks as [string, string];
        const pair = await Pair.start(rig, { io: "direct", diskA, diskB });
        await pair.promote(pair.a);
        await pair.connected();
        await withClient(pair.a, async (client) => {
          await churn(client, pair.a.size, 2);
          // Write adjacent parts of the same large sectors concurrently.
          await Promise.all(
            Array.from({ length: 64 }, (_, n) => client.write(512 * n, randomBytes(512))),
          );
        });
        assert.equal(await pair.demote(pair.a, false), true, "the demotion was not clean");
        assert.equal(pair.b.report.disk, "UpToDate");
        await pair.a.worker.close();
        await pair.b.worker.close();
        pair.assertSame();
      } finally {
        for (const disk of disks) await must("losetup", ["--detach", disk]);
      }
    }),
);
