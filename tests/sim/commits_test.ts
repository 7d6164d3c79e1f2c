/** Tests that the worlds of the theme `commits` exercise early flushes, and check their result. */
import assert from "node:assert/strict";
import { DEFAULT_OPTIONS } from "../../src/sim/ground/options.ts";
import { drawThemed } from "../../src/sim/ground/themes.ts";
import { simulate } from "../../src/sim/simulation.ts";
import type { World } from "../../src/sim/world.ts";
import { EarlyFlush } from "../../src/volume/requests/early_flush.ts";

Deno.test("in the theme commits, many flushes are early, and some of those are interrupted", () => {
  // Breaks when the simulated client no longer commits in a way that the Primary predicts.
  const { prototype, prototype: { serves, ended } } = EarlyFlush;
  const counts = { served: 0, unserved: 0, lost: 0 };
  prototype.serves = function (op) {
    const isServed = serves.call(this, op);
    counts[isServed ? "served" : "unserved"]++;
    return isServed;
  };
  prototype.ended = function (peerHas) {
    if (!peerHas) counts.lost++;
    ended.call(this, peerHas);
  };
  const isReached = () => counts.served > 500 && counts.lost > 0;
  try {
    for (let seed = 1; seed <= 20 && !isReached(); seed++) {
      assert.equal(simulate(drawThemed("commits", seed)).violation, null);
    }
  } finally {
    Object.assign(prototype, { serves, ended });
  }
  assert.ok(isReached(), JSON.stringify(counts));
});

Deno.test("P1 is violated if a flush is answered while a member has a write only in its cache", () => {
  const options = { ...DEFAULT_OPTIONS, duration: 30_000, clients: 1, commits: "1" };
  const prepare = (world: World) => {
    world.schedule.after(
      25_000,
      () => world.machine("n2").disks.get("data")!.beginFlush = () => () => {},
    );
  };
  const { violation } = simulate(options, { faults: [], prepare });
  assert.match(violation!, /^P1: .*n1 answered a flush while write \d+ .* was not durable on n2/);
});
