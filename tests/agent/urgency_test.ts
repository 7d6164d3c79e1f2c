/** Housekeeping waits for the steps of a move, but not for ever. No test limits a duration. */
import assert from "node:assert/strict";
import { Exchange } from "../../src/agent/exchange/exchange.ts";
import { HealthWatch } from "../../src/agent/health/health_watch.ts";
import { createMembership } from "../../src/cluster/state/peer_state.ts";
import { markUrgentStep, MAX_POSTPONEMENT_MS, Postponement } from "../../src/os/process/urgency.ts";
import { makeConfig } from "../cluster/configs.ts";
import { HEALTHY } from "../status/fixtures.ts";
import { until } from "../wait.ts";
import { ConnectionLists } from "../../src/agent/connections/connection_lists.ts";

/** Simulates a move whose steps never end. */
function endlessMove(): Disposable {
  markUrgentStep(Infinity);
  return { [Symbol.dispose]: () => markUrgentStep(-Infinity) };
}

Deno.test("a task waits until the steps of a move have ended, and at most for 100 ms", () => {
  using _move = endlessMove();
  const task = new Postponement();
  markUrgentStep(1000);
  assert.deepEqual([task.next(1005), task.next(1020)], [15, 0]);
  const delays = [2000, 2045, 2090, 2100, 2110].map((now) => (markUrgentStep(now), task.next(now)));
  assert.deepEqual(delays, [20, 20, 10, 0, 20]);
});

// Breaks when a status document is built between the votes of a switchover, or is never built.
Deno.test("the evaluation of the health is postponed during a move", async () => {
  using _move = endlessMove();
  const times = [performance.now()];
  const document = () => (times.push(performance.now()), HEALTHY);
  const watch = new HealthWatch(makeConfig(), "a", {
    document,
    opening: () => null,
    announce() {},
  });
  watch.hurry();
  await until("the health is evaluated", () => times.length > 1).finally(() => watch.close());
  assert.ok(times[1]! - times[0]! >= MAX_POSTPONEMENT_MS);
});

// Breaks when events are encrypted and copied between the votes of a switchover, or never are.
Deno.test("the exchange of events is postponed during a move", async () => {
  using _move = endlessMove();
  const config = makeConfig();
  const membership = createMembership(config.nodes, "a", 0);
  Object.assign(membership.peers.get("b")!, { liveness: "alive", heartbeat: {} });
  const times = [performance.now()];
  const exchange = new Exchange(
    {
      state: { self: { node: "a", incarnation: 1 }, config, membership },
      keys: { keysFor: () => ({ active: 1, keys: new Map([[1, new Uint8Array(32)]]) }) },
      links: { sendExchange: () => void times.push(performance.now()) },
    },
    { newest: () => [], last: 0, watch() {} },
    { subscribe: () => () => {} },
    new ConnectionLists({ copied() {}, inherited() {}, overflowed() {} }),
  );
  await until("a message is sent", () => times.length > 1).finally(() => exchange.close());
  assert.ok(times[1]! - times[0]! >= MAX_POSTPONEMENT_MS);
});
