/** Colocated groups while the data nodes cannot reach each other, and the witness reaches both. */
import assert from "node:assert/strict";
import { restartInPlace } from "../../src/sim/machine/restart.ts";
import { DEADTIME } from "./configs.ts";
import { ask, constrained, count, places, settled } from "./constraint_world.ts";
import type { World } from "./world.ts";

const TOGETHER = { togetherWith: ["web"] };
const LAYOUTS = {
  "a partner": { app: TOGETHER },
  "a partner that starts later": { app: { ...TOGETHER, after: ["web"] } },
  "a partner that starts earlier": { web: { after: ["app"] }, app: TOGETHER },
  "a chain of partners": { app: TOGETHER, batch: { togetherWith: ["app"] } },
};

function fail(world: World, node: string, group: string): void {
  world.event(node, { type: "failed", group, reason: "broken" });
  world.run(12 * DEADTIME);
}

for (const cuts of [["a>b", "b>a"], ["a>b"], ["b>a"]]) {
  const partitioned = (layout: Parameters<typeof constrained>[0]) => {
    const world = settled(constrained(layout, { volume: false }));
    for (const cut of cuts) world.cuts.add(cut);
    world.run(8 * DEADTIME);
    assert.equal(count(world, "start", "web"), 1, "the partition alone moves nothing");
    return world;
  };

  for (const [name, layout] of Object.entries(LAYOUTS)) {
    Deno.test(`with ${cuts} cut, a failed group fails over and is followed by ${name}`, () => {
      const world = partitioned(layout);
      fail(world, "a", "web");
      assert.match(places(world), /^b( b)+$/, world.recentEvents());
      world.heal();
      assert.match(places(world), /^b( b)+$/);
      assert.deepEqual([count(world, "start", "web"), count(world, "start", "app")], [2, 2]);
    });
  }

  Deno.test(`with ${cuts} cut, a failed colocated group does not displace the group with priority`, () => {
    const world = partitioned({ app: TOGETHER });
    fail(world, "a", "app");
    assert.deepEqual([places(world), count(world, "start", "web")], ["a -", 1]);
  });

  Deno.test(`with ${cuts} cut, a colocated group runs alone if no node can run the other group`, () => {
    const world = partitioned({ app: TOGETHER });
    fail(world, "a", "web");
    fail(world, "b", "web");
    assert.deepEqual([places(world), count(world, "start", "app")], ["- b", 2]);
  });

  Deno.test(`with ${cuts} cut, a colocated group that cannot follow is not stopped`, () => {
    const world = settled(constrained({ web: { togetherWith: ["app"] }, app: {} }));
    for (const cut of cuts) world.cuts.add(cut);
    world.run(15 * DEADTIME);
    fail(world, "a", "app");
    assert.deepEqual([places(world), count(world, "stop", "web")], ["a -", 0]);
  });

  Deno.test(`with ${cuts} cut, a group that cannot be placed does not separate its colocated groups`, () => {
    const top = { candidates: ["b"], prefer: ["b"] };
    const world = partitioned({
      web: { neverWith: ["top"] },
      ...LAYOUTS["a chain of partners"],
      top,
    });
    fail(world, "a", "web");
    fail(world, "a", "batch");
    assert.equal(places(world), "- a - b");
  });

  Deno.test(`with ${cuts} cut, a colocated group follows to an agent that started during the cut`, () => {
    const world = partitioned({ app: TOGETHER });
    world.crash("b");
    world.start("b");
    world.run(12 * DEADTIME);
    fail(world, "a", "web");
    assert.equal(places(world), "b b");
  });

  Deno.test(`with ${cuts} cut, a push does not leave colocated groups on different nodes`, () => {
    const world = partitioned({ app: TOGETHER });
    world.copy({ ...world.config, hash: "other" }, ["a", "b", "w"]);
    world.run(DEADTIME);
    assert.equal(ask(world, { type: "push", hash: "other" }), null);
    fail(world, "a", "web");
    // Only a heartbeat can show b that a has the same constraints.
    assert.equal(places(world), cuts.includes("a>b") ? "- a" : "b b");
  });

  Deno.test(`with ${cuts} cut, a restart in place does not separate colocated groups`, () => {
    const world = partitioned({ app: TOGETHER });
    restartInPlace(world.node("a").agent!, () => world.node("a").startAfter(2.5 * DEADTIME));
    world.run(10 * DEADTIME);
    assert.deepEqual([places(world), count(world, "stop", "app")], ["a a", 0]);
  });
}
