/** When a starting unit gets more time than its `start_timeout`. */
import assert from "node:assert/strict";
import { isStartExtended, raisedTimeout } from "../../../src/resource/systemd/start_extension.ts";

const STARTING = {
  ActiveState: "activating",
  SubState: "start",
  Type: "notify",
  TimeoutStartUSec: "1min 30s",
  StateChangeTimestampMonotonic: "7000000",
};

Deno.test("a unit has the time that systemd gives it, if it can or did request more", () => {
  const at = (seconds: number, timeout: number, change: Partial<typeof STARTING> = {}) =>
    isStartExtended({ ...STARTING, ...change }, 7000 + seconds * 1000, {
      startTimeout: timeout * 1000,
    });
  assert.ok(at(120, 120), "it has outlasted its own timeout");
  assert.ok(at(300, 300, { TimeoutStartUSec: "15min" }), "MariaDB, with the default");
  assert.ok(!at(60, 60), "an administrator has chosen less");
  assert.ok(!at(300, 300, { TimeoutStartUSec: "15min", Type: "forking" }));
  assert.ok(!at(300, 300, { TimeoutStartUSec: "infinity" }));
  assert.ok(!at(300, 300, { SubState: "auto-restart" }));
});

Deno.test("a unit's own timeout is raised to the time that its start has earned, and never lowered", () => {
  const raised = [0, 60_000, 90_000, 180_500].map((least) => raisedTimeout(STARTING, least));
  assert.deepEqual(raised, [undefined, undefined, 90, 181]);
  assert.equal(raisedTimeout({ TimeoutStartUSec: "infinity" }, 600_000), undefined);
});
