/** The Primary stops waiting for a peer whose heartbeats have stopped too. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { SSD, TimedPair } from "./timed_disk.ts";

const [TIMEOUT, PATIENCE, TOLERANCE] = [6000, 1500, 500];

/** Returns a step that reports beta's node as down, as the cluster core does. */
function reportDown({ pair }: TimedPair): () => void {
  const report = { type: "peerDown", patience: PATIENCE, isEarly: false } as const;
  return () => pair.world.nodes[0].volume!.handleCommand(report);
}

/** The same for a node that is silent, but not dead yet. */
function reportSilent({ pair }: TimedPair): () => void {
  const report = { type: "peerDown", patience: TOLERANCE, isEarly: true } as const;
  return () => pair.world.nodes[0].volume!.handleCommand(report);
}

Deno.test("a write continues as soon as a silent peer is declared dead", () => {
  // Breaks when the session, or the grace period after it, outlasts the heartbeats.
  const timed = new TimedPair({ timeout: TIMEOUT });
  timed.pair.world.filter = () => false;
  const write = timed.write(0);
  timed.pair.settle(2 * PATIENCE);
  assert.equal(write.answered, null);
  timed.until(() => write.answered === 0, 50, reportDown(timed));
  assert.match(timed.lostSessions[0]!, /beta is down/);
});

Deno.test("a peer that only lacks heartbeats keeps its session, also during a slow flush", () => {
  const timed = new TimedPair({ timeout: TIMEOUT });
  timed.disks[1].speed = { ...SSD, latency: 5000 };
  timed.burst(1, () => [0, 1]);
  const flush = timed.pair.world.request(0, RequestKind.Flush);
  timed.pair.settle(2 * PATIENCE);
  const end = timed.now + 3 * TIMEOUT;
  timed.until(() => timed.now >= end, Infinity, reportDown(timed));
  assert.deepEqual([flush.answered, timed.lostSessions, timed.peerDisk], [0, [], "UpToDate"]);
});

Deno.test("a report of a dead peer expires", () => {
  const timed = new TimedPair({ timeout: TIMEOUT });
  reportDown(timed)();
  timed.pair.settle(2 * PATIENCE);
  timed.pair.world.filter = () => false;
  timed.write(0);
  timed.pair.settle(0.7 * TIMEOUT);
  assert.deepEqual(timed.lostSessions, []);
});

Deno.test("a silent peer keeps its session until a client has to wait for it", () => {
  const timed = new TimedPair({ timeout: TIMEOUT });
  timed.pair.world.filter = () => false;
  const end = timed.now + 4 * TOLERANCE;
  timed.until(() => timed.now >= end, Infinity, reportSilent(timed));
  assert.deepEqual(timed.lostSessions, []);
  const write = timed.write(0);
  timed.until(() => write.answered === 0, TOLERANCE / 2, reportSilent(timed));
  assert.match(timed.lostSessions[0]!, /beta has not responded on any link for 0.5 s/);
});

Deno.test("a slow flush is not taken for silence at the moment that heartbeats are missed", () => {
  // Breaks when the first PING follows the frame later than the report does.
  for (let delay = 0; delay < 3 * TOLERANCE; delay += 110) {
    const timed = new TimedPair({ timeout: TIMEOUT });
    timed.disks[1].speed = { ...SSD, latency: 4 * TOLERANCE };
    timed.burst(1, () => [0, 1]);
    const flush = timed.pair.world.request(0, RequestKind.Flush);
    const reportAt = timed.now + delay;
    timed.until(() => timed.now >= reportAt);
    timed.until(() => flush.answered === 0, TIMEOUT, reportSilent(timed));
    assert.deepEqual(timed.lostSessions, [], `reported after ${delay} ms`);
  }
});

Deno.test("the tolerance counts from the last answer of a peer that dies during a flush", () => {
  // Breaks when an answer to one message hides that another one is still unanswered.
  const timed = new TimedPair({ timeout: TIMEOUT });
  timed.disks[1].speed = { ...SSD, latency: 10 * TOLERANCE };
  timed.burst(1, () => [0, 1]);
  const flush = timed.pair.world.request(0, RequestKind.Flush);
  const diesAt = timed.now + 2 * TOLERANCE;
  timed.until(() => timed.now >= diesAt);
  timed.pair.world.filter = () => false;
  timed.until(() => timed.now >= diesAt + TOLERANCE);
  timed.until(() => flush.answered === 0, 50, reportSilent(timed));
});
