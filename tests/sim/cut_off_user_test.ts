/** The ban of a node that cannot reach the Primary of a shared volume. */
import assert from "node:assert/strict";
import { ownerOf } from "../../src/sim/checks/health.ts";
import { simulate } from "../../src/sim/simulation.ts";
import { parseWorld } from "../../src/sim/world_file.ts";
import { LAYOUTS, SharedWorld } from "./shared_world.ts";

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

/** Cuts a node's replication network while group web runs on n3, and its Primary on n2. */
function cutOff(node: string, successor: string): { takes: number; failed: string[] } {
  const shared = new SharedWorld(LAYOUTS.single, { runners: 5 });
  const { world, injector } = shared;
  injector.inject({ fault: "command", command: { type: "move", group: "@data", to: "n2" } });
  shared.until(() => ownerOf(world, "@data")?.name === "n2" ? null : "the Primary has not moved");
  shared.served("n3");
  const webOn = (name: string) => world.machine(name).agent!.state.groups.get("web")!;
  injector.inject({ fault: "cut", routes: [`${node}-*/r`], for: null });
  shared.served(successor);
  const failed = world.machines.map(({ name }) => name).filter((it) =>
    webOn(it).failures.count > 0
  );
  return { takes: webOn(successor).epoch - webOn("n3").epoch, failed };
}

Deno.test("candidates that cannot reach the Primary do not take the group in turn", () => {
  // Breaks when the outage grows by attach_timeout with each candidate.
  assert.deepEqual(cutOff("n2", "n2"), { takes: 1, failed: ["n1", "n3", "n4", "n5"] });
});

Deno.test("candidates that reach the Primary are not banned with a node that does not", () => {
  assert.deepEqual(cutOff("n3", "n1"), { takes: 1, failed: ["n3"] });
});
