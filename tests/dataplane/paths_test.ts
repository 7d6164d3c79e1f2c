/** Tests replicas with several addresses, and peers that stay connected without responding. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { LONG_TIMEOUT, randomBytes, Rig, withRig } from "./fixtures.ts";
import { LinkProxy } from "./link_proxy.ts";
import { Pair } from "./pair.ts";
import { freePort } from "../ports.ts";

const PIECE = 16 * 1024;

/** The replicas are in memory, so that a reconnection does not wait for the writes of other tests. */
async function withPaths(
  timeout: number,
  test: (pair: Pair, first: LinkProxy, second: LinkProxy, client: NbdConnection) => Promise<void>,
): Promise<void> {
  await withRig(async (rig) => {
    const port = freePort();
    const [first, second] = [new LinkProxy(port), new LinkProxy(port)];
    try {
      const pair = await Pair.start(rig, {
        timeout,
        through: first.port,
        throughMore: [second.port],
        portB: port,
      });
      await pair.promote(pair.a);
      await pair.connected();
      const client = await NbdConnection.open(pair.a.socket, "data");
      try {
        await test(pair, first, second, client);
      } finally {
        await client.close();
      }
    } finally {
      await first.close();
      await second.close();
    }
  }, new Rig(Deno.makeTempDirSync({ dir: "/dev/shm", prefix: "bascule-" })));
}

async function writeAll(client: NbdConnection, count: number): Promise<Uint8Array> {
  const data = randomBytes(count * PIECE);
  const jobs = Array.from(
    { length: count },
    (_, n) => client.write(n * PIECE, data.subarray(n * PIECE, (n + 1) * PIECE)),
  );
  await Promise.all(jobs);
  return data;
}

Deno.test("replication switches to the second address when the first hangs, and returns when it recovers", () =>
  withPaths(12_000, async (pair, first, second, client) => {
    await writeAll(client, 50);
    assert.ok(first.forwarded > 50 * PIECE);
    assert.equal(second.forwarded, 0);
    first.hold();
    const data = await writeAll(client, 100);
    assert.ok(second.forwarded > 50 * PIECE, `${second.forwarded} bytes used the second address`);
    assert.deepEqual(
      pair.asked.filter((ask) => ask.type === "shrink"),
      [],
      "the peer was removed from the in-sync set",
    );
    await pair.connected();
    first.resume();
    const before = first.forwarded;
    await pair.a.until(
      "the link moves back",
      () => pair.a.notes.some(({ text }) => text.includes("returning to the preferred address")),
    );
    await pair.connected();
    await writeAll(client, 20);
    await pair.a.until("the first address is in use", () => first.forwarded > before + 20 * PIECE);
    await client.flush();
    assert.deepEqual(await client.read(20 * PIECE, 80 * PIECE), data.subarray(20 * PIECE));
    // On a busy machine, the return can outlast the grace period, and then ends with a resync.
    await pair.a.until("the peer is a member", () => pair.upToDate.length === 2);
    await pair.connected();
    pair.assertSame();
  }));

Deno.test("an address that refuses connections is skipped without degrading the volume", () =>
  withPaths(LONG_TIMEOUT, async (pair, first, second, client) => {
    await writeAll(client, 20);
    first.open = false;
    first.cut();
    const data = await writeAll(client, 50);
    assert.ok(second.forwarded > 0);
    assert.deepEqual(pair.asked.filter((ask) => ask.type === "shrink"), []);
    assert.deepEqual(await client.read(0, data.length), data);
    await pair.connected();
    await client.flush();
    pair.assertSame();
  }));

Deno.test("a peer that stops reading is removed from the in-sync set, even with full socket buffers", () =>
  withRig(async (rig) => {
    const port = freePort();
    const proxy = new LinkProxy(port);
    try {
      const pair = await Pair.start(rig, { timeout: 1500, through: proxy.port, portB: port });
      await pair.promote(pair.a);
      await pair.connected();
      const client = await NbdConnection.open(pair.a.socket, "data");
      try {
        await writeAll(client, 10);
        // Write far more than the socket buffers hold, so that the TCP window closes in the middle
        // of a frame.
        proxy.hold();
        const began = performance.now();
        const data = await writeAll(client, 2000);
        const took = performance.now() - began;
        assert.deepEqual(pair.upToDate, [pair.a.report.replicaId]);
        assert.ok(took < 20_000, `it hung for ${took} ms`);
        proxy.cut();
        proxy.resume();
        await pair.a.until("b is back in the set", () => pair.upToDate.length === 2);
        await pair.connected();
        await client.flush();
        assert.deepEqual(await client.read(0, data.length), data);
        pair.assertSame();
      } finally {
        await client.close();
      }
    } finally {
      await proxy.close();
    }
  }));
