import assert from "node:assert/strict";
import { RestorePlan } from "../../src/backup/schedule/restore_plan.ts";
import type { RestoreRecord } from "../../src/backup/schedule/restore_record.ts";
import { commands, ids, volume } from "../status/changes.ts";

const MINUTE = 60_000;

/** A node that tests every 100 minutes, and looks at its plan once a minute. */
class Tester {
  readonly plan = new RestorePlan(100 * MINUTE);
  readonly now = { wall: 1e12, uptime: 0 };
  record: RestoreRecord = {};
  isResponsible = true;

  get status() {
    return this.plan.status(this.now);
  }

  /** Returns the minutes in which a test has begun. */
  run(minutes: number, result: "passes" | "fails" | "hangs"): number[] {
    const { plan, now } = this;
    return Array.from({ length: minutes }, (_, minute) => minute).filter(() => {
      now.wall += MINUTE;
      now.uptime += MINUTE;
      if (!plan.begins(this.record, this.isResponsible, now)) return false;
      if (result === "passes") this.record = { passedAt: now.wall, backup: 1 };
      if (result !== "hangs") plan.ended(result === "fails" ? "broken" : null, now);
      return true;
    });
  }
}

// Breaks when a wrong clock suspends the tests, or runs them continuously.
Deno.test("restore tests keep their interval when the clock is stepped", () => {
  const node = new Tester();
  for (const step of [0, 1e10, -2e10]) {
    node.now.wall += step;
    assert.deepEqual(node.run(200, "passes"), [1, 101]);
    assert.equal(node.status!.overdue, false);
  }
});

// Breaks when a failover or a restart makes the health OK although the backup is unusable.
Deno.test("a failed restore test is reported and retried until it passes on that node", () => {
  const node = new Tester();
  node.isResponsible = false;
  node.record = { failure: "from before the restart" };
  assert.deepEqual(node.run(150, "fails"), [1, 16, 46, 106]);
  const failed = volume({ restoreTest: node.status! });
  assert.match(ids(failed), /restore-test-failed:data:node1/);
  assert.deepEqual(commands(failed), ["node1: bascule backup test data"]);
  assert.equal(node.run(500, "passes").length, 1);
  assert.doesNotMatch(ids(volume({ restoreTest: node.status! })), /restore/);
});

// Breaks when each change of roles raises an alarm, or when a test that never ends raises none.
Deno.test("a node that takes the restore tests over has time for its first one", () => {
  const node = new Tester();
  node.record = { passedAt: 1, backup: 1 };
  assert.deepEqual(node.run(150, "hangs"), [1]);
  assert.equal(node.status!.overdue, false);
  node.run(60, "hangs");
  assert.match(ids(volume({ restoreTest: node.status! })), /restore-test-overdue:data:node1/);
});
