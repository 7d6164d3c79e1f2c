/** Every kind of change of the voters, with the permanent failure of one node at each of its steps. */
import assert from "node:assert/strict";
import { isFilled } from "../../src/cluster/register/blank_voters.ts";
import { acceptedCluster } from "../../src/cluster/register/own_voter.ts";
import { HOLD } from "../../src/cluster/register/windows.ts";
import { DEADTIME } from "./configs.ts";
import {
  ask,
  assertFailsOver,
  changedOnce,
  file,
  lose,
  push,
  reinstall,
  running,
  settled,
  voters,
} from "./voter_world.ts";
import type { World } from "./world.ts";
import { isSampled } from "../size.ts";

Deno.test("a voter whose log lacks a register does not count as having received all records", () => {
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
  world.allowDataLoss();
  assert.equal(ask(world, "a", { type: "forceQuorum" }), null);
  for (const node of ["w", "x"]) world.start(node);
  world.until("three vote", () => voters(world, "a") === "awx", 6 * DEADTIME);
  world.run(DEADTIME);
  lose(world, "x");
  for (const node of ["b", "y"]) world.start(node);
  world.until("five vote", () => voters(world, "a") === "abwxy", 6 * DEADTIME);
  assertFailsOver(world);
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
      world.allowDataLoss();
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

/** A lease may rest on an earlier list for a whole hold, and only a new voter waits for that by itself. */
function checkRemovals(world: World): () => void {
  let [last, since] = [voters(world, "a"), -Infinity];
  return () => {
    const list = voters(world, "a");
    if (list === last) return;
    const age = world.now - since;
    assert.ok(
      list.length >= last.length || age > 0.95 * HOLD,
      `${last} to ${list} after ${age} ms`,
    );
    [last, since] = [list, world.now];
  };
}

function stepsOf({ begin, target }: Kind): { steps: number; nodes: string[] } {
  const world = begin();
  const before = acceptedValues(world);
  world.watch = checkRemovals(world);
  world.until("the change is complete", () => voters(world, "a") === target, 15 * DEADTIME);
  world.run(2 * DEADTIME);
  assert.equal(world.view("b").quorum.votes, target.length);
  return { steps: acceptedValues(world) - before, nodes: running(world) };
}

/** Crashes the victim after `step` steps. Returns whether the quorum had to be forced. */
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
  Deno.test(`${name}, even if one node fails permanently at any step`, () => {
    const { steps, nodes } = stepsOf(kind);
    assert.ok(steps >= 5, `only ${steps} steps`);
    for (let step = 0; step <= steps; step++) {
      for (const victim of nodes.filter((_, index) => isSampled(step + index, 3))) {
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

// Breaks when a node keeps asking the two former voters, because it still hears the one that is deaf.
Deno.test("after a forced quorum, a returning voter uses the accepted voter list even if the forcing node stops receiving", () => {
  const kind = KINDS["an era gets its voters back"]!;
  for (let step = stepsOf(kind).steps; step > 0; step--) {
    const world = kind.begin();
    const due = acceptedValues(world) + step;
    world.watch = () => {
      if (acceptedValues(world) < due) return;
      world.watch = null;
      for (const node of ["b", "w"]) world.cuts.add(`${node}>a`);
    };
    world.until("a is deaf", () => world.watch === null, 17 * DEADTIME);
    world.run(HOLD + 3 * DEADTIME);
    const { era = 0, voters: accepted } = acceptedCluster(world.node("b").state!.acceptor)!;
    if (era > 0 && accepted.length === 3) assert.equal(voters(world, "b"), "abw", `step ${step}`);
    const { have, problem = "" } = world.view("b").quorum;
    if (have && world.owner() !== "b") assert.match(problem, /cannot be read without a/, `${step}`);
  }
});
