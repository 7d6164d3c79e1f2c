/** Tests reloads of systemd beside other units, and units whose names change their meaning. */
import assert from "node:assert/strict";
import { commandWord, dropInText } from "../../src/resource/systemd/drop_in.ts";
import { isHarmedByReload } from "../../src/resource/systemd/safe_reload.ts";
import { gateText } from "../../src/resource/systemd/start_gate.ts";
import { longIf } from "../long.ts";
import { systemdTest, SYSTEMS } from "./with_systemd.ts";

/** Only the first scenario of each file is not long. */
const SCENARIOS = {
  "unit_reload_scenarios.ts": [
    "the gate enforces the lease while the drop-in is not loaded",
    "no reload ends a start that has been given more time",
    "no reload ends a start that awaits its PID file",
    "no reload ends a stop that has been given more time",
    "a unit without a current gate starts only with its drop-in",
    "an endless start keeps no other unit down",
    "a start notices that a reload has just removed its previous drop-in",
    "a unit that awaits its automatic restart delays no start",
    "a longer timeout is loaded beside an endless start, but not beside that of a group",
    "apply updates the gates only after a start that has been given more time",
    "a drop-in in memory follows the mounts of the next start",
    "a path may end with a character that systemd treats specially",
    "a unit with the drop-in of release 0.6.0 is adopted during another start",
  ],
  "unit_name_scenarios.ts": [
    "a stop ends the unit of an init script that is deleted or replaced",
    "every kind of stop ends the processes of a unit whose files have changed",
    "a mount unit has stopped only when its device is no longer mounted",
  ],
};

for (const system of SYSTEMS) {
  for (const [file, names] of Object.entries(SCENARIOS)) {
    for (const name of names) {
      const test = longIf(name !== names[0] || system !== "this machine", systemdTest);
      test(name, [file, name], 400, { system });
    }
  }
}

Deno.test("a reload is postponed only for a job that it could harm", () => {
  const job = {
    Type: "oneshot",
    PIDFile: "",
    NotifyAccess: "none",
    TimeoutStartUSec: "1min 30s",
    ActiveState: "activating",
  };
  const endless = { NotifyAccess: "main", TimeoutStartUSec: "infinity" };
  for (const harmless of [{}, { Type: "forking" }, { PIDFile: "/run/pid" }, endless]) {
    assert.equal(isHarmedByReload({ ...job, ...harmless }), false);
  }
  for (
    const harmed of [
      { NotifyAccess: "main" },
      { ...endless, ActiveState: "deactivating" },
      { ...endless, Type: "forking", PIDFile: "/run/pid" },
    ]
  ) assert.equal(isHarmedByReload({ ...job, ...harmed }), true);
});

Deno.test("no path joins two lines of a unit file, or loses its last character", () => {
  // Breaks when a unit is skipped although its mount exists, or when a setting of the guard is lost.
  const unit = "web.service";
  for (const path of ["/srv/a\\", "/srv/a "]) {
    const mounts = [{ path, device: "8:1" }];
    const dropIn = dropInText({ unit, isMonitored: true, before: null, mounts, hasShell: true });
    assert.ok(dropIn.includes(`\nConditionPathIsMountPoint=${path}/\n`));
    assert.ok(dropIn.includes(`\n# Mount: MAJ:MIN 8:1 ${path}/\n`));
    const gate = gateText({ main: unit, owner: path, program: path, definition: "[Service]" });
    assert.ok(gate.includes(`\nConditionPathExists=|!${path}/\n`));
    assert.ok(gate.includes(`\nX-BasculeState=${path}\n`));
    assert.doesNotMatch(gate, /\\\n./);
  }
  assert.deepEqual(["eth0.5", '$a"%n\\'].map(commandWord), ["eth0.5", '"$$a\\"%%n\\\\"']);
});
