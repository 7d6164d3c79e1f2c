/** Runs the observer of failovers on every node of simulated clusters. */
import assert from "node:assert/strict";
import type { ClusterState } from "../../src/cluster/cluster.ts";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { FailoverObserver, moveNote } from "../../src/status/failovers/observer.ts";
import type { Move } from "../../src/status/failovers/types.ts";
import { DEADTIME, KEEPALIVE, makeConfig, type Shape } from "../cluster/configs.ts";
import type { Wire } from "../cluster/devices.ts";
import { World } from "../cluster/world.ts";
import { view } from "../../src/cluster/view.ts";

/** A settled cluster in which `a` serves, with one observer for each agent process. */
class Observed extends World {
  readonly #observers = new Map<ClusterState, FailoverObserver>();

  constructor(seed: number, shape: Shape = {}, wire: Wire = (frame) => frame) {
    super({ config: makeConfig(shape), seed, wire });
    this.watch = () => {
      for (const { state } of this.nodes.values()) {
        if (state === null) continue;
        if (!this.#observers.has(state)) this.#observers.set(state, new FailoverObserver());
        this.#observers.get(state)!.observe(state, this.now);
      }
    };
    this.startAll();
    this.until("a serves", () => this.owner() === "a", 5 * DEADTIME);
    this.run(4 * DEADTIME);
  }

  record(node: string) {
    return this.#observers.get(this.node(node).state!)!.record(this.config.groups);
  }

  command(command: OperatorCommand): void {
    this.event("b", { type: "command", id: this.now, command });
  }

  /** Waits until `node` serves, and returns how long that took. */
  movesTo(node: string): number {
    const took = this.until(`${node} serves`, () => this.owner() === node, 8 * DEADTIME);
    this.run(3 * DEADTIME);
    return took;
  }

  /** Checks that each of the nodes has recorded exactly this move from `a` to `b`. */
  expectMove(nodes: readonly string[], kind: Move["kind"], cause: RegExp): Move[] {
    return nodes.map((node) => {
      const { recent } = this.record(node);
      assert.deepEqual(recent.map((it) => [it.kind, it.from, it.to]), [[kind, "a", "b"]], node);
      assert.match(recent[0]!.cause, cause, node);
      return recent[0]!;
    });
  }
}

const SEEDS = [1, 2, 3];

Deno.test("the survivors record a crash of the active node with its real downtime", () => {
  for (const seed of SEEDS) {
    const world = new Observed(seed);
    world.run(world.random() * KEEPALIVE);
    world.crash("a");
    const took = world.movesTo("b");
    for (const move of world.expectMove(["b", "w"], "failover", /^a stopped responding$/)) {
      assert.ok(Math.abs(move.downMs! - took) <= 2 * KEEPALIVE, `${move.downMs} and ${took}`);
      assert.match(move.text, /^Group web moved from a to b because a .*; down for \d\.\d s$/);
      assert.deepEqual([moveNote(move).level, moveNote(move).rule], ["warning", "failover"]);
    }
  }
});

Deno.test("every node records a planned move as a switchover", () => {
  const plans: [(world: Observed) => void, string[], RegExp][] = [
    [(it) => it.command({ type: "move", group: "web", to: "b" }), ["a", "b", "w"], /administrator/],
    [(it) => it.command({ type: "standby", node: "a", on: true }), ["a", "b", "w"], /standby mode/],
    [(it) => it.event("a", { type: "shutdown" }), ["b", "w"], /agent on a was stopped/],
  ];
  for (const seed of SEEDS) {
    for (const [plan, nodes, cause] of plans) {
      const world = new Observed(seed);
      plan(world);
      const took = world.movesTo("b");
      for (const { downMs } of world.expectMove(nodes, "switchover", cause)) {
        assert.ok(downMs !== null && downMs <= took + KEEPALIVE, `${downMs} and ${took}`);
      }
    }
  }
});

Deno.test("an active node that was cut off records the failover without a downtime", () => {
  for (const seed of SEEDS) {
    const world = new Observed(seed);
    world.cut("a", ["b", "w"]);
    world.movesTo("b");
    world.heal();
    world.run(4 * DEADTIME);
    const [own] = world.expectMove(["a"], "failover", /^a lost its lease$/);
    const [other] = world.expectMove(["b", "w"], "failover", /^a stopped responding$/);
    assert.deepEqual([own!.downMs, own!.epoch], [null, other!.epoch]);
  }
});

Deno.test("a witness that was cut off does not mistake a switchover for a failover", () => {
  const world = new Observed(1);
  world.cut("w", ["a", "b"]);
  world.run(2 * DEADTIME);
  world.command({ type: "move", group: "web", to: "b" });
  world.movesTo("b");
  world.heal();
  world.run(4 * DEADTIME);
  assert.deepEqual(world.record("w").recent, []);
  world.expectMove(["a", "b"], "switchover", /administrator/);
});

Deno.test("a failback is a switchover, and the totals count both kinds", () => {
  for (const seed of SEEDS) {
    const world = new Observed(seed, { failback: "now" });
    assert.deepEqual(world.record("w").totals.map(({ count }) => count), [0, 0]);
    world.crash("a");
    world.movesTo("b");
    world.start("a");
    world.movesTo("a");
    const { recent: [back, away], totals } = world.record("w");
    assert.equal(back!.cause, "a is its preferred node");
    // Breaks when the sum over the nodes counts a move twice, or not at all.
    const arrivals = (node: string) => world.record(node).totals.map((it) => it.arrivals ?? 0);
    assert.deepEqual(arrivals("b"), [1, 0]);
    assert.deepEqual(totals, [
      { group: "web", kind: "failover", count: 1, downMs: away!.downMs },
      { group: "web", kind: "switchover", count: 1, downMs: back!.downMs },
    ]);
  }
});

Deno.test("a failed resource is reported as the cause on every node", () => {
  for (const seed of SEEDS) {
    const world = new Observed(seed);
    world.event("a", { type: "failed", group: "web", reason: "nginx exited with code 1" });
    world.movesTo("b");
    world.expectMove(["a", "b", "w"], "failover", /^it failed on a: nginx exited with code 1$/);
  }
});

Deno.test("a planned move is no failover for a witness that learns of the release late", () => {
  // Breaks when a switchover of many groups, whose votes queue up, is notified as a failure.
  const world = new Observed(1);
  world.command({ type: "standby", node: "a", on: true });
  const register = world.node("w").state!.registers.get("group:web")!;
  Object.assign(register, { doubt: true, notBefore: world.node("w").state!.now + 2 * DEADTIME });
  world.movesTo("b");
  world.expectMove(["w"], "switchover", /standby mode/);
});

for (const quorum of ["survivor", "fencing", "majority"] as const) {
  Deno.test(`with two live voters (${quorum}), a delayed release is no failover`, () => {
    // Breaks when a lease counts as expired as soon as its owner has stopped renewing it.
    let isDelayed = false;
    const wire: Wire = (frame) =>
      isDelayed && frame.body.type === "ACCEPT" && frame.body.register !== "cluster" ? null : frame;
    const nodes = quorum === "majority" ? ["a", "b", "w"] : ["a", "b"];
    const world = new Observed(1, { quorum, nodes }, wire);
    if (quorum === "majority") world.crash("w");
    world.run(3 * DEADTIME);
    isDelayed = true;
    world.command({ type: "standby", node: "a", on: true });
    world.run(2 * KEEPALIVE);
    isDelayed = false;
    world.movesTo("b");
    world.expectMove(["a", "b"], "switchover", /standby mode/);
    assert.deepEqual(world.node("b").notes.filter(({ text }) => /has expired/.test(text)), []);
  });
}

Deno.test("the time in which a passive node received no heartbeats is not counted as downtime", () => {
  for (const unheard of [["a"], ["a", "w"]]) {
    const world = new Observed(1, { volume: false });
    for (const node of unheard) world.cuts.add(`${node}>b`);
    world.run(10 * DEADTIME);
    world.crash("a");
    world.run(KEEPALIVE);
    world.heal();
    const took = world.movesTo("b");
    const { downMs } = world.record("b").recent[0]!;
    if (unheard.length > 1) assert.equal(downMs, null);
    else assert.ok(Math.abs(downMs! - took) <= 3 * KEEPALIVE, `${downMs} and ${took}`);
  }
});

Deno.test("an unclean stop does not replace the failure that caused the stop", () => {
  const world = new Observed(1);
  const { epoch } = world.node("a").state!.groups.get("web")!;
  world.event("a", { type: "failed", group: "web", reason: "the port is in use" });
  world.event("a", { type: "stopped", group: "web", epoch, clean: false });
  world.movesTo("b");
  const state = world.node("w").state!;
  assert.deepEqual(view(state, state.now).groups[0]!.failed, {
    a: "the port is in use; then the group did not stop cleanly",
  });
});
