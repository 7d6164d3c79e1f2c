/**
 * Umbrella units, and services for which systemd knows no main process. Each scenario is run by
 * systemd_test.ts beside a systemd of its own.
 *
 * Usage: working_unit_scenarios.ts NAME
 */
import assert from "node:assert/strict";
import { statOf } from "../../src/os/process/process.ts";
import { showSettings, unitLeads } from "../../src/resource/comparison/units.ts";
import { findingsOf } from "./checks.ts";
import type { ResourceKind } from "../../src/resource/kind.ts";
import { LsbKind } from "../../src/resource/kinds/lsb.ts";
import { SystemdKind } from "../../src/resource/kinds/systemd.ts";
import { MainProcesses } from "../../src/resource/systemd/main_processes.ts";
import { showUnit } from "../../src/resource/systemd/systemctl.ts";
import { unitProcesses } from "../../src/resource/systemd/unit_processes.ts";
import { isResting } from "../../src/resource/systemd/working_units.ts";
import {
  assertRepaired,
  daemon,
  patientStop,
  savingDaemon,
  settings,
} from "./health/hung_service.ts";
import { attemptsUntilUp, recovery } from "./health/recovering_service.ts";
import { record, stage } from "./runner_stage.ts";
import { eventually, lives, never, numberIn, testContext, TIMES } from "./fixtures.ts";
import {
  activeState,
  config,
  packageLock,
  systemctl,
  unit,
  untilDown,
  untilState,
} from "./systemd_units.ts";

const WATCHED = { ...TIMES, monitorInterval: 1_000, startTimeout: 60_000, stopTimeout: 60_000 };
const WRAPPER = ["Type=oneshot", "RemainAfterExit=yes", "ExecStart=/bin/true", "[Unit]"];
const PART = ["[Unit]", "PartOf=mta.service", "StartLimitIntervalSec=0"];
const SLEEPS = "ExecStart=/bin/sleep 1000";
const FORKS = ["Type=forking", "GuessMainPID=no", "ExecStart=/run/daemon"];
const RUNNING = { state: "running" };

/**
 * A daemon that listens, and has a session of another program that has inherited its socket, as in
 * Postfix. At SIGUSR2 it passes the socket to a successor, as nginx does. At SIGUSR1 it leaves
 * a job in the background, as PHP does.
 */
const DAEMON = `#!/usr/bin/perl
use IO::Socket::INET;
exit 1 if -e "/run/broken";
$^F = 9;
my $socket = IO::Socket::INET->new(LocalAddr => "0.0.0.0:2525", Listen => 1, ReuseAddr => 1) or die;
exit if fork;
exec "/bin/sleep", 1000 unless fork;
sub announce { open my $file, ">", "/run/pid"; print $file "$$\\n" }
$SIG{USR2} = sub { exit if fork; announce };
$SIG{USR1} = sub { system "sleep 1000 & echo \\$! >/run/job" };
$SIG{TERM} = sub { exit };
announce;
sleep 1 while 1;
`;

function program(path: string, text: string): void {
  Deno.mkdirSync(path.replace(/\/[^/]*$/, ""), { recursive: true });
  Deno.writeTextFileSync(path, text, { mode: 0o755 });
}

/** Returns the pid of the daemon that has started since the last call. */
async function daemonPid(): Promise<number> {
  const pid = await numberIn("/run/pid");
  Deno.removeSync("/run/pid");
  return pid;
}

/** The resource of mta.service, which may be an init script that passes its work to systemd. */
function resource(type: "systemd" | "lsb") {
  const [context, script] = [testContext(), "/etc/init.d/mta"];
  program(script, '#!/bin/sh\nexec systemctl "$1" mta');
  const kind: ResourceKind = type === "systemd"
    ? new SystemdKind(config("mta.service", WATCHED), context)
    : new LsbKind({ kind: "lsb", id: "lsb:mta", ...WATCHED, script }, context);
  return { kind, context };
}

const TYPES = ["systemd", "lsb"] as const;
const mainPid = async (name: string) => Number((await showUnit(name, never())).MainPID);

const scenarios: Readonly<Record<string, () => Promise<void>>> = {
  async "a service has failed when its main process is gone, although its units are active"() {
    // Breaks when an umbrella or an open session hides the crash of Postfix.
    program("/run/daemon", DAEMON);
    unit("mta.service", [...WRAPPER, "Wants=part.service"]);
    unit("part.service", [...FORKS, "ExecStopPost=/bin/sleep 0.2", ...PART, "Before=mta.service"]);
    for (const type of TYPES) {
      const { kind, context } = resource(type);
      await kind.start(never());
      Deno.kill(await daemonPid(), "SIGKILL");
      assert.match(await context.death(), /part\.service is active .*main process perl .* exited/);
      await kind.stop(never(), false);
      assert.equal(await activeState("part.service"), "inactive", type);
      Deno.writeTextFileSync("/run/broken", "");
      await assert.rejects(kind.start(never()), /part\.service is failed/);
      await kind.stop(never(), false);
      Deno.removeSync("/run/broken");
    }
  },

  async "a main process may be replaced, and a helper may exit"() {
    // Breaks when a healthy service is restarted.
    program("/run/daemon", DAEMON);
    program("/run/start", "#!/bin/sh\nsleep 1000 & echo $! >/run/helper; exec /run/daemon");
    const reload = "ExecReload=/bin/sh -c 'kill $$(cat /run/all); until /run/daemon; do :; done'";
    unit("mta.service", [
      ...FORKS.slice(0, 2),
      "RemainAfterExit=yes",
      "ExecStart=/run/start",
      reload,
    ]);
    await systemctl("start", "mta");
    let pid = await daemonPid();
    // A restarted agent checks the resource, and then adopts it.
    const { kind } = resource("systemd");
    assert.deepEqual(await kind.monitor(never()), RUNNING);
    await kind.start(never());
    const mains = new MainProcesses({ succession: 0, lasting: 0 });
    const check = async () => await mains.check(await showUnit("mta.service", never()), 0);
    const end = async (victim: number, signal: Deno.Signal) => {
      Deno.kill(victim, signal);
      await eventually("it has exited", () => !lives(victim));
    };
    assert.equal(await check(), null);
    await end(await numberIn("/run/helper"), "SIGTERM");
    assert.equal(await check(), null);
    // The job has inherited the listening socket, and has no parent in the unit.
    Deno.kill(pid, "SIGUSR1");
    const job = await numberIn("/run/job");
    await eventually("the job is an orphan", () => statOf(job)?.parent === 1);
    assert.equal(await check(), null);
    await end(job, "SIGTERM");
    assert.equal(await check(), null);
    await end(pid, "SIGUSR2");
    pid = await daemonPid();
    assert.equal(await check(), null);
    const all = unitProcesses(await showUnit("mta.service", never()));
    Deno.writeTextFileSync("/run/all", all.map((each) => each.pid).join(" "));
    await systemctl("reload", "mta");
    pid = await daemonPid();
    assert.equal(await check(), null);
    assert.deepEqual(mains.identities.map((each) => each.pid), [pid]);
    assert.deepEqual(await kind.monitor(never()), RUNNING);
    await systemctl("restart", "mta");
    pid = await daemonPid();
    assert.deepEqual(await kind.monitor(never()), RUNNING);
    await end(pid, "SIGKILL");
    assert.match(await untilDown(kind), new RegExp(`main process perl \\(pid ${pid}\\)`));
  },

  async "the only process of a forking service is its main process, unless it may exit"() {
    program(
      "/run/daemon",
      "#!/bin/sh\n(sleep 1000 & echo $! >/run/child; wait) & echo $! >/run/pid",
    );
    for (const [name, remains] of [["daemon.service", false], ["script.service", true]] as const) {
      unit(name, [...FORKS, `RemainAfterExit=${remains}`]);
      await systemctl("start", name);
      const [state, pid] = [await showUnit(name, never()), await daemonPid()];
      await numberIn("/run/child");
      Deno.removeSync("/run/child");
      const all = [0, 60_000].map((lasting) => new MainProcesses({ succession: 0, lasting }));
      const check = () => Promise.all(all.map(async (it) => await it.check(state, 0) !== null));
      assert.deepEqual(await check(), [false, false]);
      Deno.kill(pid, "SIGKILL");
      await eventually("it has exited", () => !lives(pid));
      assert.deepEqual(await check(), [!remains, false], name);
    }
  },

  async "an umbrella fails only with a part that should be running"() {
    const parts = {
      "once.service": ["Type=oneshot", "ExecStart=/bin/true", ...PART],
      "job.service": ["ExecStart=/bin/true", ...PART],
      "skipped.service": [SLEEPS, ...PART, "ConditionPathExists=/nonexistent"],
      "periodic.service": ["ExecStart=/bin/true", "Restart=always", "RestartSec=1h", ...PART],
    };
    for (const [name, lines] of Object.entries(parts)) unit(name, lines);
    unit("foreign.service", ["ExecStart=/bin/false"]);
    unit("part.service", [SLEEPS, "Restart=on-failure", "RestartSec=1h", ...PART]);
    const obeys = `ExecStart=/bin/sh -c 'trap "exit 0" TERM; sleep 1000 & wait'`;
    unit("inner.service", [obeys, "[Unit]", "BindsTo=inner.target"]);
    const target = "[Unit]\nPartOf=mta.service\nWants=inner.service\n";
    Deno.writeTextFileSync("/etc/systemd/system/inner.target", target);
    const wanted = [...Object.keys(parts), "foreign.service", "part.service", "inner.target"];
    unit("mta.service", [...WRAPPER, `Wants=${wanted.join(" ")}`]);
    assert.deepEqual(await findingsOf(config("mta.service")), []);
    const leads = unitLeads(await showSettings("inner.target", never()));
    assert.ok(leads.some(({ kind, name }) => kind === "unit" && name === "inner.service"));
    for (const type of TYPES) {
      const { kind, context } = resource(type);
      await kind.start(never());
      assert.deepEqual(await kind.monitor(never()), RUNNING);
      Deno.kill(await mainPid("part.service"), "SIGKILL");
      await untilState("part.service", "activating");
      assert.equal((await kind.monitor(never())).caveat?.failure, "systemd is restarting it");
      await systemctl("restart", "part");
      assert.deepEqual(await kind.monitor(never()), RUNNING);
      assert.deepEqual(context.deaths, []);
      await systemctl("stop", "inner.service");
      assert.match(await context.death(), /inner\.service is (inactive|deactivating)/);
      await kind.stop(never(), false);
    }
  },

  async "a part that cannot start is only reported if no other node could run it"() {
    // Breaks when one broken instance keeps the others down on every node, or stops an adopted group.
    unit("part.service", [SLEEPS, ...PART]);
    unit("broken.service", ["Type=exec", "ExecStart=/nonexistent", ...PART]);
    unit("mta.service", [...WRAPPER, "Wants=part.service broken.service"]);
    const create = (canFailOver: boolean) =>
      new SystemdKind(config("mta", WATCHED), testContext({ canFailOver: () => canFailOver }));
    const reported = { state: "running", caveat: { doubt: "broken.service could not be started" } };
    const [first, last, adopting] = [create(true), create(false), create(true)];
    await assert.rejects(first.start(never()), /broken\.service is failed/);
    await first.stop(never(), false);
    await last.start(never());
    assert.deepEqual(await last.monitor(never()), reported);
    assert.ok(last.runsInPart(), "its health test stays on");
    adopting.inherit();
    assert.deepEqual(await adopting.monitor(never()), reported);
    await adopting.start(never());
    assert.deepEqual(await adopting.monitor(never()), reported);
    await systemctl("stop", "part");
    assert.equal((await last.monitor(never())).state, "failed");
    for (const each of [adopting, last]) await each.stop(never(), false);
  },

  async "the successful exit of a part is a failure if the part is a daemon"() {
    // Breaks when a daemon that obeys SIGTERM is taken for a job that has finished.
    program("/run/daemon", DAEMON.replace(/^(exit if fork|exec .*);$/gm, ""));
    unit("mta.service", [...WRAPPER, "Wants=part.service"]);
    unit("part.service", ["ExecStart=/run/daemon", ...PART]);
    for (const type of TYPES) {
      const { kind, context } = resource(type);
      await kind.start(never());
      const pid = await daemonPid();
      assert.deepEqual(await kind.monitor(never()), RUNNING);
      Deno.kill(pid, "SIGTERM");
      assert.match(await context.death(), /part\.service is inactive/);
      const state = await showUnit("part.service", never());
      const started = String(Number(state.ExecMainExitTimestampMonotonic) - 30_000_000);
      assert.ok(
        isResting(state) && !isResting({ ...state, ActiveEnterTimestampMonotonic: started }),
      );
      await kind.stop(never(), false);
    }
  },

  async "the restart or upgrade of a working unit is no failure"() {
    const held = "ExecStop=/bin/sh -c 'while [ -e /run/hold ]; do sleep 0.02; done'";
    unit("part.service", [SLEEPS, held, ...PART, "Before=mta.service"]);
    unit("mta.service", [...WRAPPER, "Wants=part.service", "StartLimitIntervalSec=0"]);
    for (const type of TYPES) {
      const { kind, context } = resource(type);
      await kind.start(never());
      for (const name of ["part", "mta"]) {
        Deno.writeTextFileSync("/run/hold", "");
        await systemctl("restart", "--no-block", name);
        await untilState("part.service", "deactivating");
        assert.deepEqual(await kind.monitor(never()), RUNNING, `${type} ${name}`);
        Deno.removeSync("/run/hold");
        await untilState("part.service", "active");
        {
          using _ = packageLock("dpkg/lock");
          await systemctl("stop", name);
          await untilState("part.service", "inactive");
          assert.deepEqual(await kind.monitor(never()), RUNNING);
          assert.match(kind.caveat!().transition ?? "", /packages are installed/);
        }
        await untilState("part.service", "active");
        await untilState("mta.service", "active");
        assert.deepEqual(await kind.monitor(never()), RUNNING);
        assert.deepEqual(kind.caveat!(), {});
      }
      assert.deepEqual(context.deaths, []);
      await kind.stop(never(), false);
    }
  },

  async "a hung unit is killed after a few seconds, also behind an init script"() {
    // Breaks when the stop of a deadlocked slapd takes the whole stop_timeout.
    await Promise.all(TYPES.map((type) => {
      const [name, dir, script] = [`hung-${type}`, `/run/${type}`, `/etc/init.d/hung-${type}`];
      program(`${dir}/stop`, `#!/bin/sh\n${patientStop(dir)}`);
      program(script, `#!/bin/sh\nexec systemctl "$1" ${name}`);
      unit(`${name}.service`, [`ExecStart=${daemon(dir)}`, `ExecStop=${dir}/stop`]);
      const own = type === "lsb" ? { kind: type, script } : { kind: type, unit: `${name}.service` };
      return assertRepaired(dir, { id: name, ...settings(dir), ...own });
    }));
  },

  async "a silent unit that is saving is not killed, also behind an init script"() {
    await Promise.all(TYPES.map(async (type) => {
      const [name, dir, script] = [`saves-${type}`, `/run/${type}`, `/etc/init.d/saves-${type}`];
      program(script, `#!/bin/sh\nexec systemctl "$1" ${name}`);
      unit(`${name}.service`, [`ExecStart=${savingDaemon(dir)}`]);
      const own = type === "lsb" ? { kind: type, script } : { kind: type, unit: `${name}.service` };
      await assertRepaired(dir, { id: name, ...settings(dir), ...own });
      Deno.statSync(`${dir}/saved`);
    }));
  },

  async "a recovery that outlasts the timeout of the unit or of the resource ends"() {
    const limits = [["5s", 60_000], ["infinity", 5000]] as const;
    await Promise.all(limits.map(async ([own, startTimeout]) => {
      const dir = `/run/recovers-${own}`;
      const work = recovery(dir, 7);
      program(`${dir}/daemon`, `#!/bin/sh\n${work}; systemd-notify --ready; exec sleep 1000`);
      const lines = ["Type=notify", "NotifyAccess=all", `ExecStart=${dir}/daemon`];
      const name = `recovers-${own}.service`;
      const { config } = unit(name, [...lines, `TimeoutStartSec=${own}`], { startTimeout });
      assert.ok(await attemptsUntilUp(dir, config) > 1);
    }));
  },

  async "a unit that extends its own timeout outlasts start_timeout"() {
    // Breaks when a long recovery of MariaDB is aborted at every attempt.
    const extend = "systemd-notify EXTEND_TIMEOUT_USEC=60000000";
    program("/run/slow", `#!/bin/sh\n${extend}; sleep 7; systemd-notify --ready; exec sleep 1000`);
    const lines = ["Type=notify", "NotifyAccess=all", "ExecStart=/run/slow"];
    const results = await Promise.all(["5s", "infinity"].map(async (limit) => {
      const name = `slow-${limit}.service`;
      const { config } = unit(name, [...lines, `TimeoutStartSec=${limit}`], { startTimeout: 4000 });
      const { runner, told } = stage([config]);
      const result = () => told.find((line) => /^start(ed|Failed) 1/.test(line));
      runner.start(record(1));
      await eventually("the end of the start", result);
      runner.close();
      return result()!.split(" ")[0];
    }));
    assert.deepEqual(results, ["started", "startFailed"]);
  },
};

await scenarios[Deno.args[0]!]!();
