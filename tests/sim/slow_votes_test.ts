/** A cluster whose groups start, move and fail over while every disk is slow at writing votes. */
import assert from "node:assert/strict";
import type { TimedFault } from "../../src/sim/faults/faults.ts";
import { DEFAULT_OPTIONS } from "../../src/sim/ground/options.ts";
import { simulate } from "../../src/sim/simulation.ts";
import type { World } from "../../src/sim/world.ts";
import { sized } from "../size.ts";

const END = 45_000;
const LAYOUT = ["web@n1=data,job1,ip1", "app@n2=logs,ip2"]
  .concat([3, 4, 5, 6, 7, 8].map((n) => `g${n}@n1=job${n}`)).join(";");

/** Reports each lease that reaches the guard of a running group after the previous one has expired. */
function watchLeases({ machines }: World, report: (text: string) => void): void {
  for (const machine of machines) {
    const leases = new Map<string, number>();
    const lease = machine.guards.lease.bind(machine.guards);
    machine.guards.lease = (group, until, kept) => {
      const late = machine.now - (leases.get(group) || Infinity);
      if (late > 0 && group in machine.guards.left && machine.world.now < END) {
        report(`${machine.world.now}: ${group} on ${machine.name} had no lease for ${late} ms`);
      }
      leases.set(group, until);
      lease(group, until, kept);
    };
  }
}

/**
 * Lists the failures of a run with a deadtime of one second and votes that take up to `most` ms.
 */
function troubleWithSlowVotes(seed: number, most: number): string[] {
  const found: string[] = [];
  const timing = { keepalive: 200, deadtime: 1000, duration: END };
  const standby = (at: number, on: boolean) =>
    ({ at, fault: "command", node: "n1", command: { type: "standby", node: "n1", on } }) as const;
  const { violation } = simulate({
    ...DEFAULT_OPTIONS,
    ...timing,
    seed,
    volumes: 2,
    guards: true,
    layout: LAYOUT,
  }, {
    prepare(world) {
      watchLeases(world, (text) => found.push(text));
      for (const { voteDisk } of world.machines) voteDisk.latency = [1, most];
    },
    faults: [
      standby(20_000, true),
      standby(30_000, false),
      { at: 35_000, fault: "kill", node: "n2", down: END },
    ],
  });
  return violation === null ? found : [...found, violation];
}

Deno.test("votes that take up to a third of deadtime cost no lease", () => {
  for (let seed = 1; seed <= sized(2, 60); seed++) {
    assert.deepEqual(troubleWithSlowVotes(seed, 330), [], `seed ${seed}`);
  }
});

/** When and where each group last began to run, if every disk stalls once for 0.9 s at time `at`. */
function startsAfterStall(seed: number, at: number, faults: readonly TimedFault[]) {
  const layout = ["web@n1=data,job1,ip1"]
    .concat([2, 3, 4, 5, 6, 7, 8].map((n) => `g${n}@n1=job${n}`)).join(";");
  const starts = new Map<string, { node: string; after: number }>();
  const over = new Error("the rest of the simulation is not needed");
  const prepare = (world: World) => {
    const take = (least: number, most: number) =>
      world.machines.forEach(({ voteDisk }) => voteDisk.latency = [least, most]);
    take(5, 80);
    world.schedule.after(at, () => take(850, 950));
    world.schedule.after(at + 300, () => take(5, 80));
    world.schedule.after(at + 7000, () => assert.fail(over));
    const note = world.note.bind(world);
    world.note = (node, entry) => {
      note(node, entry);
      if (entry.rule === "running") starts.set(entry.group!, { node, after: world.now - at });
    };
  };
  const options = {
    ...DEFAULT_OPTIONS,
    keepalive: 200,
    deadtime: 1000,
    duration: END,
    guards: true,
  };
  const { violation } = simulate({ ...options, seed, layout }, { faults, prepare });
  assert.ok(violation?.includes(over.message), String(violation));
  assert.equal(starts.size, 8);
  return [...starts.values()];
}

Deno.test("after one slow sync, new groups start promptly on the preferred node", () => {
  for (let seed = sized(42, 1); seed <= 56; seed++) {
    const starts = startsAfterStall(seed, 20 * seed, []);
    assert.deepEqual(starts.filter(({ node, after }) => node !== "n1" || after > 3500), []);
  }
});

Deno.test("after one slow sync, a switchover does not wait for a node that only reads", () => {
  const command = { type: "standby", node: "n1", on: true } as const;
  for (let seed = sized(46, 1); seed <= 60; seed++) {
    const faults = [{ at: 8000, fault: "command", node: "n1", command }] as const;
    const starts = startsAfterStall(seed, 8000 + 8 * seed, faults);
    assert.deepEqual(starts.filter(({ node, after }) => node !== "n2" || after > 3500), []);
  }
});
