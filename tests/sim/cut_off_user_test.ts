/** The ban of a node that cannot reach the Primary of a shared volume. */
import assert from "node:assert/strict";
import { simulate } from "../../src/sim/simulation.ts";
import { parseWorld } from "../../src/sim/world_file.ts";

const WORLD = "uplinks-662292728.jsonl";
/** The milliseconds for which the Primary's uplink is cut, which is longer than the first bans. */
const OUTAGE = 70_000;

Deno.test("the ban lasts as long as the Primary is unreachable, and no longer", () => {
  const text = Deno.readTextFileSync(new URL(`worlds/${WORLD}`, import.meta.url));
  const { options, faults: [shutdown, cut] } = parseWorld(text, WORLD);
  const ends: number[] = [];
  const trace = (line: string) => {
    if (line.includes("[failure-aged]")) ends.push(parseFloat(line) - cut!.at);
  };
  const faults = [shutdown, { ...cut, for: OUTAGE }] as never;
  assert.equal(simulate({ ...options, duration: 110_000 }, { faults, trace }).violation, null);
  assert.equal(ends.length, 2);
  assert.ok(ends.every((end) => end > OUTAGE && end < OUTAGE + 15_000), `${ends}`);
});
