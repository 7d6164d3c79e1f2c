/** The directed worlds with damaged blocks, and violations that are planted in them. */
import assert from "node:assert/strict";
import { DEFAULT_OPTIONS } from "../../src/sim/ground/options.ts";
import { simulate } from "../../src/sim/simulation.ts";
import type { World } from "../../src/sim/world.ts";
import type { DirectedWorld } from "../../tools/mutate/mutation.ts";
import { SICK_WORLDS } from "../../tools/mutate/sick_worlds.ts";
import { isSampled } from "../size.ts";

/** `plant` is called after the first scrub. */
function violationOf({ options, faults = [] }: DirectedWorld, plant = (_: World) => {}) {
  const prepare = (world: World) => world.schedule.after(10_500, () => plant(world));
  return simulate({ ...DEFAULT_OPTIONS, ...options }, { faults, prepare }).violation;
}

const diskOf = (world: World, node: string) => world.machine(node).disks.get("data")!;

Deno.test("the directed worlds with damaged blocks violate no guarantee", () => {
  // Breaks when a rule is lost that has a mutation in tools/mutate/integrity_mutations.ts.
  for (const [index, [name, world]] of Object.entries(SICK_WORLDS).entries()) {
    if (!isSampled(index, 2)) continue;
    const violation = violationOf(world);
    assert.equal(violation, null, `${name}: ${violation}`);
  }
});

Deno.test("a seal that does not match the written data is a violation", () => {
  const found = violationOf(SICK_WORLDS.sealedRot, (world) => diskOf(world, "n2").cache[2] = 9);
  assert.match(found!, /^seal: the seal of data at block 0 does not match/);
});

Deno.test("a bad sector that outlasts the last scrub is a violation", () => {
  const found = violationOf(SICK_WORLDS.sealedRot, (world) => {
    const { bad } = diskOf(world, "n2").surface;
    bad.set(2, { delay: 0 }).delete = () => false;
  });
  assert.match(found!, /^damage: after a scrub, block 2 of data is damaged but not listed/);
});
