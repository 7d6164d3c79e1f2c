/** A disk that hangs for longer than `disk_timeout` in a running cluster, with lasting faults. */
import assert from "node:assert/strict";
import type { QuorumMode, VolumeConfig } from "../../src/config/types.ts";
import { DEADTIME } from "./configs.ts";
import { DISK_TIMEOUT, type Fault, interruptions, type Setting, Trial } from "./interrupted.ts";
import { execute } from "./operator.ts";

const CASES: readonly (readonly [QuorumMode, Setting, readonly Fault[]])[] = [
  ["majority", "normal operation", ["a", "w"]],
  ["majority", "maintenance", ["a", "w"]],
  ["majority", "different files", ["a", "w"]],
  ["fencing", "normal operation", ["a", "a>b"]],
  ["survivor", "normal operation", ["a", "a>b"]],
];

function hanging(
  node: string,
  mode: QuorumMode,
  setting: Setting,
  onIoError: VolumeConfig["onIoError"] = "detach",
): Trial {
  const trial = new Trial(mode, setting, { onIoError });
  trial.world.node(node).disk.hangs = true;
  return trial;
}

for (const [mode, setting, faults] of CASES) {
  for (const onIoError of ["detach", "hand-over"] as const) {
    if (setting === "maintenance" && onIoError === "hand-over") continue;
    Deno.test(`${mode}, ${setting}: ${onIoError} of a hung disk survives a fault at any step`, () => {
      const begin = () => hanging("a", mode, setting, onIoError);
      for (const { trial, when } of interruptions(begin, DISK_TIMEOUT + DEADTIME, faults)) {
        trial.world.run(2 * DEADTIME);
        trial.endMaintenance();
        trial.assertServes(when);
        trial.assertNothingLost(when);
      }
    });
  }
}

for (const mode of ["majority", "fencing", "survivor"] as const) {
  Deno.test(`${mode}: a Secondary that missed writes while its disk hung does not take over`, () => {
    const trial = hanging("b", mode, "normal operation");
    const { world } = trial;
    trial.assertServes("while the disk of b hangs");
    trial.inject("a");
    world.node("b").disk.hangs = false;
    world.run(12 * DEADTIME);
    assert.equal(world.owner(), null);
    world.start("a");
    trial.assertServes("after the return of a");
    trial.assertNothingLost("after the return of a");
  });

  Deno.test(`${mode}: the group can be moved off a hung disk without the replication link`, () => {
    const trial = hanging("a", mode, "normal operation");
    const { world } = trial;
    for (const cut of ["a>b#0", "b>a#0"]) world.cuts.add(cut);
    world.run(DEADTIME);
    assert.equal(execute(world, "b", { type: "move", group: "web", to: "b" }), null);
    trial.assertServes("after the move");
    trial.assertNothingLost("after the move");
  });
}
