import assert from "node:assert/strict";
import type { TimedFault } from "../../src/sim/faults/faults.ts";
import { drawOptions, type Options } from "../../src/sim/ground/options.ts";
import { shrink } from "../../src/sim/shrink.ts";
import { type Outcome, simulate } from "../../src/sim/simulation.ts";
import { Violation } from "../../src/sim/ground/violation.ts";
import type { World } from "../../src/sim/world.ts";
import { parseWorld, WorldFileError, worldLines } from "../../src/sim/world_file.ts";

const MINUTE = 60_000;

/** Plants a bug that causes a violation when the first machine to be paused is later killed. */
function plantBug(world: World): void {
  let paused: string | null = null;
  for (const machine of world.machines) {
    const { hold, kill } = machine;
    machine.hold = (threads, milliseconds) => {
      paused ??= machine.name;
      hold.call(machine, threads, milliseconds);
    };
    machine.kill = (power) => {
      // Ignore the final fault with which every world ends.
      if (machine.name === paused && world.now < world.options.duration) {
        throw new Violation("planted", `${paused} was killed`);
      }
      kill.call(machine, power);
    };
  }
}

/** Finds a random world in which the planted bug appears after many faults. */
function findWorld(): { options: Options; outcome: Outcome } {
  for (let seed = 1; seed < 200; seed++) {
    const options = drawOptions(seed, 4 * MINUTE);
    // In this mode a paused node is fenced, so a single fault would trigger the bug.
    if (options.mode === "fencing") continue;
    // Use a small world, because shrinking replays it many times.
    if (options.guards || options.runners + options.witnesses > 3) continue;
    const outcome = simulate(options, { prepare: plantBug });
    if (outcome.violation?.startsWith("planted") && outcome.faults.length >= 20) {
      return { options, outcome };
    }
  }
  throw new Error("no world shows the bug");
}

Deno.test("shrinking reduces a planted bug to the two faults that trigger it", () => {
  const { options, outcome } = findWorld();
  const { faults, violation } = shrink(options, outcome.faults, outcome.violation!, {
    prepare: plantBug,
  });
  assert.match(violation, /^planted/);
  assert.equal(faults.length, 2, JSON.stringify(faults));
  assert.ok(["pause", "freeze"].includes(faults[0]!.fault), faults[0]!.fault);
  // Any fault that kills an agent is acceptable.
  assert.ok(
    ["kill", "power", "fuse", "voterLoss", "diskLoss", "diskError"].includes(faults[1]!.fault),
  );
  // The result also reproduces the bug after being saved and parsed.
  const saved = parseWorld(worldLines({ options, faults }).join("\n"), "saved");
  assert.deepEqual(saved, { options, faults });
  const again = simulate(saved.options, { faults: saved.faults, prepare: plantBug });
  assert.equal(again.violation, violation);
});

Deno.test("replaying the generated faults reproduces the timeline exactly", () => {
  for (const seed of [11, 12, 13, 14]) {
    const options = drawOptions(seed, 3 * MINUTE);
    const run = (faults: readonly TimedFault[] | null) => {
      const lines: string[] = [];
      const outcome = simulate(options, { trace: (line) => lines.push(line), faults });
      return { lines, faults: outcome.faults, answered: outcome.answered };
    };
    const drawn = run(null);
    assert.ok(drawn.faults.length > 0);
    assert.deepEqual(run(drawn.faults), drawn);
  }
});

Deno.test("an invalid world file is rejected with its line number", () => {
  const bad = (text: string, message: RegExp) =>
    assert.throws(() => parseWorld(text, "w.jsonl"), (error) => {
      assert.ok(error instanceof WorldFileError);
      assert.match(error.message, message);
      return true;
    });
  bad("", /w\.jsonl: the file is empty/);
  bad("hello", /w\.jsonl:1: this line is not a JSON object/);
  bad('{"at": 1}', /w\.jsonl:1: the first line/);
  bad('{"options":{"deadtime":"5s"}}', /deadtime must be a number/);
  bad('{"options":{}}\n{"at":1,"fault":"earthquake"}', /w\.jsonl:2: this line is not a fault/);
  bad('{"options":{}}\n\n{"fault":"kill"}', /w\.jsonl:3/);
  assert.equal(parseWorld('{"options":{"links":2}}', "w").options.links, 2);
});
