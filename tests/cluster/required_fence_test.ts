/** Groups with `requires_fence` in quorum mode `majority`. */
import assert from "node:assert/strict";
import { restartInPlace } from "../../src/sim/machine/restart.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { FENCE_FAILS, FENCE_WORKS } from "./devices.ts";
import {
  CHECKED,
  edited,
  execute,
  logged,
  reason,
  restartAgent,
  runsAndStays,
  started,
  submit,
} from "./operator.ts";
import type { World } from "./world.ts";
import { sized } from "../size.ts";

const fenced = (shape: Shape = { volume: false }) =>
  edited(makeConfig(shape), "fenced", ({ name }) => name === "web" ? { requiresFence: true } : {});

/**
 * A world with a shared disk, which a node holds from its start of the group until it has stopped the
 * group in order or has lost power. Every fence is recorded as "by>target".
 */
function shared(config = fenced(), options = {}): { world: World; fences: string[] } {
  const world = started(config, { ...CHECKED, ...options });
  const fences: string[] = [];
  const [holders, targets] = [new Set<string>(), new Set<string>()];
  world.fenceDevice = (target, by) => {
    fences.push(`${by}>${target}`);
    targets.add(target);
    return FENCE_WORKS;
  };
  world.watch = () => {
    for (const [name, { state }] of world.nodes) {
      const phase = state?.groups.get("web")?.phase;
      if (phase === "starting" || phase === "running") holders.add(name);
      if (phase === "releasing" || state === null && targets.delete(name)) holders.delete(name);
    }
    assert.ok(holders.size <= 1, `${[...holders]} both hold the disk\n${world.recentEvents()}`);
  };
  world.run(1);
  return { world, fences };
}

Deno.test("a crashed owner is fenced once, and only its groups with requires_fence wait for that", () => {
  const world = started(fenced({ groups: ["app"] }));
  assert.ok(runsAndStays(world, ["web", "app"], 3 * DEADTIME));
  world.fenceDevice = () => ({ offAt: 100, answersAt: 3 * DEADTIME, confirmed: true });
  world.crash("a");
  world.run(2.5 * DEADTIME);
  assert.deepEqual([world.owner("web"), world.owner("app")], [null, "b"]);
  assert.match(reason(world, "b"), /requires fencing/);
  assert.equal(world.view("b").quorum.fence?.state, "pending");
  world.run(2 * DEADTIME);
  assert.deepEqual([world.owner("web"), logged(world, "fence")], ["b", 1]);
  assert.equal(world.view("b").quorum.fence, undefined);
});

Deno.test("a failed fence is retried, and confirm-off can replace it", () => {
  const world = started(fenced());
  world.fenceDevice = () => FENCE_FAILS;
  assert.match(execute(world, "b", { type: "confirmOff", node: "a" })!, /still sending heartbeats/);
  world.crash("a");
  world.run(10 * DEADTIME);
  assert.equal(world.owner(), null);
  assert.ok(logged(world, "fence-failed") >= 2);
  assert.equal(world.view("b").quorum.fence?.node, "a");
  assert.match(execute(world, "w", { type: "confirmOff", node: "a" })!, /no group on w is waiting/);
  assert.equal(execute(world, "b", { type: "confirmOff", node: "a" }), null);
  assert.ok(runsAndStays(world, ["web"], DEADTIME));
});

Deno.test("an owner that returns while its fence fails resumes the group", () => {
  const world = started(fenced());
  world.fenceDevice = () => FENCE_FAILS;
  world.cut("a", ["b", "w"]);
  world.run(5 * DEADTIME);
  world.heal();
  assert.ok(runsAndStays(world, ["web"], 5 * DEADTIME));
  assert.deepEqual([world.owner(), world.view("b").quorum.fence], ["a", undefined]);
});

Deno.test("a confirmation does not cover an owner that has rebooted and started the group again", () => {
  const world = started(fenced());
  world.fenceDevice = () => ({ offAt: 100, answersAt: 8 * DEADTIME, confirmed: true });
  world.crash("a");
  world.run(2 * DEADTIME);
  world.start("a");
  world.until("a serves again", () => world.owner() === "a", 4 * DEADTIME);
  world.fenceDevice = () => FENCE_FAILS;
  world.crash("a");
  world.run(15 * DEADTIME);
  assert.deepEqual([logged(world, "fence-confirmed"), world.owner()], [1, null]);
});

Deno.test("planned work fences no node", () => {
  const { world, fences } = shared();
  assert.equal(execute(world, "a", { type: "move", group: "web", to: "b" }), null);
  restartAgent(world, "b");
  assert.equal(execute(world, "w", { type: "standby", node: "a", on: true }), null);
  restartAgent(world, "w");
  assert.deepEqual([world.owner(), fences], ["b", []]);
});

Deno.test("a slow restart in place fences no node, even if only the witness hears of it", () => {
  for (const cut of [[], ["b"]]) {
    const { world, fences } = shared(fenced(), { guards: true });
    world.cut("a", cut);
    world.run(2 * DEADTIME);
    restartInPlace(world.node("a").agent!, () => {});
    world.until("the agent has ended", () => world.node("a").agent === null, 3 * DEADTIME);
    world.run(2.5 * DEADTIME);
    world.start("a");
    assert.ok(runsAndStays(world, ["web"], 3 * DEADTIME));
    assert.deepEqual([world.owner(), fences], ["a", []]);
  }
});

Deno.test("an owner whose stop failed is fenced, but not if the quorum needs its vote", () => {
  for (const hasWitness of [true, false]) {
    const { world, fences } = shared();
    if (!hasWitness) world.crash("w");
    world.run(2 * DEADTIME);
    const group = world.node("a").state!.groups.get("web")!;
    submit(world, "a", { type: "move", group: "web", to: "b" });
    const check = world.watch!;
    world.watch = () => {
      if (group.phase === "stopping") {
        world.node("a").agent!.dispatch({ type: "stopped", group: "web", epoch: 1, clean: false });
      }
      check();
    };
    world.allowsSplitBrain = true;
    world.run(12 * DEADTIME);
    assert.deepEqual([world.owner(), fences], hasWitness ? ["b", ["b>a"]] : [null, []]);
  }
});

Deno.test("under every set of one-way cuts, only an owner without a lease is fenced", () => {
  const ways = ["a>b", "b>a", "a>w", "w>a", "b>w", "w>b"];
  for (let set = 0; set < 2 ** ways.length; set++) {
    const cuts = ways.filter((_, bit) => set >> bit & 1);
    const isLinked = (x: string, y: string) =>
      !cuts.includes(`${x}>${y}`) && !cuts.includes(`${y}>${x}`);
    const { world, fences } = shared();
    for (const way of cuts) world.cuts.add(way);
    world.run(12 * DEADTIME);
    const expected = isLinked("a", "b") || isLinked("a", "w")
      ? ["a", []]
      : isLinked("b", "w")
      ? ["b", ["b>a"]]
      : [null, []];
    assert.deepEqual([world.owner(), fences], expected, `cuts: ${cuts}`);
  }
});

Deno.test("any agent may crash at any time of a fenced failover, and the disk is never shared", () => {
  for (const victim of ["b", "w"]) {
    for (let time = 900; time <= 1500; time += sized(120, 40)) {
      const { world } = shared();
      world.cut("a", ["b", "w"]);
      world.run(time);
      world.crash(victim);
      world.run(200);
      world.start(victim);
      assert.ok(runsAndStays(world, ["web"], 15 * DEADTIME), `${victim} after ${time} ms`);
      assert.equal(world.node("a").agent, null);
    }
  }
});

Deno.test("a fence whose target has been removed from the cluster does not block later fences", () => {
  const world = started(fenced({ volume: false, nodes: ["a", "b", "c", "w"] }));
  world.fenceDevice = () => ({ ...FENCE_FAILS, answersAt: 15 * DEADTIME });
  world.crash("a");
  world.until("b and c are fencing", () => logged(world, "fence") === 2, 5 * DEADTIME);
  assert.equal(execute(world, "b", { type: "confirmOff", node: "a" }), null);
  assert.ok(runsAndStays(world, ["web"], DEADTIME));
  const nodes = ["b", "c", "w"];
  world.copy({ ...fenced({ volume: false, nodes, prefer: ["b"] }), hash: "smaller" }, nodes);
  assert.equal(execute(world, "b", { type: "push", hash: "smaller" }), null);
  world.run(15 * DEADTIME);
  world.fenceDevice = () => FENCE_WORKS;
  world.crash("b");
  world.until("c serves", () => world.owner() === "c", 5 * DEADTIME);
});

Deno.test("an owner that has taken its group again does not release it without a stop", () => {
  const { world, fences } = shared();
  world.crash("a");
  world.start("a");
  const { agent, state } = world.node("a");
  const dispatch = agent!.dispatch.bind(agent);
  let stops = 0;
  // The agent is shut down before it starts anything, and its disk still has writes queued.
  agent!.dispatch = (event) => {
    dispatch(event.type === "stopped" && ++stops ? { ...event, clean: false } : event);
    const isTaking = state!.groups.get("web")!.placement.decision.action === "take";
    if (isTaking && state!.shutdown === null) dispatch({ type: "shutdown" });
  };
  world.run(12 * DEADTIME);
  assert.deepEqual([stops, world.owner(), fences], [1, "b", ["b>a"]]);
});
