/** Which events share a step of the core, and how long they wait for it. */
import assert from "node:assert/strict";
import { createCluster } from "../../src/cluster/cluster.ts";
import { EventQueue } from "../../src/cluster/event_queue.ts";
import type { ClusterEvent } from "../../src/protocol/events.ts";
import { makeConfig } from "./configs.ts";

const TICK: ClusterEvent = { type: "tick" };
const started = (n: number): ClusterEvent => ({ type: "started", group: `g${n}`, epoch: 1 });

function queueOf(count: number): EventQueue {
  const config = makeConfig({ groups: Array.from({ length: count - 1 }, (_, n) => `g${n}`) });
  const own = { node: "a", incarnation: 1, voterId: "voter-a" };
  return new EventQueue(createCluster({ config, ...own, now: 0, seed: 1, log: [] }));
}

function stepsAt(queue: EventQueue, now: number): ClusterEvent[][] {
  const batch = queue.take(now);
  return batch === null ? [] : [batch, ...stepsAt(queue, now)];
}

Deno.test("in a small cluster, every event is processed immediately in a separate step", () => {
  const queue = queueOf(7);
  for (const n of [1, 2]) queue.add(started(n), 0);
  assert.deepEqual(stepsAt(queue, 0), [[started(1)], [started(2)]]);
});

Deno.test("the events of many groups share a step, which later events do not postpone", () => {
  const queue = queueOf(80);
  for (const n of [1, 9]) queue.add(started(n), n);
  assert.deepEqual([queue.dueAt, stepsAt(queue, 10)], [11, []]);
  assert.deepEqual([stepsAt(queue, 11), queue.dueAt], [[[started(1), started(9)]], Infinity]);
});

Deno.test("a node-wide event is processed immediately, and no event replaces another", () => {
  const queue = queueOf(80);
  for (const event of [started(1), started(2), started(1), TICK]) queue.add(event, 0);
  assert.deepEqual(stepsAt(queue, 0), [[started(1), started(2)], [started(1)], [TICK]]);
});
