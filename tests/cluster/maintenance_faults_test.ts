/** No fault at any step of ending maintenance mode leaves two copies of a service. */
import assert from "node:assert/strict";
import type { QuorumMode } from "../../src/config/types.ts";
import { sampledPairs } from "../size.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { CHECKED, execute, MODES, started, stopAgent, submit } from "./operator.ts";
import type { World } from "./world.ts";

const OFF = { type: "maintenance", on: false } as const;

const FAULTS: Readonly<Record<string, (world: World) => void>> = {
  "a's agent dies": (world) => world.crash("a"),
  "a's agent is stopped": (world) => world.event("a", { type: "shutdown" }),
  "a receives nothing": (world) => void world.cuts.add("b>a").add("w>a"),
  "a is isolated": (world) => world.cut("a", ["b", "w"]),
};

const isUnleased = (world: World) => world.node("a").guards.runsUnleased("web");

/** The service runs on a. If it is unmonitored, a's agent has returned too late to adopt it. */
function inMaintenance(mode: QuorumMode, isUnmonitored: boolean): World {
  const config = makeConfig({ ...MODES[mode], volume: false });
  const world = started(config, { ...CHECKED, guards: true });
  // Two survivors that cannot reach each other both serve, with or without maintenance mode.
  world.allowsSplitBrain = mode === "survivor";
  assert.equal(execute(world, "a", { type: "maintenance", on: true }), null);
  world.run(DEADTIME / 2);
  if (isUnmonitored) {
    world.crash("a");
    world.run(DEADTIME);
    world.start("a");
    world.run(2 * DEADTIME);
  }
  assert.equal(isUnleased(world), isUnmonitored);
  return world;
}

/** Milliseconds from now to just after each step of the operation that has begun. */
function stepsOf(world: World): number[] {
  const [began, times] = [world.now, new Set([0])];
  let seen = "";
  world.watch = () => {
    const progress = [...world.nodes.values()].map(({ state, voterLog }) => [
      voterLog.filter(({ kind }) => kind === "accept").length,
      state?.commands.map(({ endsMaintenance, proposed }) => [endsMaintenance, proposed]),
      state?.enforcement?.isDone,
      state?.maintenance,
    ]).join();
    if (progress !== seen) times.add(world.now - began + 1e-6);
    seen = progress;
  };
  world.until("the operation ends", () => !world.node("a").state?.maintenance, 5 * DEADTIME);
  return [...times];
}

/** Interrupts an operation with each fault at each step, and then repeats the command on b. */
function checkFailurePoints(begin: () => World): void {
  for (const [time, [fault, inject]] of sampledPairs(stepsOf(begin()), Object.entries(FAULTS))) {
    const world = begin();
    const when = `if ${fault} at ${time} ms`;
    world.run(time);
    if (world.node("a").agent !== null) inject(world);
    world.watch = () =>
      assert.ok(!isUnleased(world) || !world.serving().includes("b"), `two copies ${when}`);
    const [b, id] = [world.node("b"), submit(world, "b", OFF)];
    world.until("b answers or is fenced", () => b.commands.has(id) || !b.agent, 20 * DEADTIME);
    const error = b.commands.get(id) ?? null;
    if (error !== null) assert.match(error, /may still be running web|no quorum/, when);
    else world.until(`the group runs ${when}`, () => world.owner() !== null, 15 * DEADTIME);
  }
}

for (const mode of ["majority", "fencing", "survivor"] as const) {
  for (const service of ["monitored", "unmonitored"]) {
    Deno.test(`${mode}: the service runs once after an interrupted maintenance off (${service})`, () => {
      // Breaks when maintenance mode ends before the owner has put its services under the lease.
      for (const node of ["a", "b"]) {
        checkFailurePoints(() => {
          const world = inMaintenance(mode, service === "unmonitored");
          submit(world, node, OFF);
          return world;
        });
      }
    });
  }

  Deno.test(`${mode}: an agent that shuts down first stops its unmonitored services`, () => {
    // Breaks when the agent exits, or hands over its vote, while they are running.
    const world = inMaintenance(mode, true);
    stopAgent(world, "a");
    assert.ok(!isUnleased(world));
    checkFailurePoints(() => {
      const world = inMaintenance(mode, true);
      world.event("a", { type: "shutdown" });
      return world;
    });
  });
}

Deno.test("maintenance off is refused while the owner receives nothing", () => {
  const world = inMaintenance("majority", true);
  FAULTS["a receives nothing"]!(world);
  assert.match(execute(world, "b", OFF) ?? "", /still on: a receives no heartbeats from b/);
  world.cuts.clear();
  world.run(2 * DEADTIME);
  assert.ok(isUnleased(world));
  assert.equal(execute(world, "b", OFF), null);
  assert.ok(!isUnleased(world));
});

Deno.test("services outlive their agent again after an abandoned maintenance off", () => {
  const world = inMaintenance("majority", false);
  submit(world, "b", OFF);
  world.watch = () => world.node("a").state!.enforcement && world.cut("b", ["a", "w"]);
  world.run(13 * DEADTIME);
  world.watch = null;
  world.crash("a");
  assert.ok(isUnleased(world));
});
