import assert from "node:assert/strict";
import type { Rule } from "../../src/explanations/rules.ts";
import { drawThemed, type Theme, THEMES } from "../../src/sim/ground/themes.ts";
import { simulate } from "../../src/sim/simulation.ts";
import { parseWorld, worldLines } from "../../src/sim/world_file.ts";
import { sized } from "../size.ts";

/**
 * The number of worlds of each theme, starting at seed 1. `deno task hunt` explores other seeds.
 */
const WORLDS = 20;

/** The events that the worlds of each theme are meant to reach. */
const REACHES: Readonly<Record<Theme, readonly Rule[]>> = {
  era: ["era", "split-brain"],
  pair: ["fence", "solo-over"],
  push: ["config", "first-take"],
  settings: ["config", "change-voter"],
  remnants: ["config"],
  outdated: ["config"],
  ties: ["operator-stop"],
  placement: ["failback", "connectivity"],
  log: ["resync-done"],
  volumes: ["shrink"],
  checks: ["check-required", "check-score"],
  cables: ["interface-down", "network-lost"],
  uplinks: ["network-lost", "connectivity"],
  roles: ["check-required"],
  sick: ["read-repaired", "corruption-repaired", "verify-differs", "data-lost"],
  copies: ["rollback", "snapshot-incomplete", "corruption-repaired"],
  commits: ["session-lost", "shrink", "grow"],
  stalls: ["session-lost", "shrink", "grow"],
  retries: ["retrying", "retry-failed"],
  guarded: ["config"],
  instances: ["instance-waits"],
  shared: ["attached", "evicted", "attachment-awaited"],
  snapshots: ["snapshot-created", "snapshot-deleted", "snapshot-dropped", "store-available"],
};

for (const theme of THEMES) {
  Deno.test(`the first worlds of the theme ${theme} violate no guarantee`, () => {
    const reached = new Set<string>();
    const missing = () => REACHES[theme].filter((rule) => !reached.has(rule));
    for (let seed = 1; seed <= (missing().length > 0 ? WORLDS : sized(2, WORLDS)); seed++) {
      const { violation, rules } = simulate(drawThemed(theme, seed));
      const replay = `bascule simulate --theme ${theme} --seed ${seed} --trace`;
      assert.equal(violation, null, `${violation}\nreplay: ${replay}`);
      for (const rule of rules) reached.add(rule);
    }
    // Breaks when a theme no longer gets to its subject.
    assert.deepEqual(missing(), []);
  });
}

Deno.test("a saved themed world replays the run that was drawn", () => {
  // Breaks when a fault or an edit is carried out without being listed.
  for (const theme of THEMES) {
    const options = drawThemed(theme, 3);
    const [drawn, replayed]: [string[], string[]] = [[], []];
    const { faults } = simulate(options, { trace: (line) => drawn.push(line) });
    const saved = parseWorld(worldLines({ options, faults }).join("\n"), "saved.jsonl");
    simulate(saved.options, { faults: saved.faults, trace: (line) => replayed.push(line) });
    assert.ok(faults.length > 0, theme);
    assert.deepEqual(replayed, drawn, theme);
  }
});
