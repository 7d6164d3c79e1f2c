/**
 * Restarts and reloads of running units, each run by systemd_test.ts beside a systemd of its own.
 *
 * Usage: unit_job_scenarios.ts NAME
 */
import assert from "node:assert/strict";
import type { ResourceKind } from "../../src/resource/kind.ts";
import { LsbKind } from "../../src/resource/kinds/lsb.ts";
import { eventually, never, testContext, TIMES } from "./fixtures.ts";
import { activeState, systemctl, unit, untilDown } from "./systemd_units.ts";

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

function untilState(name: string, state: string): Promise<void> {
  return eventually(`${name} is ${state}`, async () => await activeState(name) === state);
}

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

  async "the restart of an init script's unit is no failure"() {
    unit("web.service", HELD);
    const script = "/etc/init.d/web";
    await Deno.mkdir("/etc/init.d", { recursive: true });
    await Deno.writeTextFile(script, '#!/bin/sh\nexec systemctl "$1" web', { mode: 0o755 });
    const times = { ...TIMES, monitorInterval: 1_000, startTimeout: 60_000, stopTimeout: 60_000 };
    const kind = new LsbKind({ kind: "lsb", id: "lsb:web", ...times, script }, testContext());
    await kind.start(never());
    await checkRestart(kind, ["restart", "web"]);
    await systemctl("stop", "web");
    assert.equal((await kind.monitor(never())).state, "stopped");
  },
};

await scenarios[Deno.args[0]!]!();
