/**
 * Restarts and reloads of running units, each run by systemd_test.ts beside a systemd of its own.
 *
 * Usage: unit_job_scenarios.ts NAME
 */
import assert from "node:assert/strict";
import type { ResourceKind } from "../../src/resource/kind.ts";
import { LsbKind } from "../../src/resource/kinds/lsb.ts";
import { SystemdKind } from "../../src/resource/kinds/systemd.ts";
import { never, testContext, TIMES } from "./fixtures.ts";
import { packageLock, systemctl, unit, untilDown, untilState } from "./systemd_units.ts";

/** A service whose start, stop and reload each last while the file /run/hold.ACTION exists. */
const HELD = [
  "ExecStart=/bin/sleep 1000",
  ...[["StartPre", "start"], ["Stop", "stop"], ["Reload", "reload"]].map(([key, action]) =>
    `Exec${key}=/bin/sh -c 'while [ -e /run/hold.${action} ]; do sleep 0.02; done; ` +
    "! test -e /run/broken'"
  ),
  "[Unit]",
  "StartLimitIntervalSec=0",
];
const hold = (action: string) => Deno.writeTextFileSync(`/run/hold.${action}`, "");
const release = (action: string) => Deno.removeSync(`/run/hold.${action}`);

/** Restarts a unit, and checks the resource of web.service in the given state of each phase. */
async function checkRestart(kind: ResourceKind, command: string[], starting = "activating") {
  ["stop", "start"].forEach(hold);
  await systemctl("--no-block", ...command);
  for (const [action, state] of [["stop", "deactivating"], ["start", starting]] as const) {
    await untilState("web.service", state);
    assert.deepEqual(await kind.monitor(never()), { state: "running" }, `${command} ${state}`);
    assert.ok(kind.caveat!().transition);
    release(action);
  }
  await untilState("web.service", "active");
  assert.deepEqual(await kind.monitor(never()), { state: "running" });
  assert.deepEqual(kind.caveat!(), {});
}

/** Stops and starts web.service as the scripts of a package do, and checks its resource. */
async function checkUpgrade(kind: ResourceKind, lock: string) {
  using _ = packageLock(lock);
  await systemctl("stop", "web");
  assert.deepEqual(await kind.monitor(never()), { state: "running" }, lock);
  assert.match(kind.caveat!().transition ?? "", /packages are installed/);
  await systemctl("start", "web");
  assert.deepEqual(await kind.monitor(never()), { state: "running" });
  assert.deepEqual(kind.caveat!(), {});
}

async function stopUnderLock(kind: ResourceKind) {
  using _ = packageLock("dpkg/lock");
  await systemctl("stop", "web");
  assert.equal((await kind.monitor(never())).state, "running");
}

const scenarios: Readonly<Record<string, () => Promise<void>>> = {
  async "a restart in progress is no failure, however it was requested"() {
    // Breaks when a unit is judged by its state alone, although it has a job.
    const times = { monitorInterval: 1_000, startTimeout: 60_000, stopTimeout: 60_000 };
    for (const name of ["db", "app"]) unit(`${name}.service`, HELD);
    const needs = ["Requires=db.service", "PartOf=app.service", "After=db.service app.service"];
    const lines = [...HELD.filter((line) => !line.startsWith("ExecReload")), ...needs];
    const { kind, context } = unit("web.service", lines, times);
    await systemctl("start", "app");
    await kind.start(never());
    for (const verb of ["restart", "try-restart", "reload-or-restart"]) {
      await checkRestart(kind, [verb, "web"]);
    }
    for (const other of ["db", "app"]) await checkRestart(kind, ["restart", other], "inactive");
    assert.deepEqual(context.deaths, []);
    // The new main process is watched, and a stop remains a failure.
    await systemctl("stop", "web");
    assert.match(await context.death(), /web\.service is inactive/);
  },

  async "a restart or reload that hangs or fails is a failure"() {
    const { kind } = unit("web.service", HELD, { startTimeout: 300, stopTimeout: 400 });
    for (
      const [action, verb, state, limit] of [
        ["stop", "restart", "deactivating", "0.4 s (stop_timeout)"],
        ["start", "restart", "activating", "0.3 s (start_timeout)"],
        ["reload", "reload", "reloading", "0.3 s (start_timeout)"],
      ] as const
    ) {
      await kind.start(never());
      hold(action);
      await systemctl("--no-block", verb, "web");
      await untilState("web.service", state);
      assert.equal((await kind.monitor(never())).state, "running");
      assert.ok((await untilDown(kind)).endsWith(`has not finished within ${limit}`));
      release(action);
      await untilState("web.service", "active");
    }
    await Deno.writeTextFile("/run/broken", "");
    // After a failed reload, the service still runs with its previous configuration.
    await assert.rejects(systemctl("reload", "web"));
    assert.equal((await kind.monitor(never())).state, "running");
    await assert.rejects(systemctl("restart", "web"));
    assert.match((await kind.monitor(never())).reason ?? "", /web\.service is failed/);
  },

  async "a unit that a package upgrade stops has not failed, and is started afterwards"() {
    // Breaks when the stop in a package's script counts as a failure, or the lock hides a failure.
    const times = { monitorInterval: 1_000, startTimeout: 60_000, stopTimeout: 60_000 };
    const { kind, context, config } = unit("web.service", HELD, times);
    await kind.start(never());
    for (const lock of ["dpkg/lock", "dpkg/lock-frontend", "rpm/.rpm.lock"]) {
      await checkUpgrade(kind, lock);
    }
    // Debian's scripts leave a disabled unit stopped, so the agent must start it.
    await stopUnderLock(kind);
    await untilState("web.service", "active");
    assert.equal((await kind.monitor(never())).state, "running");
    assert.deepEqual(context.deaths, []);

    const paused = new SystemdKind(config, { ...testContext(), inMaintenance: () => true });
    await kind.stop(never(), false);
    await paused.start(never());
    await stopUnderLock(paused);
    assert.equal((await paused.monitor(never())).state, "stopped");
    await paused.stop(never(), false);

    using _ = packageLock("dpkg/lock");
    await kind.start(never());
    await systemctl("kill", "--signal=SIGKILL", "web");
    await untilState("web.service", "failed");
    assert.equal((await kind.monitor(never())).state, "failed");

    const brief = unit("db.service", HELD, { startTimeout: 300, stopTimeout: 400 }).kind;
    await brief.start(never());
    await systemctl("stop", "db");
    assert.match(await untilDown(brief), /package manager has not finished within 0\.7 s/);
  },

  async "the restart of an init script's unit is no failure"() {
    unit("web.service", HELD);
    const script = "/etc/init.d/web";
    await Deno.mkdir("/etc/init.d", { recursive: true });
    await Deno.writeTextFile(script, '#!/bin/sh\nexec systemctl "$1" web', { mode: 0o755 });
    const times = { ...TIMES, monitorInterval: 1_000, startTimeout: 60_000, stopTimeout: 60_000 };
    const kind = new LsbKind({ kind: "lsb", id: "lsb:web", ...times, script }, testContext());
    await kind.start(never());
    await checkRestart(kind, ["restart", "web"]);
    await checkUpgrade(kind, "dpkg/lock");
    await stopUnderLock(kind);
    assert.equal((await kind.monitor(never())).state, "running");
    await untilState("web.service", "active");
    assert.equal((await kind.monitor(never())).state, "running");
    await systemctl("stop", "web");
    assert.equal((await kind.monitor(never())).state, "stopped");
  },
};

await scenarios[Deno.args[0]!]!();
