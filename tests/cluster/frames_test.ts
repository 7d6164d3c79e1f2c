import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import type { Frame } from "../../src/protocol/messages.ts";
import { whyTooLarge } from "../../src/config/sections/heartbeat_size.ts";
import { MAX_DATAGRAM, openFrame, signFrame } from "../../src/wire/frame.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

function settled(): World {
  const world = new World({ config: makeConfig() });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  return world;
}

function frames(world: World, from: string, to: string): { link: number; frame: Frame }[] {
  return world.recorded.filter((each) => each.frame.node === from && each.to === to);
}

Deno.test("a frame that arrives over both links is processed only once", () => {
  // Breaks when every message counts once per link.
  const world = settled();
  const { frames: counters, nodes } = world.view("b");
  assert.ok(counters.duplicate > 0);
  assert.equal(counters.olderIncarnation, 0);
  assert.deepEqual(nodes[0]?.links, [{ index: 0, up: true }, { index: 1, up: true }]);
});

Deno.test("the failure of one of two links is reported, and the node stays online", () => {
  // Breaks when liveness depends on one particular link.
  const world = settled();
  for (const [from, to] of [["a", "b"], ["b", "a"], ["a", "w"], ["w", "a"]]) {
    world.cuts.add(`${from}>${to}#0`);
  }
  world.run(3 * DEADTIME);
  const a = world.view("b").nodes[0]!;
  assert.equal(a.state, "online");
  assert.deepEqual(a.links.map(({ up }) => up), [false, true]);
  assert.ok(world.node("b").notes.some(({ rule, node }) => rule === "link-down" && node === "a"));
  assert.equal(world.owner(), "a");
});

Deno.test("replayed frames of a dead node do not keep it alive", () => {
  // Breaks when an attacker can prevent a failover by replaying heartbeats.
  const world = settled();
  const recorded = frames(world, "a", "b").slice(-200);
  world.crash("a");
  const end = world.now + 3 * DEADTIME;
  for (let i = 0; world.now < end; i++) {
    const { link, frame } = recorded[i % recorded.length]!;
    for (const each of [0, 1]) {
      world.event("b", { type: "frame", link: i % 3 ? link : each, frame });
      world.event("w", { type: "frame", link: i % 3 ? link : each, frame });
    }
    world.run(20);
  }
  assert.equal(world.view("b").nodes[0]?.state, "offline");
  assert.equal(world.owner(), "b");
  assert.ok(world.view("b").frames.replayed > 50);
});

Deno.test("frames recorded before the receiver started do not make their sender appear alive", () => {
  // Breaks when a replay convinces a restarted node that a dead owner is alive.
  const world = settled();
  const recorded = frames(world, "a", "w").slice(-100);
  world.crash("a");
  world.crash("w");
  world.start("w");
  for (let i = 0; i < 100; i++) {
    const { link, frame } = recorded[i % recorded.length]!;
    world.event("w", { type: "frame", link, frame });
    world.run(20);
  }
  assert.equal(world.view("w").nodes[0]?.state, "offline");
  assert.ok(world.view("w").frames.unconfirmed > 0);
});

Deno.test("frames from an older incarnation are dropped and counted once a newer one is known", () => {
  // Breaks when the heartbeats of a previous agent process are processed along with the current
  // ones.
  const world = settled();
  const recorded = frames(world, "a", "b").slice(-50);
  world.crash("a");
  world.run(100);
  world.start("a");
  world.run(2 * DEADTIME);
  for (const { link, frame } of recorded) world.event("b", { type: "frame", link, frame });
  const { frames: counters, nodes } = world.view("b");
  assert.equal(counters.olderIncarnation, recorded.length);
  assert.equal(nodes[0]?.incarnation, 2);
});

Deno.test("frames of nodes that the configuration does not name are dropped and counted", () => {
  const world = settled();
  const { frame } = frames(world, "a", "b").at(-1)!;
  world.event("b", { type: "frame", link: 0, frame: { ...frame, node: "stranger" } });
  world.event("b", { type: "frame", link: 0, frame: { ...frame, node: "b" } });
  assert.equal(world.view("b").frames.unknownNode, 2);
});

Deno.test("a failed peer is logged exactly once as late and once as dead", () => {
  const world = settled();
  world.crash("w");
  world.run(5 * DEADTIME);
  const about = world.node("a").notes.filter(({ node }) => node === "w").map(({ rule }) => rule);
  assert.deepEqual(about.filter((rule) => rule === "peer-late" || rule === "peer-dead"), [
    "peer-late",
    "peer-dead",
  ]);
  assert.equal(world.view("a").nodes[2]?.state, "offline");
  assert.deepEqual(world.view("a").quorum, {
    have: true,
    mode: "majority",
    votes: 2,
    expected: 3,
    needed: 2,
    missing: [{ node: "w", why: "dead" }],
  });
});

Deno.test("the largest heartbeat that a valid configuration can produce fits into a datagram", () => {
  // Breaks when the agent crashes because all groups fail together with long error messages.
  const noise = (seed: string) => createHash("sha512").update(seed).digest();
  const names = (count: number) =>
    Array.from({ length: count }, (_, i) => noise(`${i}`).toString("base64url").slice(0, 64));
  const shape = (count: number) => makeConfig({ volume: false, groups: names(count) });
  let most = 100;
  while (whyTooLarge(shape(most + 1)) === null) most++;
  const { frame } = frames(settled(), "a", "b").findLast(({ frame }) =>
    frame.body.type === "HEARTBEAT"
  )!;
  const each = (value: (name: string, n: number) => unknown, prefix = "") =>
    Object.fromEntries(
      names(most).map((name) => [prefix + name, value(name, noise(name).readUInt16BE())]),
    );
  const run = { node: "a".repeat(64), incarnation: 1_800_000_000_000 };
  const reason = (name: string) =>
    String.fromCharCode(
      ...noise(name).subarray(0, 4096 / most).values().map((n) => 0x4e00 + 77 * n),
    );
  const body = {
    ...frame.body,
    known: each((_, n) => ({ version: n, ballot: { n: 7 * n, ...run } }), "group:"),
    grants: each((_, n) => ({ ...run, epoch: 3 * n, seq: 123_456_789, window: 1000 })),
    asks: each((_, n) => 3 * n),
    failed: each((name, n) => ({ reason: reason(name), count: 3, againIn: n })),
    layout: each((name) => [noise(name).toHex().slice(0, 8)]),
    starting: names(most),
  };
  const key = new Uint8Array(32);
  const datagram = signFrame(1, key, "c", { ...frame, body } as Frame);
  assert.ok(JSON.stringify(body).length > MAX_DATAGRAM && datagram.length < 0.8 * MAX_DATAGRAM);
  const opened = openFrame(new Map([[1, key]]), "c", datagram).frame!;
  assert.deepEqual(JSON.parse(JSON.stringify(opened.body)), JSON.parse(JSON.stringify(body)));
});

Deno.test("a long frame that fits a datagram is compressed only for a node that supports compression", () => {
  const { frame } = frames(settled(), "a", "b").findLast(({ frame }) =>
    frame.body.type === "HEARTBEAT"
  )!;
  const long = { ...frame, body: { ...frame.body, unfit: "x".repeat(4000) } };
  const key = new Uint8Array(32);
  const [plain, short] = [false, true].map((inflates) => signFrame(1, key, "c", long, inflates));
  assert.ok(plain!.length > 4000 && short!.length < 1000);
  const keys = new Map([[1, key]]);
  assert.deepEqual(openFrame(keys, "c", short!), openFrame(keys, "c", plain!));
});

Deno.test("a node whose incarnation has gone backwards logs why its peers ignore it", () => {
  // Breaks when a lost state directory and a clock that was set back leave a node offline without
  // explanation.
  const world = settled();
  for (let i = 0; i < 3; i++) {
    world.crash("b");
    world.start("b");
    world.run(2 * DEADTIME);
  }
  world.crash("b");
  world.node("b").incarnation = 1;
  world.start("b");
  world.run(3 * DEADTIME);
  const said = world.node("b").notes.filter(({ rule }) => rule === "later-run");
  assert.equal(said.length, 1);
  assert.match(said[0]!.text, /agent on b, .* newer agent .* write 4 to the file "incarnation"/);
  assert.equal(world.view("a").nodes[1]?.state, "offline");
});

/** Returns the frame as a clone of its sender would send it, with a different incarnation. */
function fromCopy({ frame }: { readonly frame: Frame }, incarnation: number): Frame {
  return { ...frame, incarnation };
}

Deno.test("a clone of a running node does not displace it, and the duplicate is logged", () => {
  // Breaks when a higher incarnation replaces one that is still sending heartbeats.
  const world = settled();
  const epoch = world.view("a").groups[0]!.epoch;
  const speak = (milliseconds: number) => {
    const end = world.now + milliseconds;
    while (world.now < end) {
      const last = frames(world, "a", "b").findLast(({ frame }) => frame.incarnation === 1)!;
      for (const to of ["b", "w"]) {
        world.event(to, { type: "frame", link: 0, frame: fromCopy(last, 7) });
      }
      world.run(50);
    }
  };
  speak(5 * DEADTIME);
  assert.equal(world.owner(), "a");
  assert.equal(world.view("a").groups[0]!.epoch, epoch);
  assert.equal(world.view("b").nodes[0]?.incarnation, 1);
  const said = world.node("b").notes.filter(({ rule }) => rule === "two-machines");
  assert.equal(said.length, 1);
  assert.match(said[0]!.text, /Two machines are running as node a/);
  world.crash("a");
  speak(2 * DEADTIME);
  assert.equal(world.view("b").nodes[0]?.incarnation, 7, "the remaining machine is accepted");
});

Deno.test("a clone of a running node logs why its peers reject it", () => {
  const world = settled();
  world.crash("a");
  world.node("a").incarnation = 6;
  world.start("a");
  world.run(2 * DEADTIME);
  for (let seq = 1; seq < 4; seq++) {
    const last = frames(world, "b", "a").at(-1)!;
    const { body } = last.frame;
    if (body.type !== "HEARTBEAT") continue;
    const heard = { ...body.heard, a: { incarnation: 1, seq } };
    const frame = { ...last.frame, seq: last.frame.seq + seq, body: { ...body, heard } };
    world.event("a", { type: "frame", link: 0, frame });
    assert.ok(!world.node("a").notes.some(({ rule }) => rule === "earlier-run") || seq === 3);
    if (seq === 2) world.run(DEADTIME);
  }
  const said = world.node("a").notes.filter(({ rule }) => rule === "earlier-run");
  assert.equal(said.length, 1);
  assert.match(said[0]!.text, /b rejects .* already running as a/);
});
