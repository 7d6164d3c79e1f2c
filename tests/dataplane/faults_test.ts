/** Tests faults of the link between two data planes, and a hung main thread. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { boottimeMs } from "../../src/os/clock.ts";
import { sleep } from "../../src/os/process/timers.ts";
import {
  LONG_TIMEOUT,
  MAIN_MODULE,
  MIB,
  randomBytes,
  Replica,
  Rig,
  VOLUME_WORKER,
  withRig,
} from "./fixtures.ts";
import { LinkProxy } from "./link_proxy.ts";
import { Pair, type PairOptions } from "./pair.ts";
import { freePort } from "../ports.ts";

async function withProxiedPair(
  options: PairOptions,
  test: (pair: Pair, proxy: LinkProxy, client: NbdConnection) => Promise<void>,
): Promise<void> {
  await withRig(async (rig) => {
    const port = freePort();
    const proxy = new LinkProxy(port);
    try {
      const pair = await Pair.start(rig, { ...options, through: proxy.port, portB: port });
      await pair.promote(pair.a);
      await pair.connected();
      const client = await NbdConnection.open(pair.a.socket, "data");
      try {
        await test(pair, proxy, client);
      } finally {
        await client.close();
      }
    } finally {
      await proxy.close();
    }
  });
}

/** Performs `count` concurrent writes, which must all succeed, and returns their data. */
async function writeAll(client: NbdConnection, count: number, length: number): Promise<Uint8Array> {
  const data = randomBytes(count * length);
  const jobs: Promise<void>[] = [];
  for (let n = 0; n < count; n++) {
    jobs.push(client.write(n * length, data.subarray(n * length, (n + 1) * length)));
  }
  await Promise.all(jobs);
  return data;
}

/** Waits for the reply to a command, so that all earlier messages from the Worker have arrived. */
async function roundTrip(replica: Replica): Promise<void> {
  const before = replica.asks.length;
  replica.worker.sendCommand({ type: "operate", id: 1, what: "connect" });
  await replica.until(
    "an answer",
    () => replica.asks.slice(before).some(({ type }) => type === "operated"),
  );
}

/**
 * Waits until the client's earlier requests have reached the volume. It uses a read beyond the end,
 * which is rejected even while the volume is frozen.
 */
async function refusedBehind(client: NbdConnection, replica: Replica): Promise<void> {
  await assert.rejects(client.read(replica.size, 4096));
  await roundTrip(replica);
}

Deno.test("a link that is cut repeatedly loses no write, and the peer stays in the in-sync set", () =>
  withProxiedPair({ timeout: LONG_TIMEOUT }, async (pair, proxy, client) => {
    for (let round = 0; round < 4; round++) {
      const written = writeAll(client, 200, 16 * 1024);
      await sleep(5 * round);
      proxy.cut();
      const data = await written;
      await client.flush();
      assert.deepEqual(await client.read(0, data.length), data);
    }
    await pair.connected();
    await client.flush();
    pair.assertSame();
    assert.deepEqual(pair.asked.filter((ask) => ask.type === "shrink"), []);
    const warned = pair.b.notes.filter(({ rule, level }) =>
      rule === "link-lost" && level === "warning"
    ).map(({ text }) => text);
    assert.ok(warned.length > 0);
    // Each reason is logged as a warning only once, however many short connections fail.
    assert.deepEqual(warned, [...new Set(warned)]);
  }));

// Breaks when a peer that is too old makes clients wait, or misses writes after its upgrade.
Deno.test("a peer with only older link versions is refused, and the Primary serves alone", () =>
  withProxiedPair({}, async (pair, proxy, client) => {
    // Both ends then see what an older peer causes: a HELLO with versions 1 to 7, and its refusal.
    proxy.edit = (chunk) => {
      if (new TextDecoder().decode(chunk.subarray(0, 5)) === "BSLK\x01") chunk.set([0, 1, 0, 7], 8);
    };
    proxy.cut();
    const data = await writeAll(client, 64, 16 * 1024);
    await client.flush();
    assert.deepEqual(pair.upToDate, [pair.a.report.replicaId]);
    const advice = /upgrade it to 0\.6\.0 first/;
    await pair.a.until("the reason", () => advice.test(pair.a.report.peers[0]!.why ?? ""));
    const refusals = () => pair.b.notes.filter(({ text }) => advice.test(text));
    await pair.b.until("two refusals", () => refusals().length >= 2);
    assert.deepEqual(refusals().slice(0, 2).map(({ level }) => level), ["warning", "debug"]);
    proxy.edit = () => {};
    await pair.a.until("the peer has joined", () => pair.upToDate.length === 2);
    assert.deepEqual(await client.read(0, data.length), data);
    pair.assertSame();
  }));

Deno.test("a peer behind a hung link is removed from the in-sync set, and rejoins later", () =>
  withProxiedPair({ timeout: 600 }, async (pair, proxy, client) => {
    await writeAll(client, 10, 4096);
    proxy.hold();
    const data = await writeAll(client, 100, 4096);
    assert.deepEqual(pair.upToDate, [pair.a.report.replicaId]);
    proxy.cut();
    proxy.resume();
    await pair.a.until("b is back in the set", () => pair.upToDate.length === 2);
    await pair.connected();
    await client.flush();
    assert.deepEqual(await client.read(0, data.length), data);
    pair.assertSame();
  }));

Deno.test("a write waits for a disconnected peer as long as the cluster has not removed it", () =>
  withProxiedPair({ timeout: 500 }, async (pair, proxy, client) => {
    pair.answering = false;
    proxy.open = false;
    proxy.cut();
    let done = false;
    const data = randomBytes(8192);
    const written = client.write(MIB, data).then(() => done = true);
    await pair.a.until(
      "a request to remove the peer",
      () => pair.asked.some((ask) => ask.type === "shrink"),
    );
    const { refused } = proxy;
    await pair.a.until("two more failed connection attempts", () => proxy.refused >= refused + 2);
    assert.equal(done, false, "the write was acknowledged without the peer");
    proxy.open = true;
    await written;
    pair.assertSame();
    assert.deepEqual(await client.read(MIB, data.length), data);
  }));

Deno.test("after a failover, the old Primary disconnects its clients and becomes Secondary", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig, { timeout: 800 });
    await pair.promote(pair.a);
    await pair.connected();
    const client = await NbdConnection.open(pair.a.socket, "data");
    try {
      const data = await writeAll(client, 50, 8192);
      // Replica b takes over without a's cooperation, as after an expired lease, and is the only
      // member.
      pair.a.worker.lease(1, 0);
      const stuck = assert.rejects(client.write(30 * MIB, new Uint8Array(4096).fill(1)));
      pair.upToDate = [pair.b.report.replicaId];
      await pair.promote(pair.b);
      await stuck;
      await pair.b.until("a is back in the set", () => pair.upToDate.length === 2);
      const other = await NbdConnection.open(pair.b.socket, "data");
      try {
        assert.deepEqual(await other.read(0, data.length), data);
        await other.flush();
      } finally {
        await other.close();
      }
      pair.assertSame();
      assert.equal(pair.a.report.role, "Secondary");
    } finally {
      await client.close();
    }
  }));

Deno.test("the replication port rejects garbage and a peer with a different key", () =>
  withRig(async (rig) => {
    const port = freePort();
    const a = rig.start({
      node: "a",
      port,
      peers: [{ node: "b", port: 1 }],
      moduleUrl: VOLUME_WORKER,
    });
    await a.until("ready", () => a.ready !== null);
    for (const noise of [randomBytes(20_000), new TextEncoder().encode("GET / HTTP/1.0\r\n\r\n")]) {
      const conn = await Deno.connect({ hostname: "127.0.0.1", port });
      try {
        await conn.write(noise);
        const sink = new Uint8Array(1000);
        while (await conn.read(sink).catch(() => null) !== null);
      } finally {
        conn.close();
      }
    }
    const stranger = rig.start({
      node: "b",
      port: 0,
      peers: [{ node: "a", port }],
      moduleUrl: VOLUME_WORKER,
      key: 8,
    });
    await stranger.until("ready", () => stranger.reports.length > 0);
    const { replicaId, generation } = stranger.report;
    stranger.worker.sendCommand({
      type: "promote",
      epoch: 1,
      version: 1,
      lineage: "l",
      record: { generation, upToDate: [replicaId] },
    });
    stranger.worker.lease(1, Infinity);
    await stranger.until(
      "a refusal",
      () => stranger.notes.some(({ rule }) => rule === "link-lost"),
    );
    await roundTrip(a);
    assert.equal(a.report.epoch, 0);
    assert.equal(a.fatal, null);
    assert.notEqual(stranger.report.peers[0]?.connection, "Connected");
  }));

Deno.test("I/O freezes when the lease expires, even if the main thread hangs, and resumes with a new lease", () =>
  withRig(async (rig) => {
    // The test needs two members, because a sole replica serves without a lease.
    const pair = await Pair.start(rig);
    await pair.promote(pair.a);
    await pair.connected();
    const { a } = pair;
    const client = await NbdConnection.open(a.socket, "data");
    try {
      a.worker.lease(1, boottimeMs() + 60_000);
      await client.write(0, new Uint8Array(4096).fill(3));
      a.worker.lease(1, boottimeMs() + 100);
      // Block the main thread, so that the Worker receives no further messages.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
      let answers = 0;
      const reading = client.read(0, 4096).then(() => answers++);
      const writing = client.write(4096, new Uint8Array(4096)).then(() => answers++);
      await a.until("it is frozen", () => a.report.frozen);
      await refusedBehind(client, a);
      assert.equal(answers, 0, "it was answered without a lease");
      a.worker.lease(1, boottimeMs() + 60_000);
      await Promise.all([reading, writing]);
      // A lease for another epoch does not allow this epoch to serve.
      a.worker.lease(2, boottimeMs() + 60_000);
      const other = client.read(0, 4096).then(() => answers++);
      await a.until("it is frozen again", () => a.report.frozen);
      await refusedBehind(client, a);
      assert.equal(answers, 2);
      a.worker.lease(1, Infinity);
      await other;
    } finally {
      await client.close();
    }
  }));

Deno.test("main.ts serves a volume when it is loaded as a Worker", () =>
  withRig(async (rig) => {
    const a = await alone(rig);
    const client = await NbdConnection.open(a.socket, "data");
    try {
      const data = randomBytes(MIB);
      await client.write(12_345, data);
      assert.deepEqual(await client.read(12_345, data.length), data);
    } finally {
      await client.close();
    }
  }));

/** Starts a Primary whose peer is unreachable and not in the in-sync set. */
async function alone(rig: Rig): Promise<Replica> {
  const peers = [{ node: "b", port: 1 }];
  const a = rig.start({ node: "a", port: 0, peers, moduleUrl: MAIN_MODULE });
  await a.until("ready", () => a.reports.length > 0 || a.fatal !== null, 60_000);
  const { replicaId, generation } = a.report;
  a.worker.sendCommand({
    type: "promote",
    epoch: 1,
    version: 1,
    lineage: "l",
    record: { generation, upToDate: [replicaId] },
  });
  a.worker.lease(1, Infinity);
  await a.until("promoted", () => a.asks.some((ask) => ask.type === "promoted"));
  return a;
}
