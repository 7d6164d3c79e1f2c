import assert from "node:assert/strict";
import { CHUNK_BLOCKS } from "../../src/sim/checks/store_watch.ts";
import {
  CHUNK_BYTES,
  emptyStore,
  encodeHeader,
  findHeader,
  HEADER_BYTES,
  slotOffset,
  slotsIn,
  TABLE_OFFSET,
} from "../../src/snapshot/format.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { Story } from "./story.ts";

for (const protocol of ["A", "C"] as const) {
  Deno.test(`protocol ${protocol}: both replicas take a snapshot between the same two writes`, () => {
    const story = new Story(16, { protocol });
    story.write(0, 1);
    const before = story.begin(0);
    const result = story.create(0, "one");
    story.write(0, 1);
    assert.equal(result(), null);
    assert.equal(story.sites[1].images.get("one")!.get(0), before.value);
    for (const index of [0, 1]) story.check(index, "one", 0, 1, 2);
  });
}

Deno.test("snapshots share copies, and a deletion frees only those that no other one reads", () => {
  const story = new Story();
  const used = () => story.sites[1].layer!.report().store!.usedBytes / CHUNK_BYTES;
  story.snapshot("one");
  story.write(0);
  story.snapshot("two");
  story.write(0, 1, 1);
  assert.equal(used(), 3);
  story.order(1, { what: "delete", name: "two" });
  story.check(1, "one", 0, 1);
  assert.deepEqual([used(), story.names], [2, [["one"], ["one"]]]);
});

Deno.test("changes are known by block across a deleted snapshot, and by chunk after a restart", () => {
  const story = new Story();
  for (const [block, name] of ["one", "two", "three"].entries()) {
    story.snapshot(name);
    story.world.request(0, RequestKind.Write, 2 * block);
    story.pair.settle(20);
  }
  story.order(0, { what: "delete", name: "two" });
  story.pair.settle(20);
  const masks = () => [0, 1].map(story.sites[1].layer!.changes("one", "three"));
  assert.deepEqual(masks(), [0b101, 0]);
  story.restartSecondary();
  assert.deepEqual(masks(), [0xffff, 0]);
});

Deno.test("a full store drops its oldest snapshot without delaying the write", () => {
  const story = new Story(4);
  story.snapshot("one");
  story.write(0, 1, 2);
  story.snapshot("two");
  story.write(0, 1, 2);
  assert.deepEqual(story.names, [["two"], ["two"]]);
  story.check(0, "two", 0, 1, 2);
  assert.match(story.world.nodes[0].report!.store!.lastDrop!, /one on alpha .* store is full/);
});

for (const index of [0, 1]) {
  Deno.test(`a store that hangs on node ${index} costs neither a write nor the session`, () => {
    const story = new Story();
    story.snapshot("one");
    story.sites[index]!.store.hangs = true;
    const write = story.begin(0);
    story.pair.settle(1100);
    assert.equal(write.answered, 0);
    story.write(1);
    assert.deepEqual(story.names[index], []);
    story.check(1 - index, "one", 0, 1);
    story.sites[index]!.store.repair();
    story.pair.settle(31_000);
    assert.equal(story.snapshot("two"), null);
    assert.deepEqual(story.names[index], ["two"]);
    assert.ok(!story.world.nodes[0].notes.some(({ rule }) => rule === "session-lost"));
  });
}

/** Work that still finishes while the store hangs. Chunk 1 has already been preserved. */
const OTHER_WORK: Record<string, (story: Story, index: number, round: number) => void> = {
  "writes between failing cuts": (story, index, round) => {
    // The disk finishes each write only when the next cut is already waiting for it.
    story.world.diskMay = (node) => node !== index;
    story.begin(1);
    story.pair.settle(10);
    story.create(0, `cut${round}`);
    story.pair.settle(10);
    story.world.diskMay = () => true;
  },
  "reads of a snapshot": (story, index) => story.verify(index, "one", 2 * CHUNK_BLOCKS),
};

for (const [what, work] of Object.entries(OTHER_WORK)) {
  for (const index of [0, 1]) {
    Deno.test(`${what} do not prolong the wait for a hung store on node ${index}`, () => {
      const story = new Story();
      story.snapshot("one");
      story.write(1);
      story.sites[index]!.store.hangs = true;
      const write = story.begin(0);
      const deadline = story.world.now + 1200;
      story.pair.settle(400);
      for (let round = 0; story.world.now < deadline; round++) {
        work(story, index, round);
        story.pair.settle(100);
      }
      assert.equal(write.answered, 0);
      assert.deepEqual(story.names[index], []);
    });
  }
}

Deno.test("the time that a write spends behind a cut on a slow disk does not fail the store", () => {
  const story = new Story();
  const { world, pair } = story;
  let busyUntil = 0;
  world.diskMay = (node, what) => {
    if (node !== 0 || what !== "disk write") return true;
    if (world.now < busyUntil) return false;
    busyUntil = world.now + 200;
    return true;
  };
  story.sites[0].store.latency = 50;
  for (let chunk = 0; chunk < 10; chunk++) story.begin(chunk);
  pair.settle(20);
  const result = story.create(0, "one");
  const write = story.begin(10);
  pair.settle(1500);
  assert.equal(result(), undefined);
  pair.settle(2000);
  assert.deepEqual([result(), write.answered, story.names], [null, 0, [["one"], ["one"]]]);
});

/** Returns the time for 300 writes to new chunks, each of which waits for the previous one. */
function writeInTurn({ world, pair }: Story, primary: number): number {
  const began = world.now;
  for (let chunk = 0; chunk < 300; chunk++) {
    const write = world.request(primary, RequestKind.Write, chunk * CHUNK_BLOCKS);
    while (write.answered !== 0 && world.now < began + 60_000) pair.settle(10);
    assert.equal(write.answered, 0);
  }
  assert.ok(!world.nodes[primary]!.notes.some(({ rule }) => rule === "session-lost"));
  return world.now - began;
}

for (const role of ["Primary", "Secondary", "survivor"]) {
  Deno.test(`a steadily slow store on the ${role} is given up, although each write is in time`, () => {
    const story = new Story(300);
    const index = role === "Primary" ? 0 : 1;
    story.snapshot("one");
    story.sites[index].store.latency = 400;
    if (role === "survivor") {
      story.pair.fail(0, true);
      story.pair.take(1);
    }
    assert.ok(writeInTurn(story, role === "survivor" ? 1 : 0) < 16_000);
    assert.deepEqual([story.names[index], story.names[1 - index]], [[], ["one"]]);
  });
}

Deno.test("a store as slow as a hard disk keeps its snapshots under constant load", () => {
  const story = new Story(300);
  story.snapshot("one");
  story.sites[1].store.latency = 30;
  assert.ok(writeInTurn(story, 0) > 16_000);
  assert.deepEqual(story.names, [["one"], ["one"]]);
});

for (const [index, role] of ["Primary", "Secondary"].entries()) {
  Deno.test(`a burst of writes keeps the snapshots on the hard disk of the ${role}`, () => {
    // Breaks when a wait counts from its start, and not from the last progress of the copying.
    const story = new Story(400);
    const { world, pair } = story;
    story.snapshot("one");
    let busyUntil = 0;
    world.diskMay = (node, what) => {
      if (node !== index || what !== "disk chunk") return true;
      if (world.now < busyUntil) return false;
      busyUntil = world.now + 10;
      return true;
    };
    const began = world.now;
    const writes = Array.from(
      { length: 400 },
      (_, chunk) => world.request(0, RequestKind.Write, chunk * CHUNK_BLOCKS),
    );
    while (writes.some(({ answered }) => answered !== 0) && world.now < began + 20_000) {
      pair.settle(10);
    }
    assert.ok(world.now - began > 3900 && writes.every(({ answered }) => answered === 0));
    assert.deepEqual(story.names, [["one"], ["one"]]);
    assert.ok(!world.nodes[0].notes.some(({ rule }) => rule === "session-lost"));
  });
}

Deno.test("a replica whose store never opens takes over and serves", () => {
  const story = new Story();
  const { pair, world } = story;
  story.snapshot("one");
  story.restartSecondary(() => story.sites[1].store.hangs = true);
  pair.fail(0, true);
  pair.take(1);
  pair.settle(100);
  const write = world.request(1, RequestKind.Write, 0);
  pair.settle(1100);
  assert.deepEqual([write.answered, pair.superblock(1).store], [0, undefined]);
});

Deno.test("a silent store is reported as hung before it fails, so that a restart is refused", () => {
  const story = new Story();
  const { store } = story.sites[1];
  const report = () => story.world.nodes[1].report!.store!;
  story.snapshot("one");
  store.hangs = true;
  story.snapshot("two");
  story.pair.settle(1100);
  assert.deepEqual([report().hung, report().failure], [true, undefined]);
  store.repair();
  story.pair.settle(100);
  assert.deepEqual([report().hung, story.names[1]], [undefined, ["one", "two"]]);
});

Deno.test("a write bypasses a failed store only after the replica's metadata has invalidated that store", () => {
  const story = new Story();
  story.write(1);
  story.snapshot("one");
  story.sites[1].store.errno = 5;
  story.world.diskMay = (node, what) => node === 0 || what !== "disk meta";
  story.begin(0);
  story.pair.settle(20);
  story.begin(1);
  const before = new Map(story.world.nodes[1].disk.cache);
  story.pair.settle(20);
  assert.deepEqual(story.world.nodes[1].disk.cache, before);
});

Deno.test("a read notices that its chunk was overwritten meanwhile", () => {
  const story = new Story();
  story.snapshot("one");
  story.verify(0, "one", 0);
  const slowRead = story.world.pending.pop()!;
  story.write(0);
  slowRead.run();
  story.pair.settle(20);
  assert.equal(story.verified, 1);
});

const INTERRUPTED: Record<string, (story: Story) => void> = {
  "a write": () => {},
  "a deletion": (story) => story.order(0, { what: "delete", name: "one" }),
  "a second snapshot": (story) => {
    story.world.diskMay = (_, what) => what !== "disk flush";
    story.create(0, "two");
  },
};
for (const [what, begin] of Object.entries(INTERRUPTED)) {
  Deno.test(`the Secondary may crash after any operation of ${what}`, () => {
    for (let run = 0; run < 48; run++) {
      const story = new Story(16, { seed: run, volatileCache: true });
      const { world, sites: [, site] } = story;
      story.write(0, 1, 2);
      story.snapshot("one");
      begin(story);
      story.begin(0);
      for (let step = 0; step < run / 4; step++) {
        while (world.deliver(1));
        const places = world.pending.flatMap(({ node }, place) => node === 1 ? [place] : []);
        if (places.length > 0) world.perform(world.random.pick(places));
      }
      world.diskMay = () => true;
      story.restartSecondary(() => {}, run % 2 === 0);
      if (what !== "a deletion") assert.equal(site.names[0], "one");
      story.write(0);
      story.snapshot("three");
      story.write(0, 1);
      for (const name of site.names) story.check(1, name, 0, 1, 2);
    }
  });
}

Deno.test("the serial number of a snapshot that never reached the header is not reused", () => {
  const story = new Story();
  story.write(0);
  story.snapshot("one");
  story.world.diskMay = (node, what) => node === 0 || what !== "disk meta";
  story.snapshot("two");
  story.snapshot("three");
  story.write(0);
  story.restartSecondary(() => story.world.diskMay = () => true);
  story.snapshot("four");
  for (const name of ["one", "four"]) story.check(1, name, 0);
});

Deno.test("a replica that is being resynchronized takes no part in a snapshot", () => {
  const story = new Story();
  story.world.setLink(false);
  story.pair.settle(3000);
  story.write(0);
  story.world.diskMay = (_, what) => what !== "disk read";
  story.world.setLink(true);
  while (story.world.nodes[1].report!.peers[0]!.connection !== "SyncTarget") story.pair.settle(10);
  assert.equal(story.snapshot("one"), null);
  assert.deepEqual(story.names.map((names) => names.includes("one")), [true, false]);
});

Deno.test("an agent that runs without the store voids its snapshots", () => {
  const story = new Story();
  story.snapshot("one");
  story.restartSecondary(() => story.sites[1].store.isConfigured = false);
  story.write(0);
  assert.equal(story.snapshot("two"), null);
  story.restartSecondary(() => story.sites[1].store.isConfigured = true);
  assert.deepEqual(story.names, [["one", "two"], []]);
});

const DAMAGE: Record<string, [(bytes: Uint8Array, old: Uint8Array) => void, string[]]> = {
  "one damaged header": [(bytes) => bytes.fill(7, 0, HEADER_BYTES), ["one", "two"]],
  "a zeroed sector in its table": [(bytes) => bytes.fill(0, TABLE_OFFSET, TABLE_OFFSET + 512), []],
  "the content of an older copy": [(bytes, old) => bytes.set(old), []],
  "a damaged slot": [(bytes) => bytes[slotOffset(16, 0)]! ^= 1, ["two"]],
};
for (const [what, [damage, left]] of Object.entries(DAMAGE)) {
  Deno.test(`a store with ${what} keeps only the snapshots that are exact`, () => {
    const story = new Story();
    const [, site] = story.sites;
    story.snapshot("one");
    const old = site.store.bytes.slice();
    story.write(0);
    story.snapshot("two");
    site.store.isDamaged = true;
    story.restartSecondary(() => damage(site.store.bytes, old));
    story.verify(1, "one", 0);
    story.snapshot("new");
    assert.deepEqual(site.names, [...left, "new"]);
  });
}

Deno.test("the snapshots of another cluster are kept, and so are those of a renamed one", () => {
  for (const isRenamed of [false, true]) {
    const story = new Story();
    story.snapshot("one");
    const { bytes } = story.sites[1].store;
    const { header, sequence } = findHeader(bytes)!;
    const tokens = isRenamed ? header.tokens : ["other"];
    bytes.set(encodeHeader({ ...header, cluster: "other", tokens }, sequence + 1));
    story.sites[1].store.isDamaged = true;
    story.restartSecondary();
    assert.deepEqual(story.sites[1].names, isRenamed ? ["one"] : []);
    assert.equal(findHeader(bytes)!.header.snapshots.length, 1);
  }
});

Deno.test("foreign data and the store of another volume are never overwritten", () => {
  for (const start of [new Uint8Array(TABLE_OFFSET).fill(7), emptyStore("other")]) {
    const story = new Story();
    const { bytes } = story.sites[1].store;
    bytes.set(start);
    story.sites[1].store.isDamaged = true;
    const before = bytes.slice();
    story.restartSecondary();
    story.snapshot("one");
    story.write(0);
    assert.deepEqual([story.names, bytes], [[["one"], []], before]);
  }
});

Deno.test("TRIM is ignored while a snapshot exists, and zeroing leaves the snapshot intact", () => {
  const story = new Story();
  story.write(0, 1);
  story.snapshot("one");
  const requests = [story.begin(0, RequestKind.Trim), story.begin(1, RequestKind.Zero)];
  story.pair.settle(20);
  assert.deepEqual(requests.map(({ answered }) => answered), [0, 0]);
  const { disk } = story.world.nodes[1];
  assert.deepEqual(requests.map(({ blocks }) => disk.get(blocks[0]!) === 0), [false, true]);
  story.check(1, "one", 0, 1);
});

Deno.test("names are unique, and 64 snapshots with the longest names fit into the header", () => {
  const story = new Story();
  const label = { id: "0".repeat(16), at: 2e12, kind: "manual", frozen: false };
  for (let i = 0; i < 64; i++) {
    story.order(0, { what: "cut", label: { ...label, name: `${i}`.padEnd(64, "x") } });
    story.pair.settle(10);
  }
  assert.match(story.snapshot("0".padEnd(64, "x"))!, /already exists/);
  assert.match(story.snapshot("more")!, /limit of 64/);
  story.restartSecondary();
  assert.equal(story.names[1]!.length, 64);
});

Deno.test("the slots fit into a store of any size", () => {
  for (const bytes of [1 << 20, 352_387_072, 20e9, 2 ** 40, 2 ** 44]) {
    const slots = slotsIn(bytes);
    assert.ok(slots > 0 && slotOffset(slots, slots) <= Math.min(bytes, 2 ** 40));
  }
});
