/** A service that a push has removed stays reserved until it has stopped. */
import assert from "node:assert/strict";
import type { Config } from "../../src/config/types.ts";
import { layoutOf } from "../../src/protocol/layout.ts";
import { sampledPairs } from "../size.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { withJob } from "./file_edits.ts";
import { CHECKED, edited, execute, MODES, started, stopAgent, submit } from "./operator.ts";
import type { World, WorldOptions } from "./world.ts";

const JOB = "process:job";
const STOP_TIME = 8 * DEADTIME;

interface Setting extends Shape {
  /** The only candidate of each of these groups. */
  readonly pinned?: Readonly<Record<string, string>>;
  readonly stopTime?: number;
}

/** A cluster in which a slowly stopping job leaves group web on a. It must never run twice. */
class Move {
  readonly world: World;
  readonly #setting: Setting;

  constructor(setting: Setting = {}, options: Partial<WorldOptions> = CHECKED) {
    this.#setting = setting;
    const world = this.world = started(this.#file("web"), options);
    world.client.stop();
    world.until("the job runs", () => this.places === "web@a", 5 * DEADTIME);
    const a = world.node("a");
    const job = a.agent!.groups.get("web")!.services.at(-1)!;
    const run = job.run.bind(job);
    job.run = (action, finish) => {
      if (action !== "stop") return run(action, finish);
      a.world.schedule.after(setting.stopTime ?? STOP_TIME, () => void run(action, finish));
      return (failure) => finish({ failure });
    };
    world.watch = () => {
      if (!this.places.includes(",") || world.allowsSplitBrain) return;
      assert.fail(`the job runs in ${this.places}\n${world.recentEvents()}`);
    };
  }

  get places(): string {
    return [...this.world.nodes.values()].flatMap(({ agent, name }) =>
      [...agent?.groups ?? []].flatMap(([group, { active }]) =>
        active.includes(JOB) ? `${group}@${name}` : []
      )
    ).join();
  }

  /** Pushes the file that has the job in this group, and returns the id of the command. */
  push(group: string | null, node = "b"): number {
    const config = this.#file(group);
    this.world.copy(config, [...this.world.nodes.keys()]);
    return submit(this.world, node, { type: "push", hash: config.hash });
  }

  /** Makes the first push, and returns while the job is stopping. */
  remove(): this {
    this.push(null);
    this.world.run(DEADTIME);
    assert.equal(this.places, "web@a");
    return this;
  }

  awaitArrival(when = ""): void {
    this.world.until(`app runs the job ${when}`, () => /^app@.$/.test(this.places), 30 * DEADTIME);
  }

  #file(group: string | null): Config {
    const config = withJob(group, this.#setting);
    return edited(config, config.hash, ({ name, resources }) => {
      const node = this.#setting.pinned?.[name];
      return {
        resources: resources.map((it) => it.id === JOB ? { ...it, stopTimeout: 60_000 } : it),
        ...(node && { candidates: [node], prefer: [node] }),
      };
    });
  }
}

Deno.test("a push returns when the removed service has stopped, and status shows the wait", () => {
  const move = new Move({ stopTime: 25 * DEADTIME });
  const [{ world }, id] = [move, move.push(null)];
  world.run(DEADTIME);
  assert.match(world.view("w").config.waitsFor!, /^a to stop its former resources of group web/);
  world.until("the push returns", () => world.node("b").commands.has(id), 30 * DEADTIME);
  assert.deepEqual([world.node("b").commands.get(id), move.places], [null, ""]);
});

Deno.test("the first heartbeat of the new configuration reserves the removed service", () => {
  // Breaks when the reservation depends on a report that the agent has not made yet.
  const move = new Move();
  const agent = move.world.node("a").agent!;
  const dispatch = agent.dispatch.bind(agent);
  agent.dispatch = (event) => event.type === "remnants" ? undefined : dispatch(event);
  move.remove().push("app");
  move.world.run(3 * DEADTIME);
});

Deno.test("a service that moves between two groups of one node stops first", () => {
  const move = new Move({ pinned: { app: "a" } }).remove();
  move.push("app");
  move.awaitArrival();
});

Deno.test("a service that is moved in maintenance mode starts after its stop", () => {
  const move = new Move();
  execute(move.world, "a", { type: "maintenance", on: true });
  move.remove().push("app");
  move.world.run(3 * DEADTIME);
  assert.match(move.world.view("b").config.waitsFor!, /"bascule maintenance off"/);
  assert.equal(execute(move.world, "a", { type: "maintenance", on: false }), null);
  move.awaitArrival();
});

Deno.test("a rollback during the stop restarts the service in its group", () => {
  const move = new Move().remove();
  move.push("web");
  move.world.run(STOP_TIME + DEADTIME);
  assert.deepEqual([move.places, move.world.view("b").config.waitsFor], ["web@a", null]);
});

Deno.test("the removed services of an unreachable sole owner stay reserved through restarts of the voters", () => {
  const move = new Move({ pinned: { app: "b" }, stopTime: 20 * DEADTIME });
  const { world } = move;
  move.remove();
  stopAgent(world, "b");
  world.run(DEADTIME);
  world.cut("a", ["b", "w"]);
  world.crash("w");
  for (const node of ["b", "w"]) world.start(node);
  world.run(3 * DEADTIME);
  move.push("app");
  world.run(6 * DEADTIME);
  assert.equal(move.places, "web@a");
  world.cuts.clear();
  move.awaitArrival();
});

Deno.test("a returning lease does not thaw a service that another node has started meanwhile", () => {
  const move = new Move({ volume: false, pinned: { web: "a" }, stopTime: 30 * DEADTIME }).remove();
  move.world.cut("a", ["b", "w"]);
  move.push("app");
  move.awaitArrival();
  move.world.run(DEADTIME);
  move.world.cuts.clear();
  move.world.until("web runs again", () => move.world.owner() === "a", 10 * DEADTIME);
  assert.equal(move.places, "app@b");
});

Deno.test("after maintenance mode, a group waits until a former candidate has stopped its copy", () => {
  const config = edited(makeConfig({ volume: false }), "b", () => ({ candidates: ["b"] }));
  const world = started(config, CHECKED);
  const report = (remnant: "stopping" | "stuck") => {
    const resources = layoutOf(world.node("a").state!.config)["web"]!;
    world.event("a", {
      type: "remnants",
      config: "b",
      groups: [{ group: "web", resources, remnant }],
    });
  };
  execute(world, "a", { type: "maintenance", on: true });
  stopAgent(world, "b");
  world.start("b");
  report("stopping");
  world.run(2 * DEADTIME);
  assert.equal(execute(world, "a", { type: "maintenance", on: false }), null);
  world.run(2 * DEADTIME);
  assert.equal(world.owner(), null);
  // A failed stop does not prevent a failover either.
  report("stuck");
  world.until("b serves", () => world.owner() === "b", DEADTIME);
  assert.match(world.view("b").config.waitsFor!, /The stop has failed/);
});

function restart(world: World, node: string): void {
  world.crash(node);
  world.start(node);
}

const FAULTS: Readonly<Record<string, (world: World) => void>> = {
  "a is lost": (world) => world.crash("a"),
  "b is lost": (world) => world.crash("b"),
  "a restarts": (world) => restart(world, "a"),
  "b restarts": (world) => restart(world, "b"),
  "a shuts down": (world) => world.event("a", { type: "shutdown" }),
  "a is isolated": (world) => world.cut("a", ["b", "w"]),
  "a is cut from b": (world) => world.cut("a", ["b"]),
  "b does not hear a": (world) => void world.cuts.add("a>b"),
};

/** Begins the second push while the job is stopping. */
function secondPush(shape: Shape): Move {
  const move = new Move({ ...shape, volume: false, stopTime: 5 * DEADTIME }).remove();
  move.push("app");
  return move;
}

/** Milliseconds from now to just after each step of the move. */
function stepsOf(move: Move): number[] {
  const { world } = move;
  const [began, times] = [world.now, new Set([0])];
  let seen = "";
  world.watch = () => {
    const progress = [...world.nodes.values()].map((
      { state },
    ) => [state!.config.hash, state!.transition.target?.hash, state!.remnants.length]).join();
    if (progress !== seen) times.add(world.now - began + 1e-6);
    seen = progress;
  };
  move.awaitArrival();
  return [...times];
}

for (const [mode, shape] of Object.entries(MODES)) {
  Deno.test(`${mode}: a service that moves in two pushes runs once after a fault at any step`, () => {
    const steps = stepsOf(secondPush(shape));
    for (const [time, [fault, inject]] of sampledPairs(steps, Object.entries(FAULTS))) {
      const move = secondPush(shape);
      const { world } = move;
      world.run(time);
      inject(world);
      // Two survivors that cannot reach each other both serve.
      if (mode === "survivor" && world.cuts.size > 0) continue;
      world.run(6 * DEADTIME);
      // The fault may have interrupted the command.
      // A node that was restarted with the new file leaves the push to the other one.
      const isFit = world.node("b").agent !== null && fault !== "b restarts";
      move.push("app", world.nodes.has("w") ? "w" : isFit ? "b" : "a");
      move.awaitArrival(`if ${fault} at ${time} ms`);
    }
  });
}
