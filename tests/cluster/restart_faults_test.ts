/** A restart in place, or a crash whose resources are adopted, combined with lasting faults. */
import assert from "node:assert/strict";
import type { GroupRecord } from "../../src/protocol/messages.ts";
import { HOLD } from "../../src/cluster/register/windows.ts";
import { DEADTIME } from "./configs.ts";
import { type Fault, interruptions, type Setting, Trial } from "./interrupted.ts";
import { execute } from "./operator.ts";
import type { World } from "./world.ts";

const GAP = 300;

const FAULTS: Readonly<Record<Setting, readonly Fault[]>> = {
  "normal operation": ["a", "b", "w", "a>b", "b>a"],
  "maintenance": ["a", "b"],
  "different files": ["a", "w"],
};

/** Every take begins with the taker as the only up-to-date replica, until its peer has joined. */
function isUpToDate(world: World, node: string): boolean {
  const record = world.node(node).state!.registers.get("group:web")!.known!.record as GroupRecord;
  return record.volumes["data"]!.upToDate.includes(`replica-${node}-1`);
}

for (const [setting, faults] of Object.entries(FAULTS)) {
  Deno.test(`${setting}: a restart in place survives a lasting fault at any step`, () => {
    const begin = () => {
      const trial = new Trial("majority", setting as Setting);
      trial.restartInPlace("a", GAP);
      return trial;
    };
    let failovers = 0;
    for (const { trial, fault, when } of interruptions(begin, DEADTIME, faults)) {
      const { world } = trial;
      world.run(2 * DEADTIME);
      trial.endMaintenance();
      if (fault === "a") world.run(HOLD);
      if (fault === "a" && !isUpToDate(world, "b")) {
        assert.equal(world.owner(), null, when);
        continue;
      }
      trial.assertServes(when);
      trial.assertNothingLost(when);
      if (fault === "a") failovers++;
    }
    assert.ok(failovers >= 3, `only ${failovers} runs failed over`);
  });
}

Deno.test("fencing: resources left by a crashed agent never run at the same time as a copy on the peer", () => {
  const begin = () => {
    const trial = new Trial("fencing", "normal operation");
    trial.world.crash("a");
    trial.startAfter("a", GAP);
    return trial;
  };
  for (const { trial, when } of interruptions(begin, DEADTIME, ["a>b"])) {
    trial.world.run(6 * DEADTIME);
    trial.world.heal();
    for (const { name, agent } of trial.world.nodes.values()) {
      if (agent === null) trial.world.start(name);
    }
    trial.assertServes(when);
    trial.assertNothingLost(when);
  }
});

Deno.test("maintenance does not end while the owner's agent restarts in place", () => {
  const trial = new Trial("majority", "maintenance");
  const { world } = trial;
  trial.restartInPlace("a", 2 * DEADTIME);
  world.until("a has left", () => world.node("a").agent === null, DEADTIME);
  world.run(DEADTIME / 10);
  assert.match(execute(world, "b", { type: "maintenance", on: false }) ?? "", /a is unreachable/);
  trial.assertServes("after the restart");
  assert.deepEqual([world.owner(), world.node("a").world.adoptions], ["a", 1]);
});

Deno.test("the group fails over when the owner is restarted in place with a disk that hangs", () => {
  const trial = new Trial("majority", "normal operation");
  trial.world.node("a").disk.hangs = true;
  trial.world.run(DEADTIME / 2);
  trial.restartInPlace("a", GAP);
  trial.assertServes("after the restart");
  trial.assertNothingLost("after the restart");
  assert.equal(trial.world.owner(), "b");
});
