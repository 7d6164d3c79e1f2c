/** Every kind of change of the voters, with the permanent failure of one node at each of its steps. */
import assert from "node:assert/strict";
import type { OperatorCommand } from "../../src/cluster/protocol/operator_command.ts";
import { isFilled } from "../../src/cluster/register/blank_voters.ts";
import { HOLD } from "../../src/cluster/register/windows.ts";
import type { Config } from "../../src/config/types.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import type { Wire } from "./devices.ts";
import { World } from "./world.ts";

/** Servers are a and b; every other node is a witness. */
function file(nodes: string, shape: Shape = {}): Config {
  const witnesses = [...nodes].filter((name) => !"ab".includes(name));
  return makeConfig({ hash: nodes, nodes: [...nodes], witnesses, volume: false, ...shape });
}

function settled(nodes: string, wire: Wire = (frame) => frame): World {
  const world = new World({ config: file(nodes), wire });
  world.client.stop();
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  return world;
}

function running(world: World): string[] {
  return [...world.nodes.values()].filter(({ state }) => state).map(({ name }) => name);
}

function voters(world: World, node: string): string {
  return (world.view(node).records.cluster?.voters ?? []).map(({ node }) => node).sort().join("");
}

function say(world: World, node: string, id: number, command: OperatorCommand): void {
  world.event(node, { type: "command", id, command });
}

function ask(world: World, node: string, command: OperatorCommand): string | null {
  const { commands } = world.node(node);
  const id = 100 + commands.size;
  say(world, node, id, command);
  world.until(`${command.type} is answered`, () => commands.has(id), 30 * DEADTIME);
  return commands.get(id)!;
}

/** Copies the file, starts the nodes that are new in it, and pushes it without waiting. */
function push(world: World, config: Config): void {
  const names = config.nodes.map(({ name }) => name);
  world.copy(config, names.filter((name) => world.nodes.has(name)));
  for (const name of names.filter((name) => !world.nodes.has(name))) {
    world.addNode(name, config);
    world.start(name);
  }
  say(world, "a", 1, { type: "push", hash: config.hash });
  const isKnown = () => world.view("b").records.cluster?.config === config.hash;
  world.until("the push is recorded", isKnown, 5 * DEADTIME);
}

function reinstall(world: World, node: string): void {
  world.crash(node);
  Object.assign(world.node(node), { voterLog: [], seenVotes: {} });
  world.start(node);
}

function lose(world: World, ...nodes: string[]): void {
  for (const node of nodes) world.crash(node);
  world.run(2 * DEADTIME);
}

/** After an earlier change of the voters, a voter that holds nothing may be a new one. */
function changedOnce(nodes = "abw"): World {
  const world = settled(nodes);
  reinstall(world, "w");
  world.run(3 * DEADTIME);
  assert.equal(world.view("a").records.cluster!.votersVersion, 2);
  return world;
}

/** As after an upgrade from a program that did not note when its voter was filled. */
function restartUnfilled(world: World): void {
  for (const name of running(world)) {
    world.crash(name);
    world.node(name).seenVotes = {};
    world.start(name);
  }
  world.until("the group runs again", () => world.owner() !== null, 15 * DEADTIME);
}

function assertFailsOver(world: World): void {
  world.run(DEADTIME);
  const owner = world.owner()!;
  world.crash(owner);
  world.until("a failover", () => ![null, owner].includes(world.owner()), 15 * DEADTIME);
}

Deno.test("a pushed group starts while the witness is dead, also after a restart", () => {
  const world = changedOnce();
  lose(world, "w");
  world.crash("b");
  world.start("b");
  push(world, file("abw", { hash: "more", groups: ["app"] }));
  world.until("app runs", () => world.owner("app") !== null, 15 * DEADTIME);
});

Deno.test("of five voters that were never noted as filled, four can read an empty register", () => {
  const world = changedOnce("abwxy");
  lose(world, "w");
  restartUnfilled(world);
  push(world, file("abwxy", { hash: "more", groups: ["app"] }));
  world.until("app runs", () => world.owner("app") !== null, 15 * DEADTIME);
});

for (const areFilled of [true, false]) {
  const others = areFilled ? "filled voters" : "voters that were never noted as filled";

  Deno.test(`${others} admit a reinstalled witness, although a group was pushed without it`, () => {
    const world = changedOnce();
    lose(world, "w");
    if (!areFilled) restartUnfilled(world);
    push(world, file("abw", { hash: "more", groups: ["app"] }));
    world.run(6 * DEADTIME);
    const { problem = "" } = world.view("a").quorum;
    assert.match(problem, areFilled ? /^$/ : /^the state of group app cannot be read without w/);
    reinstall(world, "w");
    world.until("w votes", () => world.view("a").quorum.votes === 3, 6 * DEADTIME);
    world.until("app runs", () => world.owner("app") !== null, 15 * DEADTIME);
    assertFailsOver(world);
  });

  Deno.test(`${others} replace a dead witness by a push that also adds a group`, () => {
    const world = changedOnce();
    lose(world, "w");
    if (!areFilled) restartUnfilled(world);
    push(world, file("abx", { groups: ["app"] }));
    world.until("x votes", () => voters(world, "a") === "abx", 6 * DEADTIME);
    world.until("app runs", () => world.owner("app") !== null, 15 * DEADTIME);
    assertFailsOver(world);
  });
}

Deno.test("a note that the voter was filled does not count for a log that lacks a register", () => {
  const world = changedOnce();
  const w = world.node("w");
  world.crash("w");
  assert.ok(w.seenVotes["w"]?.filled);
  w.voterLog = w.voterLog.filter((each) => each.kind !== "accept" || each.register === "cluster");
  world.start("w");
  assert.equal(isFilled(w.state!), false);
});

Deno.test("an era of three voters admits a fourth while one of the three is dead", () => {
  const world = settled("abwxy");
  lose(world, "b", "w", "x", "y");
  world.mayLose();
  assert.equal(ask(world, "a", { type: "forceQuorum" }), null);
  for (const node of ["w", "x"]) world.start(node);
  world.until("three vote", () => voters(world, "a") === "awx", 6 * DEADTIME);
  world.run(DEADTIME);
  lose(world, "x");
  for (const node of ["b", "y"]) world.start(node);
  world.until("five vote", () => voters(world, "a") === "abwxy", 6 * DEADTIME);
  assertFailsOver(world);
});

Deno.test("a voter that is added after a failover grants the lease at once", () => {
  // Breaks when it refuses the copy of the take, although three of four voters are needed.
  const world = settled("abw");
  lose(world, "a");
  const config = file("abwx");
  world.copy(config, ["b", "w"]);
  world.addNode("x", config);
  world.start("x");
  say(world, "b", 1, { type: "push", hash: config.hash });
  world.until("x joins", () => voters(world, "b") === "abwx", 3 * DEADTIME);
  world.until("b serves", () => world.owner() === "b", DEADTIME / 2);
  world.watch = () => assert.equal(world.owner(), "b");
  world.run(2 * DEADTIME);
});

for (const restarts of [false, true]) {
  const when = restarts ? "after a restart of the others" : "when another voter dies";
  Deno.test(`a new voter that missed the record which adds it still counts ${when}`, () => {
    // Breaks when it promises nothing without the record, and nobody can write it without a promise.
    let isLost = true;
    const world = settled("abw", (frame, _, to) => {
      return isLost && to === "v" && frame.body.type === "ACCEPT" ? null : frame;
    });
    push(world, file("abv"));
    world.until("v is added", () => voters(world, "a") === "abvw", 3 * DEADTIME);
    lose(world, "w");
    if (restarts) {
      lose(world, "a", "b");
      for (const node of ["a", "b"]) world.start(node);
    }
    isLost = false;
    world.until("w leaves", () => voters(world, "a") === "abv", 12 * DEADTIME);
    assertFailsOver(world);
  });
}

Deno.test("a working voter leaves only when leases under the list before have ended", () => {
  const world = settled("abw");
  push(world, file("abv"));
  world.until("v joins", () => voters(world, "a") === "abvw", 3 * DEADTIME);
  const took = world.until("w leaves", () => voters(world, "a") === "abv", 2 * HOLD);
  assert.ok(took > 0.95 * HOLD, `after ${took} ms`);
});

/** A change, up to the moment from which it proceeds automatically. */
interface Kind {
  readonly begin: () => World;
  /** The voters when it is complete. */
  readonly target: string;
  /** Nodes whose loss may be one failure too many, so that the quorum has to be forced. */
  readonly needs: string;
}

function after(nodes: string, then: (world: World) => void): () => World {
  return () => {
    const world = settled(nodes);
    then(world);
    return world;
  };
}

const KINDS: Readonly<Record<string, Kind>> = {
  "a working witness is replaced": {
    begin: after("abw", (world) => push(world, file("abv"))),
    target: "abv",
    needs: "",
  },
  "two voters are added": {
    begin: after("abw", (world) => push(world, file("abwxy"))),
    target: "abwxy",
    needs: "",
  },
  "two voters are removed": {
    begin: after("abwxy", (world) => push(world, file("abw"))),
    target: "abw",
    needs: "",
  },
  "a dead witness is replaced": {
    begin: after("abw", (world) => {
      lose(world, "w");
      push(world, file("abv"));
    }),
    target: "abv",
    needs: "ab",
  },
  "a reinstalled witness is admitted": {
    begin: after("abw", (world) => reinstall(world, "w")),
    target: "abw",
    needs: "ab",
  },
  "an era gets its voters back": {
    begin: after("abw", (world) => {
      lose(world, "b", "w");
      world.mayLose();
      assert.equal(ask(world, "a", { type: "forceQuorum" }), null);
      world.until("a serves", () => world.owner() === "a", DEADTIME);
      for (const node of ["b", "w"]) world.start(node);
    }),
    target: "abw",
    needs: "ab",
  },
};

/** Values that the voters have made durable: each one more is a step of the change. */
function acceptedValues(world: World): number {
  return [...world.nodes.values()]
    .flatMap(({ voterLog }) => voterLog.filter(({ kind }) => kind === "accept")).length;
}

function stepsOf({ begin, target }: Kind): { steps: number; nodes: string[] } {
  const world = begin();
  const before = acceptedValues(world);
  world.until("the change is complete", () => voters(world, "a") === target, 15 * DEADTIME);
  world.run(2 * DEADTIME);
  assert.equal(world.view("b").quorum.votes, target.length);
  return { steps: acceptedValues(world) - before, nodes: running(world) };
}

/** Lets the victim die after so many steps. Returns whether the quorum had to be forced. */
function failAt({ begin }: Kind, step: number, victim: string): boolean {
  const world = begin();
  const due = acceptedValues(world) + step;
  world.watch = () => {
    if (acceptedValues(world) < due) return;
    world.watch = null;
    world.crash(victim);
  };
  world.until(`${victim} dies`, () => world.watch === null, 17 * DEADTIME);
  world.run(HOLD + 3 * DEADTIME);
  const server = victim === "a" ? "b" : "a";
  // The command is its own probe: it is refused if the voters can decide.
  const refusal = ask(world, server, { type: "forceQuorum" });
  if (refusal !== null) assert.match(refusal, /has a quorum/);
  world.until(`${server} serves`, () => world.owner() === server, 12 * DEADTIME);
  assert.equal(ask(world, server, { type: "cleanup", group: "web" }), null);
  return refusal === null;
}

for (const [name, kind] of Object.entries(KINDS)) {
  Deno.test(`${name}, and one node fails permanently at each step`, () => {
    const { steps, nodes } = stepsOf(kind);
    assert.ok(steps >= 5, `only ${steps} steps`);
    for (let step = 0; step <= steps; step++) {
      for (const victim of nodes) {
        const where = `${victim} dies at step ${step} of ${steps}`;
        let wasForced: boolean;
        try {
          wasForced = failAt(kind, step, victim);
        } catch (cause) {
          throw new Error(where, { cause });
        }
        const mayForce = kind.needs.includes(victim) && step < steps;
        assert.ok(mayForce || !wasForced, `${where}: the quorum had to be forced`);
      }
    }
  });
}
