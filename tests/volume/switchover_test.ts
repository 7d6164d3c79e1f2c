/** The costs of a switchover, and the first write while the new Primary is still connecting. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { Pair } from "./pair.ts";

function writeBeforeConnection() {
  const pair = Pair.settled({ timeout: 8000 });
  const [alpha] = pair.world.nodes;
  alpha.volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(100);
  pair.cluster.release(alpha);
  pair.settle(50);
  pair.world.setLink(false);
  pair.take(1);
  const write = pair.world.request(1, RequestKind.Write, 1);
  return { pair, write, version: pair.cluster.register.version };
}

Deno.test("a switchover does not degrade a volume whose link needs a moment to connect", () => {
  const { pair, write, version } = writeBeforeConnection();
  pair.settle(200);
  pair.world.setLink(true);
  pair.settle(2000);
  assert.equal(write.answered, 0);
  assert.equal(pair.cluster.register.version, version);
});

Deno.test("after a switchover, an unreachable peer delays a write by an eighth of the timeout", () => {
  const { pair, write } = writeBeforeConnection();
  pair.settle(1200);
  assert.equal(write.answered, 0);
  assert.equal(pair.cluster.register.upToDate.length, 1);
});

/** Runs all I/O while the clock stands still, so that no timer can help. Lists what was done. */
function runWithoutTime({ world }: Pair): string[] {
  const steps: string[] = [];
  world.onDeliver = (_to, message) => {
    const isFlush = "kind" in message && message.kind === FrameKind.Flush;
    steps.push("type" in message ? message.type : isFlush ? "FLUSH" : "frame");
  };
  for (;;) {
    for (const { volume } of world.nodes) volume!.tick(world.now);
    const [next] = world.pending;
    if (next !== undefined) {
      steps.push(`${world.nodes[next.node]!.name} ${next.what}`);
      world.perform(0);
    } else if (!world.deliver(0) && !world.deliver(1)) return steps;
  }
}

/** Returns a pair whose replicas have an unflushed write to block 1. */
function busyPair(): Pair {
  const pair = Pair.settled({ volatileCache: true });
  pair.world.request(0, RequestKind.Write, 1);
  pair.settle(20);
  return pair;
}

function demoteAlpha(pair: Pair): string[] {
  pair.world.nodes[0].volume!.handleCommand({ type: "demote", forced: false });
  return runWithoutTime(pair);
}

/** Moves the group to beta. Only the `informed` nodes receive the record. */
function promoteBeta({ world: { nodes }, cluster }: Pair, informed = [1, 0]): void {
  cluster.release(nodes[0]);
  cluster.apply(0);
  cluster.take(nodes[1]);
  cluster.apply(0);
  for (const index of informed) cluster.read(nodes[index]!);
}

// Breaks when a switchover gains a sync or a round trip, or begins to wait for a timer.
Deno.test("a switchover needs exactly these syncs and round trips, and no fixed wait", () => {
  const pair = busyPair();
  assert.deepEqual(demoteAlpha(pair), [
    ...["alpha disk flush", "FLUSH", "beta disk flush", "frame"],
    ...["alpha disk meta", "alpha disk meta"],
  ]);
  promoteBeta(pair);
  assert.deepEqual(runWithoutTime(pair), [
    ...["beta disk meta", "alpha disk meta", "beta disk meta", "alpha disk meta"],
    ...["beta dial", "HELLO", "WELCOME", "DIRTY"],
    // Only the first switchover stores the peer's id and the first mark.
    ...["beta disk meta", "beta disk meta", "SYNC", "SYNCREADY"],
    ...["RECORD", "alpha disk meta", "alpha disk meta"],
  ]);
  const write = pair.world.request(1, RequestKind.Write, 1);
  assert.deepEqual(
    runWithoutTime(pair),
    ["beta disk meta", "beta disk write", "frame", "alpha disk write", "frame"],
  );
  assert.equal(write.answered, 0);
});

// Breaks when HELLO relies on a record that the replica has not received.
Deno.test("a replica that has not learned of the switchover stores the epoch before WELCOME", () => {
  const pair = busyPair();
  demoteAlpha(pair);
  promoteBeta(pair, [1]);
  assert.match(runWithoutTime(pair).join(), /HELLO,alpha disk meta,alpha disk meta,WELCOME/);
  assert.equal(pair.superblock(0).epoch, pair.cluster.register.epoch);
});

// Breaks when a promotion trusts a flush that does not cover every write.
for (const moment of ["after", "during", "after, with a restart"]) {
  Deno.test(`a promotion flushes a write that an earlier flush missed (${moment})`, () => {
    const pair = busyPair();
    const { world } = pair;
    if (moment === "during") world.diskMay = (_node, what) => what !== "disk flush";
    world.request(0, RequestKind.Flush);
    pair.settle(20);
    const { value } = world.request(0, RequestKind.Write, 2);
    pair.settle(20);
    world.diskMay = () => true;
    pair.settle(20);
    pair.fail(0, true);
    if (moment.includes("restart")) {
      pair.fail(1, false);
      pair.restart(1);
      pair.settle(20);
    }
    const { stable } = world.nodes[1].disk;
    assert.notEqual(stable.get(2), value);
    pair.take(1);
    assert.equal(stable.get(2), value);
  });
}

for (const victim of [0, 1]) {
  Deno.test(`node ${victim} may lose power after any step of the promotion`, () => {
    for (let steps = 0, hasMore = true; hasMore; steps++) {
      const pair = busyPair();
      const { world } = pair;
      const value = world.nodes[0].disk.get(1);
      demoteAlpha(pair);
      promoteBeta(pair);
      for (let left = steps; left > 0; left--) {
        hasMore = world.pending[0] ? world.perform(0) : world.deliver(0) || world.deliver(1);
      }
      pair.fail(victim, true);
      pair.restart(victim, true);
      pair.settle(20);
      if (victim === 1) pair.take(0);
      pair.settle(2000);
      assert.deepEqual(world.nodes.map(({ disk }) => disk.stable.get(1)), [value, value]);
      assert.deepEqual(world.nodes.map(({ report }) => report!.disk), ["UpToDate", "UpToDate"]);
    }
  });
}
