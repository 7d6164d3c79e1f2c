/** A cluster whose groups start, move and fail over while every disk is slow at writing votes. */
import assert from "node:assert/strict";
import { PLAIN } from "../../src/sim/ground/options.ts";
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

/** What went wrong with a deadtime of one second and votes that take up to `most` milliseconds. */
function troubleWithSlowVotes(seed: number, most: number): string[] {
  const found: string[] = [];
  const timing = { keepalive: 200, deadtime: 1000, duration: END };
  const standby = (at: number, on: boolean) =>
    ({ at, fault: "command", node: "n1", command: { type: "standby", node: "n1", on } }) as const;
  const { violation } = simulate({
    ...PLAIN,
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
