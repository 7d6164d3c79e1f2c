/** Tests adding a second replica to a volume that has been served without one. */

import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { Pair } from "./pair.ts";

const Write = RequestKind.Write;

/** Stops a Primary's agent cleanly, which empties its activity log and releases the group. */
function stop(pair: Pair, index: number): void {
  const node = pair.world.nodes[index]!;
  node.volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(50, []);
  pair.cluster.release(node);
  pair.settle(50, []);
  node.volume!.handleCommand({ type: "close" });
  pair.settle(50, []);
  assert.equal(pair.superblock(index).clean, true);
  pair.fail(index, false);
}

/** Starts alpha without a configured peer, writes one block, and returns its value. */
function writeAlone(pair: Pair): number {
  pair.cluster.forget(0);
  pair.world.start(0, false, true);
  pair.settle(50, [0]);
  pair.take(0);
  const write = pair.world.request(0, Write, 8);
  pair.settle(5000, [0]);
  assert.equal(write.answered, 0);
  assert.deepEqual(pair.cluster.register.upToDate, [pair.world.nodes[0].replicaId]);
  return write.value;
}

/**
 * Starts both nodes with two replicas configured, and asserts that beta joins and receives the
 * write.
 */
function joins(pair: Pair, value: number): void {
  pair.restart(0);
  pair.restart(1);
  pair.settle(50);
  pair.take(0);
  pair.settle(5000);
  assert.equal(pair.cluster.register.upToDate.length, 2);
  assert.equal(pair.world.nodes[1].disk.get(8), value);
}

Deno.test("writes from before a second replica was configured are copied to it", () => {
  // Both disks are new and have the same generation, and no dirty bit records the write.
  const pair = new Pair();
  pair.cluster.register.upToDate = [pair.world.nodes[0].replicaId];
  const value = writeAlone(pair);
  stop(pair, 0);
  joins(pair, value);
});

Deno.test("a replica that is removed from the configuration leaves the in-sync set, and catches up when it is added again", () => {
  const pair = Pair.settled();
  stop(pair, 0);
  pair.fail(1, false);
  const value = writeAlone(pair);
  pair.fail(0, false);
  joins(pair, value);
});
