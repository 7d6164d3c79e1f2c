/**
 * Scenarios of units as resources, each run by systemd_test.ts beside a real systemd of its own.
 *
 * Usage: systemd_scenarios.ts NAME
 */

import assert from "node:assert/strict";
import { enabledUnits, stateOfUnit } from "../../src/admin/apply/host/services.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { findingsOf } from "./checks.ts";
import { stopStrays } from "../../src/resource/sweep.ts";
import { showUnit } from "../../src/resource/systemd/systemctl.ts";
import { SystemdKind } from "../../src/resource/kinds/systemd.ts";
import { abortAfter, eventually, lives, never, numberIn, testContext } from "./fixtures.ts";
import { agentCommand, GuardedGroup, installLauncher } from "./guarded_group.ts";
import { activeState, config, systemctl, unit, untilDown } from "./systemd_units.ts";

/** A shell loop that keeps a service running until the test creates /run/end. */
const UNTIL_TOLD = "while [ ! -e /run/end ]; do sleep 0.05; done";
const HANGS = "ExecStart=/bin/sh -c 'trap \"\" TERM; while :; do sleep 1; done'";

const scenarios: Readonly<Record<string, () => Promise<void>>> = {
  async "units are started, monitored and stopped, including instances and names with dots"() {
    for (const name of ["web.service", "my.app.service", "worker@.service"]) {
      const { kind } = unit(name, ["ExecStart=/bin/sleep 1000"]);
      assert.equal((await kind.monitor(never())).state, "stopped");
      // Repeating a start or a stop is harmless.
      for (let twice = 0; twice < 2; twice++) await kind.start(never());
      assert.deepEqual(await kind.monitor(never()), { state: "running" });
      for (let twice = 0; twice < 2; twice++) {
        assert.deepEqual(await kind.stop(never(), false), { clean: true });
      }
      assert.match((await kind.monitor(never())).reason ?? "", /is inactive \(dead\)/);
    }
  },

  async "the error of a failed unit includes its exit code and last output"() {
    await systemctl("start", "systemd-journald");
    // journald can attribute a line to its unit only while the process exists.
    const isStored = "journalctl -q _SYSTEMD_INVOCATION_ID=$$INVOCATION_ID | grep -q such.disk";
    const script =
      `echo bad directive; echo no such disk; until ${isStored}; do sleep 0.1; done; exit 3`;
    const { kind, context } = unit("web.service", [
      "Type=forking",
      `ExecStart=/bin/sh -c 'echo start >>/run/starts; ${script}'`,
      // A busy machine cannot reach the default limit of five starts in 10 s.
      "StartLimitBurst=1",
      "StartLimitInterval=1h",
    ]);
    // Repeat the start beyond systemd's start limit.
    for (let time = 0; time < 2; time++) {
      await assert.rejects(
        kind.start(never()),
        /web\.service is failed \(failed\), result exit-code.*last output: no such disk$/,
      );
    }
    // A refused start leaves the result and the journal of the previous one.
    assert.equal(await Deno.readTextFile("/run/starts"), "start\nstart\n");
    // The cause often precedes the last line of the journal.
    assert.equal(context.lines.filter((line) => line.endsWith(": bad directive")).length, 2);

    // systemd does not wait for a simple service. On a busy machine, it may live long enough to
    // count as started.
    const ends = unit("ends.service", ["ExecStart=/bin/sh -c 'exit 4'"]);
    const said = await ends.kind.start(never()).catch((error: Error) => error.message) ??
      await untilDown(ends.kind);
    assert.match(said, /^ends\.service is failed .*, exit code 4/);

    const killed = unit("killed.service", [`ExecStart=/bin/sh -c '${UNTIL_TOLD}; kill -9 $$$$'`]);
    await killed.kind.start(never());
    await Deno.writeTextFile("/run/end", "");
    assert.match(await untilDown(killed.kind), /result signal, signal 9/);
  },

  async "an activating unit counts as running until its start timeout has passed"() {
    const { kind } = unit("web.service", [
      `ExecStart=/bin/sh -c '${UNTIL_TOLD}; exit 1'`,
      "Restart=always",
      "RestartSec=1000",
    ], { startTimeout: 500 });
    await kind.start(never());
    await Deno.writeTextFile("/run/end", "");
    while (await activeState("web.service") !== "activating");
    assert.equal((await kind.monitor(never())).state, "running");
    await sleep(600);
    const { state, reason } = await kind.monitor(never());
    assert.equal(state, "failed");
    assert.match(reason ?? "", /is activating \(auto-restart\), result exit-code, exit code 1/);
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.equal(await activeState("web.service"), "inactive");
  },

  async "a unit that systemd keeps restarting counts as failed"() {
    const { kind } = unit("web.service", [
      `ExecStart=/bin/sh -c '${UNTIL_TOLD}; sleep 0.3'`,
      "Restart=always",
      "RestartSec=0.1",
      "[Unit]",
      "StartLimitIntervalSec=0",
    ], { startTimeout: 1_000 });
    await kind.start(never());
    await Deno.writeTextFile("/run/end", "");
    assert.match(await untilDown(kind), /^systemd keeps restarting it: web\.service is a/);
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
  },

  async "a oneshot unit counts as running only with RemainAfterExit=yes"() {
    const once = ["Type=oneshot", "ExecStart=/bin/true"];
    const remains = unit("remains.service", [...once, "RemainAfterExit=yes"]);
    await remains.kind.start(never());
    assert.deepEqual(await remains.kind.monitor(never()), { state: "running" });
    const ends = unit("ends.service", once);
    await assert.rejects(ends.kind.start(never()), /needs RemainAfterExit=yes/);
  },

  async "the job of a start that times out is cancelled"() {
    // Unless its job is cancelled, the unit would start when its dependency is up, long after the
    // timeout.
    unit("before.service", ["Type=oneshot", "ExecStart=/bin/sleep 1000"]);
    const { kind } = unit("web.service", ["ExecStart=/bin/sleep 1000"]);
    await Deno.mkdir("/etc/systemd/system/web.service.d");
    await Deno.writeTextFile(
      "/etc/systemd/system/web.service.d/order.conf",
      "[Unit]\nAfter=before.service\nWants=before.service\n",
    );
    await systemctl("daemon-reload");
    const limit = abortAfter(700);
    await assert.rejects(kind.start(limit.signal), /was (killed after|not run)/);
    limit.clear();
    assert.equal(Number((await showUnit("web.service", never())).Job), 0);
    await systemctl("stop", "before.service");
    assert.equal(await activeState("web.service"), "inactive");
  },

  async "a forced stop kills a hung unit despite Restart= and a hanging ExecStopPost="() {
    const { kind } = unit("web.service", [
      HANGS,
      "ExecStopPost=/bin/sleep 1000",
      "TimeoutStopSec=infinity",
      "Restart=always",
    ]);
    await kind.start(never());
    const limit = abortAfter(700);
    await assert.rejects(kind.stop(limit.signal, false), /was (killed after|not run)/);
    limit.clear();
    assert.equal(Number((await showUnit("web.service", never())).Job), 0);
    assert.deepEqual(await kind.stop(never(), true), { clean: true });
    await sleep(300);
    assert.match(await activeState("web.service"), /^(inactive|failed)$/);
  },

  async "a missing, masked or enabled unit is reported"() {
    const missing = config("nothing.service");
    const why = /nothing\.service does not exist\. Install/;
    await assert.rejects(new SystemdKind(missing, testContext()).start(never()), why);
    assert.deepEqual(await new SystemdKind(missing, testContext()).stop(never(), false), {
      clean: true,
    });
    assert.match((await findingsOf(missing)).join(), /^unit nothing\.service does not exist/);

    const masked = config("masked.service");
    await systemctl("mask", "masked.service");
    const unmask = /Run "systemctl unmask masked\.service/;
    await assert.rejects(new SystemdKind(masked, testContext()).start(never()), unmask);
    assert.match((await findingsOf(masked)).join(), unmask);

    const web = unit("web.service", [
      "ExecStart=/bin/sleep 1000",
      "[Install]",
      "WantedBy=multi-user.target",
    ]);
    assert.deepEqual(await findingsOf(web.config), []);
    await systemctl("enable", "web.service");
    const [finding] = await findingsOf(web.config);
    assert.match(finding ?? "", /starts at boot.*Run "systemctl disable web\.service"$/);
  },

  async "the cleanup stops a unit that is running before its group has started"() {
    const web = unit("web.service", ["ExecStart=/bin/sleep 1000"]);
    const other = unit("other.service", ["ExecStart=/bin/sleep 1000"]);
    await systemctl("start", "web.service");
    const { removed, failed } = await stopStrays([web, other], "");
    assert.deepEqual(failed, []);
    assert.match(removed.join(), /^stopped systemd:web\.service, which was already running/);
    assert.equal(await activeState("web.service"), "inactive");
  },

  async "the cleanup cancels a start that the boot has queued"() {
    unit("before.service", ["Type=oneshot", "ExecStart=/bin/sleep 1000"]);
    const web = unit("web.service", [
      "ExecStart=/bin/sleep 1000",
      "[Unit]",
      "After=before.service",
      "Wants=before.service",
    ]);
    await systemctl("start", "--no-block", "web.service");
    assert.equal(await activeState("web.service"), "inactive");
    assert.match((await stopStrays([web], "")).removed.join(), /^stopped systemd:web\.service/);
    assert.equal(Number((await showUnit("web.service", never())).Job), 0);
    await systemctl("stop", "before.service");
    assert.equal(await activeState("web.service"), "inactive");
  },

  async "an instance that a generator links starts at boot only with its umbrella unit"() {
    // Breaks when Debian's Postfix is refused under both of its names.
    const install = ["[Install]", "WantedBy=multi-user.target"];
    unit("mta.service", ["Type=oneshot", "ExecStart=/bin/true", ...install]);
    const mta = unit("mta@.service", ["ExecStart=/bin/sleep 1000", "[Unit]", "PartOf=mta.service"]);
    Deno.writeTextFileSync("/etc/systemd/system/mta@.service", install.join("\n"), {
      append: true,
    });
    await systemctl("add-wants", "--runtime", "mta.service", mta.config.unit);
    assert.equal((await showUnit(mta.config.unit, never())).UnitFileState, "enabled-runtime");
    assert.deepEqual(await findingsOf(mta.config), []);
    await systemctl("enable", "mta.service");
    assert.match((await findingsOf(mta.config)).join(), /Run "systemctl disable mta\.service"$/);
    await systemctl("disable", "mta.service");
    assert.deepEqual(await findingsOf(config("mta.service")), []);
    await systemctl("enable", mta.config.unit);
    // systemd lists only the targets that it has loaded, and this system has not booted.
    unit("user.service", ["ExecStart=/bin/sleep 1000", "[Unit]", "After=multi-user.target"]);
    await systemctl("start", "user.service");
    assert.match((await findingsOf(config("mta.service"))).join(), /disable mta@one\.service"$/);
  },

  async "the stop of a wrapper unit waits until its parts have stopped"() {
    // This imitates Debian's postgresql.service, where systemctl stop waits only for the empty
    // wrapper unit.
    const all = unit("all.service", [
      "Type=oneshot",
      "RemainAfterExit=yes",
      "ExecStart=/bin/true",
      "[Unit]",
      "Wants=part.service",
    ]);
    const slow = `trap "sleep 1; exit 0" TERM; while :; do sleep 0.1; done`;
    const lines = [`ExecStart=/bin/sh -c '${slow}'`, "[Unit]", "PartOf=all.service"];
    unit("part.service", [...lines, "Before=all.service"]);
    await all.kind.start(never());
    assert.equal(await activeState("part.service"), "active");
    assert.deepEqual(await findingsOf(all.config), []);
    assert.deepEqual(await all.kind.stop(never(), false), { clean: true });
    assert.equal(await activeState("part.service"), "inactive");

    unit("part.service", [HANGS, "TimeoutStopSec=infinity", ...lines.slice(1)]);
    await systemctl("daemon-reload");
    await all.kind.start(never());
    const limit = abortAfter(1_000);
    await assert.rejects(all.kind.stop(limit.signal, false), /was (killed after|not run)/);
    limit.clear();
    assert.deepEqual(await all.kind.stop(never(), true), { clean: true });
    assert.match(await activeState("part.service"), /^(inactive|failed)$/);

    unit("all.service", ["Type=oneshot", "ExecStart=/bin/true", "[Unit]", "After=part.service"]);
    await systemctl("daemon-reload");
    assert.match((await findingsOf(all.config)).join(), /Use "systemd:part\.service" instead$/);

    // Breaks when a unit like nfs-server.service, which has parts but does the work itself, is reported.
    unit("all.service", ["Type=oneshot", "ExecStart=/bin/sleep 0", "[Unit]", "Wants=part.service"]);
    await systemctl("daemon-reload");
    assert.deepEqual(await findingsOf(all.config), []);
  },

  async "check reports an alias that would disappear when its unit is disabled"() {
    // This imitates Debian's mysql.service. Without the finding, an administrator would disable the
    // unit and lose the alias.
    unit("mariadb.service", [
      "ExecStart=/bin/sleep 1000",
      "[Install]",
      "WantedBy=multi-user.target",
      "Alias=mysql.service",
    ]);
    await systemctl("enable", "mariadb.service");
    const [alias, enabled] = await findingsOf(config("mysql.service"));
    assert.match(
      alias ?? "",
      /^mysql\.service is an alias .*Use "systemd:mariadb\.service" instead$/,
    );
    assert.match(enabled ?? "", /Run "systemctl disable mariadb\.service"$/);
  },

  async "check reports the runlevel links of a unit generated from an init script"() {
    // Every reload runs the generators again. The changes are visible only in this mount namespace.
    const generators = "/usr/lib/systemd/system-generators";
    const text = `#!/bin/sh\nprintf '[Service]\\nExecStart=/bin/true\\n' >"$3/old.service"\n`;
    await Deno.writeTextFile(`${generators}/sysv`, text, { mode: 0o755 });
    await systemctl("daemon-reload");
    const args = ["-t", "tmpfs", "tmpfs", "/etc/rc2.d"];
    assert.ok((await new Deno.Command("mount", { args }).output()).success);
    assert.deepEqual(await findingsOf(config("old.service")), []);
    const disabledByApply = async () => await enabledUnits(await stateOfUnit("old.service"));
    assert.deepEqual(await disabledByApply(), []);
    await Deno.symlink("../init.d/old", "/etc/rc2.d/S01old");
    assert.deepEqual(await disabledByApply(), ["old.service"]);
    const [finding] = await findingsOf(config("old.service"));
    assert.match(
      finding ?? "",
      /^\/etc\/rc2\.d\/S01old starts it at boot.*update-rc\.d old disable/,
    );
  },

  async "check reports an enabled socket that would start the unit on any node"() {
    const web = unit("web.service", ["ExecStart=/bin/sleep 1000"]);
    await Deno.writeTextFile(
      "/etc/systemd/system/web.socket",
      "[Socket]\nListenStream=/run/web\n[Install]\nWantedBy=multi-user.target\n",
    );
    await systemctl("enable", "--now", "web.socket");
    assert.match(
      (await findingsOf(web.config)).join(),
      /^web\.socket is enabled and starts web\.service on demand.*disable --now web\.socket"$/,
    );
  },

  async "the guard kills a unit even after systemd has cleaned up the dead agent's service"() {
    // Breaks when KillMode kills the guard, Restart= undoes its work, or the guard also kills the
    // unit's stop command.
    const dir = "/run/agent";
    await Deno.mkdir(dir);
    await installLauncher(dir);
    const serves = `ExecStart=/bin/sh -c 'trap "" TERM; echo $$$$ >>/run/pids; exec sleep 1000'`;
    unit("part@.service", [
      serves,
      "Restart=always",
      "RestartSec=0",
      "[Unit]",
      "PartOf=web.service",
    ]);
    const { config } = unit("web.service", [
      "Type=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true",
      "ExecStop=/bin/sh -c 'sleep 0.1; echo 1 >/run/stopped'",
      "[Unit]\nWants=part@one.service",
    ]);
    const command = agentCommand(dir, [config]).map((word) => `'${word}'`).join(" ");
    unit("agent.service", [
      `ExecStart=${command}`,
      `Environment=DENO_DIR=${dir}`,
      "KillMode=mixed",
      "Delegate=yes",
    ]);
    await systemctl("start", "agent");
    const [agent, pid] = [await numberIn(`${dir}/agent`), await numberIn("/run/pids")];
    const procs = "/sys/fs/cgroup/system.slice/system-part.slice/part@one.service/cgroup.procs";
    for (const [signal, state] of [["SIGSTOP", ""], ["SIGCONT", `${pid}\n`]] as const) {
      Deno.kill(agent, signal);
      await eventually(signal, () => Deno.readTextFileSync(procs) === state);
    }
    Deno.kill(agent, "SIGKILL");
    await eventually("it has ended", () => !lives(pid));
    await numberIn("/run/stopped");
    const next = new GuardedGroup(dir, [config]);
    assert.deepEqual((await next.runner.sweep(dir)).failed, []);
    assert.match(
      await next.waitFor("guard-ended"),
      /web.service, part@one.service.*was not running/,
    );
    assert.equal(Deno.readTextFileSync("/run/pids"), `${pid}\n`);
  },

  async "the start and check of a unit report that systemd is not running"() {
    await Deno.rename("/run/systemd/system", "/run/systemd/gone");
    const web = config("web.service");
    await assert.rejects(
      new SystemdKind(web, testContext()).start(never()),
      /systemd is not running/,
    );
    assert.deepEqual(await new SystemdKind(web, testContext()).stop(never(), false), {
      clean: true,
    });
    assert.match((await findingsOf(web)).join(), /systemd is not running/);
  },
};

if (import.meta.main) {
  const scenario = scenarios[Deno.args[0] ?? ""];
  if (scenario === undefined) throw new Error(`no scenario ${Deno.args[0]}`);
  await scenario();
}
