import assert from "node:assert/strict";
import { Failures } from "../../src/agent/connections/failures.ts";
import { ListSession, MAX_CONNECTIONS } from "../../src/agent/connections/list_session.ts";
import { roundsFor } from "../../src/agent/connections/tickle_rounds.ts";
import { type AddressState, Tracker } from "../../src/agent/connections/tracker.ts";
import { addressKey, connectionKey } from "../../src/base/connection_key.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { decodeChanges, encodeChanges } from "../../src/wire/connection_changes.ts";
import { until } from "../wait.ts";

const ADDRESS = addressKey("192.0.2.3");
const key = (port: number) =>
  connectionKey({ host: "192.0.2.3", port: 80 }, { host: "198.51.100.7", port });
const key6 = (port: number) =>
  connectionKey({ host: "2001:db8::3", port: 443 }, { host: "2001:db8::d800", port });

// Breaks when the format changes, although neighbouring releases must understand each other.
Deno.test("changes of the connection list have a fixed encoding", () => {
  const message = {
    applied: 1,
    batch: 2,
    changes: [[key(0xdc00), true], [key6(1), false]],
  } as const;
  const bytes = new Uint8Array(encodeChanges(message));
  assert.equal(
    bytes.toHex(),
    "000000000001000000000002" + "01000050dc00c0000203c6336407" + "000101bb0001" +
      "20010db8000000000000000000000003" + "20010db800000000000000000000d800",
  );
  assert.deepEqual(decodeChanges(bytes), message);
  for (const end of [0, 11, 13, -1]) assert.equal(decodeChanges(bytes.subarray(0, end)), null);
});

// Breaks when a lost, repeated or late datagram leaves a copy wrong for ever.
Deno.test("both copies converge over a link that loses, repeats and delays datagrams", () => {
  for (let seed = 0; seed < 10; seed++) {
    const random = SeededRandom.named(seed, "lists");
    const lists = [key, key6].map((make) => new Set(Array(1000).keys().map(make)));
    const sessions = lists.map((list) => new ListSession(list));
    const arrivals = new Map();
    for (let now = 0; now < 120_000; now += 10) {
      sessions.forEach((session, side) => {
        const changed = now < 5000 && random.pick([key, key6])(random.below(50));
        if (changed) {
          session.changed(changed, !lists[side]!.delete(changed) && !!lists[side]!.add(changed));
        }
        for (const fragment of session.next(now).flatMap((each) => [each, each])) {
          const at = now + 10 * (1 + random.below(random.is(0.1) ? 100 : 5));
          if (random.is(0.8)) arrivals.set(at, [...arrivals.get(at) ?? [], [1 - side, fragment]]);
        }
      });
      for (const [side, fragment] of arrivals.get(now) ?? []) sessions[side]!.receive(fragment);
    }
    assert.deepEqual(sessions.map(({ copy }) => copy), lists.toReversed());
    assert.deepEqual(sessions.map((session) => session.dueAt()), [Infinity, Infinity]);
  }
});

Deno.test("connections that come and go leave no backlog for an unreachable node", () => {
  const session = new ListSession([]);
  for (let port = 0; port < 1000; port++) {
    for (const isListed of [true, false]) session.changed(key(port), isListed);
  }
  assert.equal(session.dueAt(), Infinity);
});

/** A tracker on a machine whose open connections the test sets. */
function machine() {
  const state = {
    open: [] as string[],
    lost: new Set(),
    scans: 0,
    isElsewhere: false,
    overflows: 0,
    /** The milliseconds that a scan takes. */
    delay: 0,
  };
  const tracker = new Tracker({
    scan(visit) {
      state.scans++;
      state.open.forEach(visit);
      return state.delay > 0 ? sleep(state.delay).then(() => true) : Promise.resolve(true);
    },
    counters: () => state.open.join(),
    isElsewhere: () => state.isElsewhere,
    lost: (key) => state.lost.add(key),
    overflowed: () => state.overflows++,
  });
  return Object.assign(state, {
    tracker,
    [Symbol.dispose]: () => tracker.close(),
    /** Changes the state of the address and the open connections, and waits for a scan. */
    async change(to: AddressState, ...ports: number[]) {
      const before = state.scans;
      state.open = ports.map(key);
      tracker.setState(ADDRESS, to);
      await until("a scan", () => (tracker.tick(), state.scans > before));
      await sleep(10);
    },
    hear(node: string, incarnation: number, ...ports: number[]) {
      for (const fragment of new ListSession(ports.map(key)).next(0)) {
        tracker.lists.receive({ node, incarnation }, fragment);
      }
    },
    async hasLost(...ports: number[]) {
      await until("the clients are notified", () => state.lost.size >= ports.length);
      assert.deepEqual(state.lost, new Set(ports.map(key)));
    },
  });
}

Deno.test("a connection is lost only if it has ended while its group was not serving", async () => {
  using node = machine();
  await node.change("serving", 1, 2, 3);
  await node.change("serving", 2, 3);
  await node.change("held", 3, 4);
  await node.change("absent", 3, 5);
  await node.hasLost();
  await node.change("serving", 3);
  await node.hasLost(2, 4, 5);
  assert.deepEqual([...node.tracker.lists.own.keys()], [key(3)]);
});

Deno.test("copied connections are lost once the group serves, even if they arrive later", async () => {
  using node = machine();
  node.hear("a", 1, 1);
  await node.change("held");
  await node.hasLost();
  await node.change("serving");
  node.hear("b", 1, 2);
  await node.hasLost(1, 2);
});

// Breaks when the clients of a node hang because that node serves again after its reboot.
Deno.test("a restarted node gets its list back, until another node has served for a while", async () => {
  using node = machine();
  node.hear("a", 1, 1);
  const rebooted = new ListSession([]);
  const session = node.tracker.lists.sessionWith({ node: "a", incarnation: 2 });
  // The list is inherited in the background, which rests for a moment if the machine is busy.
  await sleep(10);
  for (let n = 0; n < 200; n++) await node.tracker.tick();
  for (const fragment of session.next(0)) rebooted.receive(fragment);
  assert.deepEqual([...rebooted.copy], [key(1)]);
  node.isElsewhere = true;
  for (let n = 0; n < 200; n++) await node.tracker.tick();
  assert.equal(node.tracker.lists.own.size, 0);
});

Deno.test("unchanged counters cause no scan, and the list is bounded", async () => {
  using node = machine();
  await node.change("serving");
  for (let n = 0; n < 10; n++) await node.tracker.tick();
  assert.deepEqual([node.scans, node.tracker.hasNone()], [1, true]);
  node.open = [key(1)];
  assert.equal(node.tracker.hasNone(), false);
  for (let n = 0; n <= MAX_CONNECTIONS; n++) node.tracker.lists.add(`${n}`, 1);
  assert.deepEqual([node.tracker.lists.own.size, node.overflows], [MAX_CONNECTIONS, 1]);
});

// Breaks when the slow scans of a busy move leave new clients unlisted for several seconds.
Deno.test("only a long series of slow scans causes a rest", async () => {
  using node = machine();
  node.delay = 130;
  node.tracker.setState(ADDRESS, "serving");
  for (let port = 1; port <= 9; port++) {
    node.open = [key(port)];
    await node.tracker.tick();
  }
  assert.equal(node.scans, 8);
});

Deno.test("a failure lasts until the step succeeds for the same address, or for an hour", () => {
  const notes = [];
  const failures = new Failures("a", (note) => notes.push(note));
  const began = performance.now();
  for (const address of ["::1", "::2"]) failures.failed("notify", "filtered", address);
  failures.attempted("notify", began, "::1");
  failures.attempted("notify", Infinity, "::2");
  assert.deepEqual(failures.current(), [{ step: "notify", reason: "filtered" }]);
  assert.deepEqual(failures.current(performance.now() + 3600_000), []);
  failures.attempted("notify", Infinity, "::1");
  assert.deepEqual([failures.current(), notes.length], [[], 1]);
});

// Breaks when a client that answers only 500 tickles a second keeps some of its connections.
Deno.test("only a client with many connections gets a slow pass, which covers them all", async () => {
  const many = Array.from({ length: 1001 }, (_, n) => key(n + 1));
  const slow = (await Array.fromAsync(roundsFor([key6(1), ...many, key6(2)]))).slice(5);
  assert.ok(slow.every(({ pause, connections }) => pause >= 1000 && connections.length < 500));
  assert.deepEqual(slow.flatMap(({ connections }) => connections), many.toReversed());
});
