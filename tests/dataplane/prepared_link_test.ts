/** Tests the replication link that a Secondary prepares before a switchover. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { freePort } from "../ports.ts";
import { MIB, randomBytes, type Replica, withRig } from "./fixtures.ts";
import { LinkProxy } from "./link_proxy.ts";
import { Pair, type PairOptions } from "./pair.ts";

type Test = (pair: Pair, first: LinkProxy, second: LinkProxy) => Promise<void>;

/** Replica b is Primary, and replica a can connect to it through two proxies. */
function withSuccessor(options: PairOptions, test: Test): Promise<void> {
  return withRig(async (rig) => {
    const portB = freePort();
    const [first, second] = [new LinkProxy(portB), new LinkProxy(portB)];
    try {
      const paths = { portB, through: first.port, throughMore: [second.port] };
      const pair = await Pair.start(rig, { size: 4 * MIB, timeout: 60_000, ...paths, ...options });
      await pair.promote(pair.b);
      await pair.connected();
      await test(pair, first, second);
    } finally {
      await first.close();
      await second.close();
    }
  });
}

async function write({ socket }: Replica, offset: number): Promise<void> {
  const client = await NbdConnection.open(socket, "data");
  await client.write(offset, randomBytes(64 * 1024));
  await client.disconnect();
}

async function prepare({ a }: Pair, ...paths: LinkProxy[]): Promise<void> {
  for (const path of paths) path.returned = 0;
  a.worker.prepareLink();
  await a.until("the peer has answered", () => paths.every(({ returned }) => returned > 0));
}

/** Writes before and after a switchover. Neither session may be lost, and both replicas stay in sync. */
async function switchOver(pair: Pair): Promise<void> {
  const { a, b } = pair;
  await write(b, 0);
  assert.ok(await pair.demote(b, false));
  await pair.promote(a);
  await pair.connected();
  await write(a, MIB);
  assert.deepEqual([...a.notes, ...b.notes].filter(({ rule }) => rule === "session-lost"), []);
  assert.equal(pair.upToDate.length, 2);
  pair.assertSame();
}

const PROTECTIONS = {
  plain: { encrypt: false },
  encrypted: {},
  authenticated: { encrypt: false, authenticate: true },
};

for (const [name, options] of Object.entries(PROTECTIONS)) {
  Deno.test(`a prepared switchover opens no connection during the outage (${name})`, () =>
    withSuccessor(options, async (pair, first, second) => {
      await prepare(pair, first, second);
      first.open = second.open = false;
      await switchOver(pair);
      await pair.a.until("the unused connection is closed", () => second.active === 0);
      assert.deepEqual([first.active, first.refused, second.refused], [1, 0, 0]);
    }));
}

for (const isClosed of [false, true]) {
  Deno.test(`a switchover skips an address that hangs (the spare is ${isClosed ? "closed" : "open"})`, () =>
    withSuccessor({}, async (pair, first, second) => {
      first.hold();
      await prepare(pair, second);
      if (isClosed) second.cut();
      await switchOver(pair);
      assert.deepEqual(pair.a.notes.filter(({ text }) => text.includes("did not answer")), []);
    }));
}

Deno.test("a switchover connects again if the prepared connections were cut", () =>
  withSuccessor({}, async (pair, first, second) => {
    await prepare(pair, first, second);
    first.cut();
    second.cut();
    await switchOver(pair);
  }));

Deno.test("the connections of cancelled switchovers are closed without a warning", () =>
  withSuccessor({}, async (pair, first, second) => {
    const { a, b } = pair;
    // There are more rounds than a volume has slots for links.
    for (let round = 0; round < 20; round++) await prepare(pair, first, second);
    await a.until("the connections expire", () => first.active + second.active === 0);
    const aboutLinks = [...a.notes, ...b.notes].filter(({ rule }) => rule.startsWith("link-"));
    assert.deepEqual(aboutLinks.filter(({ level }) => level !== "debug"), []);
    await switchOver(pair);
  }));
