/**
 * Scenarios in which the cluster needs a reload of systemd while a bystander unit is starting or
 * stopping. unit_changes_test.ts runs each one beside a real systemd of its own.
 *
 * Usage: unit_reload_scenarios.ts NAME
 */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { installGates } from "../../src/admin/apply/host/start_gates.ts";
import type { ResourceConfig } from "../../src/config/types.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { SystemdKind } from "../../src/resource/kinds/systemd.ts";
import { dropInPath, startBlockPath, writeUnitFile } from "../../src/resource/systemd/drop_in.ts";
import { ManagedUnits } from "../../src/resource/systemd/managed_units.ts";
import { RETRY_INTERVAL } from "../../src/resource/systemd/reload.ts";
import {
  gatePath,
  gateText,
  installedGates,
  removeGates,
} from "../../src/resource/systemd/start_gate.ts";
import { showUnit } from "../../src/resource/systemd/systemctl.ts";
import { configOf, edited } from "../config/sample.ts";
import { eventually, never, numberIn, testContext } from "./fixtures.ts";
import { activeState, config, shell, systemctl, unit, untilState } from "./systemd_units.ts";

const SLEEPS = "ExecStart=/bin/sleep 1000";
const UNTIL_TOLD = "echo 1 >/run/waits; until [ -e /run/go-on ]; do sleep 0.05; done";
const EXTENDS = `systemd-notify EXTEND_TIMEOUT_USEC=60000000; sleep 2; ${UNTIL_TOLD}`;

/** Services whose start succeeds after `/run/go-on` has been created, unless systemd is reloaded. */
const BYSTANDERS = {
  extended: [
    "Type=notify\nNotifyAccess=all\nTimeoutStartSec=2",
    `ExecStart=/bin/sh -c '${EXTENDS}; systemd-notify --ready; exec sleep 1000'`,
  ],
  forking: [
    "Type=forking\nPIDFile=/run/db.pid\nTimeoutStartSec=30",
    `ExecStart=setsid -f /bin/sh -c 'sleep 0.3; ${UNTIL_TOLD}; echo $$$$ >/run/db.pid; exec sleep 1000'`,
  ],
};

/** A unit that stays in systemd's memory, so that each change of its files needs a reload. */
async function loadedUnit(name: string, hasGate = true, startTimeout = 60_000) {
  const [main, service] = [`${name}.service`, [SLEEPS, "Restart=always", "RestartSec=0"]];
  const made = unit(main, service, { monitorInterval: 60_000, startTimeout });
  const definition = Deno.readTextFileSync(`/etc/systemd/system/${main}`);
  if (hasGate) writeUnitFile(gatePath(main), gateText({ main, owner: "", definition }));
  unit(`after-${main}`, [SLEEPS, "[Unit]", `After=${main}`]);
  await systemctl("start", `after-${name}`);
  return made;
}

/** Begins the start of another group's unit, and returns a function that lets it succeed. */
async function beginBystander(lines: readonly string[]): Promise<() => Promise<void>> {
  await shell("rm -f /run/waits /run/go-on");
  const { kind } = unit("db.service", lines);
  const start = kind.start(never());
  await numberIn("/run/waits");
  return async () => {
    await Deno.writeTextFile("/run/go-on", "");
    await start;
  };
}

const restartOf = async (name: string) => (await showUnit(name, never())).Restart;

async function besideStart(lines: readonly string[]): Promise<void> {
  const [web, old] = [await loadedUnit("web"), await loadedUnit("old")];
  writeUnitFile(gatePath("after-old.service"), gateText({ main: "old.service", owner: "agent" }));
  writeUnitFile(gatePath("after-web.service"), gateText({ main: "web.service", owner: "apply" }));
  await old.kind.start(never());
  const finish = await beginBystander(lines);
  await web.kind.start(never());
  assert.equal(await activeState("web"), "active");
  assert.match(web.context.lines.join(), /drop-in later, because .* db\.service/);
  await old.kind.stop(never(), false);
  assert.deepEqual(await removeGates("agent", []), ["after-old.service"]);
  const command = removeGates("apply");
  await sleep(RETRY_INTERVAL + 500);
  await finish();
  await command;
  assert.deepEqual([await restartOf("web"), await restartOf("old")], ["no", "always"]);
}

const scenarios: Readonly<Record<string, () => Promise<void>>> = {
  "no reload ends a start that has been given more time": () => besideStart(BYSTANDERS.extended),
  "no reload ends a start that awaits its PID file": () => besideStart(BYSTANDERS.forking),

  async "no reload ends a stop that has been given more time"() {
    const web = await loadedUnit("web");
    const stop = `ExecStop=/bin/sh -c '${EXTENDS}; touch /run/saved'`;
    unit("db.service", [SLEEPS, "NotifyAccess=all", "TimeoutStopSec=2", stop]);
    await shell("systemctl start db; systemctl stop --no-block db");
    await numberIn("/run/waits");
    await web.kind.start(never());
    await shell("sleep 0.3; touch /run/go-on");
    await eventually("the drop-in is loaded", async () => await restartOf("web") === "no");
    assert.ok(existsSync("/run/saved"));
  },

  async "the gate enforces the lease while the drop-in is not loaded"() {
    const web = await loadedUnit("web");
    const finish = await beginBystander(BYSTANDERS.forking);
    await web.kind.start(never());
    assert.equal(await restartOf("web"), "always");
    const { MainPID } = await showUnit("web", never());
    assert.match(Deno.readTextFileSync(`/proc/${MainPID}/environ`), /XDG_SESSION_CLASS=none/);
    Deno.writeTextFileSync(startBlockPath("web.service"), "");
    await systemctl("kill", "--signal=KILL", "web");
    await eventually("its restart is refused", async () => {
      return /^(inactive|failed)$/.test(await activeState("web"));
    });
    await shell("! systemctl start web");
    await finish();
  },

  async "a unit without a current gate starts only with its drop-in"() {
    const [web, old] = [await loadedUnit("web", false), await loadedUnit("old", false)];
    const earlier = "[Unit]\nConditionPathExistsGlob=/run/systemd/system/%n.d/zz-bascule.*\n";
    writeUnitFile(gatePath("old.service"), earlier);
    await systemctl("daemon-reload");
    const finish = await beginBystander(BYSTANDERS.extended);
    const starts = Promise.all([web.kind.start(never()), old.kind.start(never())]);
    await sleep(1_500);
    assert.deepEqual([await activeState("web"), await activeState("old")], [
      "inactive",
      "inactive",
    ]);
    await finish();
    await starts;
    assert.deepEqual([await restartOf("web"), await restartOf("old")], ["no", "no"]);
  },

  async "an endless start keeps no other unit down"() {
    const [web, old] = [await loadedUnit("web"), await loadedUnit("old", false, 5_000)];
    unit("hung.service", [SLEEPS, "Type=oneshot"]);
    unit("next.service", [
      ...BYSTANDERS.extended,
      "[Unit]",
      "Wants=hung.service",
      "After=hung.service",
    ]);
    await systemctl("start", "--no-block", "next");
    await web.kind.start(never());
    assert.equal(await restartOf("web"), "no");

    unit("db.service", [...BYSTANDERS.forking, "TimeoutStartSec=infinity"]);
    await systemctl("start", "--no-block", "db");
    await numberIn("/run/waits");
    await old.kind.start(never());
    assert.equal(await restartOf("old"), "no");
    assert.match(old.context.lines.join(), /old\.service .* can wait no longer for db\.service/);
  },

  async "a start notices that a reload has just removed its previous drop-in"() {
    const web = await loadedUnit("web", false);
    await web.kind.start(never());
    await web.kind.stop(never(), false);
    const earlier = await showUnit("web", never());
    await eventually("the removal is loaded", async () => await restartOf("web") === "always");
    const finish = await beginBystander(BYSTANDERS.forking);
    const finished = sleep(1_000).then(finish);
    await new ManagedUnits(web.config, web.context).claim(earlier, never());
    assert.equal(await restartOf("web"), "no");
    await finished;
  },

  async "a unit that awaits its automatic restart delays no start"() {
    const web = await loadedUnit("web", false);
    unit("broken.service", ["Type=notify\nExecStart=/bin/false\nRestart=always\nRestartSec=1h"]);
    await systemctl("start", "--no-block", "broken");
    await shell("until systemctl show -p SubState broken | grep -q auto; do sleep 0.05; done");
    await systemctl("start", "--no-block", "broken");
    await web.kind.start(never());
    assert.doesNotMatch(web.context.lines.join(), /broken/);
  },

  async "a longer timeout is loaded beside an endless start, but not beside that of a group"() {
    const web = await loadedUnit("web", true, 5_000);
    const kind = new SystemdKind(web.config, testContext({ leastStartTime: () => 600_000 }));
    const timeout = async () => (await showUnit("web", never())).TimeoutStartUSec;
    unit("hung.service", [SLEEPS, "Type=notify"]);
    await systemctl("start", "--no-block", "hung");
    const finish = await beginBystander(BYSTANDERS.extended);
    await kind.start(never());
    await kind.stop(never(), false);
    await finish();
    await kind.start(never());
    assert.equal(await timeout(), "10min");
  },

  async "apply updates the gates only after a start that has been given more time"() {
    await loadedUnit("web", false);
    const cluster = configOf(edited(['"ip:192.0.2.3/24"', '"systemd:web"']));
    const finish = await beginBystander(BYSTANDERS.extended);
    await sleep(2_500);
    await Promise.all([installGates(cluster, cluster.nodes[0]!.name), sleep(1_500).then(finish)]);
    assert.match((await showUnit("web", never())).DropInPaths, /zz-bascule-gate/);
  },

  async "a drop-in in memory follows the mounts of the next start"() {
    await loadedUnit("web");
    await shell("mkdir '/run/my data' /run/new; mount -t tmpfs data '/run/my data'");
    const after = (path: string) =>
      new SystemdKind(
        config("web.service", { startTimeout: 60_000 }),
        testContext({ before: [{ kind: "mount", path } as ResourceConfig] }),
      );
    const kind = after("/run/my data");
    await kind.start(never());
    const finish = await beginBystander(BYSTANDERS.forking);
    await shell("mount -t ramfs cover '/run/my data'; systemctl restart web");
    assert.equal(await activeState("web"), "inactive");
    await kind.stop(never(), false);
    // The next start finds another file system, which needs no reload.
    await kind.start(never());
    await kind.stop(never(), false);
    // Only a start for which systemd would require a former mount point waits.
    await shell("umount '/run/my data' '/run/my data'; mount -t tmpfs data /run/new");
    await Promise.all([after("/run/new").start(never()), sleep(500).then(finish)]);
  },

  async "a path may end with a character that systemd treats specially"() {
    const main = "web.service";
    unit(main, [SLEEPS, "Restart=always"]);
    const definition = Deno.readTextFileSync(`/etc/systemd/system/${main}`);
    for (const path of ["/run/a\\", "/run/b\\\\", "/run/c ", "/run/%d\\ "]) {
      const program = `${path}bin/${path.slice("/run/".length)}`;
      await shell(
        `mkdir '${path}' '${path}bin'; touch '${program}'; mount -t tmpfs data '${path}'`,
      );
      writeUnitFile(gatePath(main), gateText({ main, owner: path, program, definition }));
      await shell("systemctl daemon-reload; systemctl start web");
      assert.equal(await activeState("web"), "inactive", path);
      await shell("systemctl show --property=Environment web | grep -q XDG_SESSION_CLASS");
      assert.deepEqual([...await installedGates(path)], [[main, main]]);

      const before = [{ kind: "mount", path } as ResourceConfig];
      const kind = new SystemdKind(config(main), testContext({ before }));
      await kind.start(never());
      await shell("systemctl restart web");
      assert.equal(await activeState("web"), "active", path);
      await shell(`mount -t ramfs cover '${path}'; systemctl restart web`);
      assert.equal(await activeState("web"), "inactive", path);
      await kind.stop(never(), false);
    }
  },

  async "a unit with the drop-in of release 0.6.0 is adopted during another start"() {
    const web = await loadedUnit("web");
    writeUnitFile(
      dropInPath("web.service"),
      `[Unit]\nAssertPathExists=!${startBlockPath("%n")}\nConditionPathIsMountPoint=/run\n` +
        "[Service]\nEnvironment=XDG_SESSION_CLASS=none\nRestart=no\nRestartForceExitStatus=\n",
    );
    await shell("systemctl daemon-reload; systemctl start web");
    const { InvocationID } = await showUnit("web", never());
    const finish = await beginBystander(BYSTANDERS.forking);
    web.kind.inherit();
    await web.kind.start(never());
    assert.equal((await showUnit("web", never())).InvocationID, InvocationID);
    await web.kind.stop(never(), false);
    await finish();
    await untilState("web", "inactive");
    await eventually("its own setting is back", async () => await restartOf("web") === "always");
  },
};

await scenarios[Deno.args[0] ?? ""]!();
