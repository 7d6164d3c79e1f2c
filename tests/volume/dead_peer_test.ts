/** The Primary stops waiting for a peer whose heartbeats have stopped too. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { SSD, TimedPair } from "./timed_disk.ts";

const [TIMEOUT, PATIENCE] = [6000, 1500];

/** Returns a step that reports beta's node as down, as the cluster core does. */
function reportDown({ pair }: TimedPair): () => void {
  return () => pair.world.nodes[0].volume!.handleCommand({ type: "peerDown", patience: PATIENCE });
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
