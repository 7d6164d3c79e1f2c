/**
 * Scenarios of the guard with units, logind and address scripts. scenarios_test.ts runs each one
 * beside a systemd of its own.
 *
 * Usage: scenarios.ts NAME
 */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import type { ResourceConfig, SystemdResource } from "../../../src/config/types.ts";
import { readTextOrEmpty } from "../../../src/os/best_effort.ts";
import { listAddresses } from "../../../src/os/net/netlink.ts";
import { cgroupDirectory, cgroupNameOf } from "../../../src/os/process/cgroup.ts";
import { pause } from "../../../src/os/process/timers.ts";
import type { Health } from "../../../src/resource/kind.ts";
import { SystemdKind } from "../../../src/resource/kinds/systemd.ts";
import { ManagedUnits } from "../../../src/resource/systemd/managed_units.ts";
import { showProperty, showUnit } from "../../../src/resource/systemd/systemctl.ts";
import { configOf, edited } from "../../config/sample.ts";
import { eventually, lives, never, numberIn, testContext, TIMES } from "../fixtures.ts";
import { agentCommand, GuardedGroup, installLauncher } from "../guarded_group.ts";
import { shell } from "../systemd_units.ts";

const DIR = "/run/agent";
const SLEEPS = "ExecStart=/bin/sleep 1000";

function unit(name: string, ...lines: string[]): SystemdResource {
  Deno.writeTextFileSync(`/etc/systemd/system/${name}.service`, `[Service]\n${lines.join("\n")}\n`);
  const times = { ...TIMES, startTimeout: 30_000, stopTimeout: 30_000, monitorInterval: 60_000 };
  return { kind: "systemd", id: `systemd:${name}`, ...times, unit: `${name}.service` };
}

function resource(toml: string): ResourceConfig {
  return configOf(edited(['"ip:192.0.2.3/24"', toml])).groups[0]!.resources.at(-1)!;
}

function script(path: string, text: string): void {
  Deno.writeTextFileSync(path, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
}

async function mainPid(name: string): Promise<number> {
  return Number((await showUnit(name, never())).MainPID);
}

function standsStill(pid: number): boolean {
  const events = `${cgroupDirectory(cgroupNameOf(pid))}/cgroup.events`;
  return /^State:\tT/m.test(Deno.readTextFileSync(`/proc/${pid}/status`)) ||
    readTextOrEmpty(events).includes("frozen 1");
}

/** Starts an agent as a service, and returns its pid once the resources are running. */
async function startAgent(resources: readonly ResourceConfig[], prefix = ""): Promise<number> {
  const command = agentCommand(DIR, resources).map((it) => `'${it}'`).join(" ");
  script(`${DIR}/run`, `exec ${prefix} ${command}`);
  const lines = [`Environment=DENO_DIR=${DIR}`, "KillMode=process", "Delegate=yes"];
  unit("agent", `ExecStart=${DIR}/run`, ...lines, "[Unit]", "Before=late.service");
  await shell(`systemctl start agent; until [ -s ${DIR}/agent ]; do sleep 0.1; done`);
  return await numberIn(`${DIR}/agent`);
}

/** Keeps systemd in a daemon-reload until the returned function is called. */
async function blockSystemd(): Promise<() => Promise<unknown>> {
  const generator = "/usr/lib/systemd/system-generators/slow";
  script(generator, "echo 1 >/run/reloading; until [ -e /run/go-on ]; do sleep 0.05; done");
  await shell("rm -f /run/reloading /run/go-on");
  const reload = shell("systemctl daemon-reload");
  await numberIn("/run/reloading");
  return () => Deno.writeTextFile("/run/go-on", "").then(() => reload);
}

const scenarios: Readonly<Record<string, () => Promise<void>>> = {
  async "a frozen unit stays frozen through a reload and a restart, and systemd answers"() {
    // Breaks when the unit's own cgroup is frozen: systemd 252 thaws it, and systemd 257 hangs.
    script("/run/web", 'trap "echo >/run/woke" TERM; echo $$ >>/run/pids; sleep 1000 & wait');
    const web = unit("web", "ExecStart=/run/web", "ExecReload=/bin/sleep 1000");
    const group = new GuardedGroup(DIR, [web]);
    await group.start();
    const pid = await numberIn("/run/pids");
    const cgroup = cgroupNameOf(pid);
    group.lease(false);
    await eventually("it is frozen", () => standsStill(pid));
    group.lease(true);
    await eventually("it is back", () => cgroupNameOf(pid) === cgroup && !standsStill(pid));

    group.lease(false);
    await eventually("it is frozen again", () => standsStill(pid));
    await shell("systemctl reload --no-block web");
    await eventually("the reload command is frozen", async () => {
      const reload = Number(await shell("systemctl show --value -p ControlPID web"));
      return reload > 0 && standsStill(reload);
    });
    await shell("systemctl restart --no-block web");
    await eventually("systemd has sent SIGTERM", async () => {
      return (await showUnit("web", never())).SubState === "stop-sigterm";
    });
    assert.ok(standsStill(pid));
    await shell("systemctl kill --signal=KILL web || :");
    await eventually("the job is over", async () => !Number((await showUnit("web", never())).Job));
    await shell("! systemctl start web");
    assert.equal(await group.stop(true), "stopped clean");
    assert.equal(Deno.readTextFileSync("/run/pids"), `${pid}\n`);
    assert.ok(!existsSync("/run/woke"));
    await shell("systemctl start web");
  },

  async "the guard ends units while systemd does not answer, and none comes back"() {
    const serves = ["ExecStart=/bin/sh -c 'echo $$$$ >>/run/pids; exec sleep 1000'"];
    const restarts = ["Restart=always", "RestartSec=0", "ExecStop=/bin/true"];
    unit("part@", ...serves, ...restarts, "[Unit]", "PartOf=web.service");
    const web = unit("web", ...serves, ...restarts, "[Unit]", "Wants=part@my\\x2ddb.service");
    const agent = await startAgent([web]);
    const units = ["web", "part@my\\x2ddb"];
    const pids = await Promise.all(units.map(mainPid));
    await eventually("both run", () => Deno.readTextFileSync("/run/pids").split("\n").length === 3);
    const started = Deno.readTextFileSync("/run/pids");
    const unblock = await blockSystemd();
    Deno.kill(agent, "SIGKILL");
    await eventually("both are dead", () => !pids.some(lives));
    // Kill the guard's `systemctl stop`, to check that the drop-ins alone keep the units down.
    await shell("until pid=$(pgrep -f '^systemctl .* stop'); do sleep 0.02; done; kill -9 $pid");
    await unblock();
    await eventually("both are down", async () => {
      const states = await showProperty("ActiveState", units, never());
      return states.every((state) => /^(inactive|failed)$/.test(state));
    });
    assert.equal(Deno.readTextFileSync("/run/pids"), started);
    assert.deepEqual((await new GuardedGroup(DIR, [web]).runner.sweep(DIR)).failed, []);
    assert.equal(await shell("ls /run/systemd/system"), "before-agent.target");
  },

  async "a slow daemon-reload is no failure while the main process lives"() {
    const context = testContext();
    const config = { ...unit("web", SLEEPS), monitorTimeout: 500, monitorInterval: 0 };
    const kind = new SystemdKind(config, context);
    await kind.start(never());
    const pid = await mainPid("web");
    const unblock = await blockSystemd();
    assert.deepEqual(await kind.monitor(never()), {
      state: "running",
      caveat: { doubt: "systemd does not answer" },
    });
    assert.match(context.lines.join(), /systemd does not answer/);
    Deno.kill(pid, "SIGKILL");
    await eventually("it is dead", () => !lives(pid));
    await assert.rejects(kind.monitor(AbortSignal.timeout(1_000)), /was killed after/);
    await unblock();
  },

  async "a daemon-reload that outlasts the timeout of a start or stop is no failure"() {
    const timeout = 4_000;
    const web = { ...unit("web", SLEEPS), startTimeout: timeout, stopTimeout: timeout };
    const group = new GuardedGroup(DIR, [web]);
    const stalled = async <T>(operation: () => Promise<T>) => {
      const unblock = await blockSystemd();
      return (await Promise.all([operation(), pause(timeout + 500).then(unblock)]))[0];
    };
    await stalled(() => group.start());
    assert.equal(await stalled(() => group.stop()), "stopped clean");
    await shell("systemctl start web");
    assert.deepEqual((await stalled(() => group.runner.sweep(DIR))).failed, []);
    assert.doesNotMatch(group.said.join("\n"), /timed out|killed after/);
  },

  async "all parts of a unit are frozen and stopped, with the processes that they leave"() {
    // Together, the names of these units are too long for one line of the log.
    const many = [..."abcdefghij"].map((letter) => `many@${letter.repeat(220)}.service`);
    unit("many@", SLEEPS, "[Unit]", "PartOf=web.service");
    unit("bound", SLEEPS, "[Unit]", "BindsTo=web.service", "Wants=nested.service");
    unit("nested", SLEEPS, "[Unit]", "PartOf=bound.service", "Wants=needy.service told.service");
    unit("needy", SLEEPS, "[Unit]", "Requires=web.service", "PropagatesStopTo=told.service");
    unit("told", SLEEPS);
    script("/run/web", "sleep 1000 & echo $! >/run/worker; exec sleep 1000");
    const wants = `Wants=bound.service ${many.join(" ")}`;
    const web = unit("web", "ExecStart=/run/web", "KillMode=process", "[Unit]", wants);
    Deno.writeTextFileSync("/etc/systemd/system/web.socket", "[Socket]\nListenStream=/run/port\n");
    const group = new GuardedGroup(DIR, [{ ...web, unit: "web.socket" }]);
    for (const forced of [false, true]) {
      await group.start();
      (await Deno.connect({ transport: "unix", path: "/run/port" })).close();
      const worker = await numberIn("/run/worker");
      const units = ["web", "bound", "nested", "needy", "told", ...many];
      const mainPids = async () => (await showProperty("MainPID", units, never())).map(Number);
      await eventually("all run", async () => !(await mainPids()).includes(0));
      const pids = [worker, ...await mainPids()];
      group.lease(false);
      await eventually("all are frozen", () => pids.every(standsStill));
      group.lease(true);
      await eventually("all are thawed", () => !pids.some(standsStill));
      assert.equal(await group.stop(forced), "stopped clean");
      assert.deepEqual(pids.filter(lives), []);
      assert.equal(await shell("rm /run/worker; ls /run/systemd/system"), "");
    }
    await group.guard.admit(never());
    for (let count = 0; !/too many units/.test(group.said.join()); count++) {
      assert.ok(count < 1_000, "a full cell is reported");
      const Id = `part${count}.service`;
      group.guard.addUnit("web", {
        Id,
        LoadState: "loaded",
        Slice: "system.slice",
        ControlGroup: "",
      });
    }
  },

  async "a daemon-reexec during a start or a health check is no failure"() {
    script("/run/slow", "echo 1 >/run/starting; until [ -e /run/go-on ]; do sleep 0.05; done");
    const web = { ...unit("web", SLEEPS, "ExecStartPre=/run/slow"), monitorTimeout: 30_000 };
    await Promise.all([
      new SystemdKind(web, testContext()).start(never()),
      numberIn("/run/starting").then(() => shell("systemctl daemon-reexec; touch /run/go-on")),
    ]);
    const answers: Health[] = [{ state: "stopped" }, { state: "running" }];
    const status = () => Promise.resolve(answers.shift()!);
    const { state } = await new ManagedUnits(web, testContext()).checkScript(
      web.unit,
      status,
      never(),
    );
    assert.equal(state, "running");
  },

  async "a part that could not restart without a lease starts when the lease returns"() {
    unit("part", SLEEPS, "Restart=always", "RestartSec=0", "[Unit]", "PartOf=web.service");
    unit("idle", SLEEPS, "[Unit]", "PartOf=web.service");
    const web = unit("web", SLEEPS, "[Unit]", "Wants=part.service", "After=idle.service");
    const group = new GuardedGroup(DIR, [{ ...web, monitorInterval: 200, monitorTimeout: 30_000 }]);
    await group.start();
    const [main, part] = [await mainPid("web"), await mainPid("part")];
    group.lease(false);
    await eventually("it is frozen", () => standsStill(part));
    // Kill the frozen service, as systemd would when its WatchdogSec= expires.
    Deno.kill(part, "SIGKILL");
    await eventually("its restart is refused, or frozen", async () => {
      return /^(dead|condition)$/.test((await showUnit("part", never())).SubState);
    });
    group.lease(true);
    await eventually("it is back", async () => await mainPid("part") > 0);
    assert.deepEqual([await mainPid("web"), await mainPid("idle")], [main, 0]);
  },

  async "without cgroup v2 a unit is frozen, thawed and ended"() {
    const hidden = `unshare --mount sh -c 'umount -l /sys/fs/cgroup && exec "$@"' -`;
    const agent = await startAgent([unit("web", SLEEPS, "Restart=always")], hidden);
    const pid = await mainPid("web");
    Deno.kill(agent, "SIGSTOP");
    await eventually("it is frozen", () => standsStill(pid));
    assert.match(cgroupNameOf(pid), /web\.service$/);
    Deno.kill(agent, "SIGCONT");
    await eventually("it is thawed", () => !standsStill(pid));
    Deno.kill(agent, "SIGKILL");
    await eventually("it is dead", () => !lives(pid));
    await shell("! systemctl restart web");
  },

  async "the cluster restarts a unit in place of systemd, and only while it runs the unit"() {
    unit("part", SLEEPS, "Restart=always", "RestartSec=0", "[Unit]", "PartOf=web.service");
    const web = unit("web", SLEEPS, "Restart=always", "[Unit]", "Wants=part.service");
    // This keeps the unit in systemd's memory, so that the drop-in needs a reload.
    unit("other", SLEEPS, "[Unit]", "After=web.service");
    await shell("systemctl start other");
    const group = new GuardedGroup(DIR, [web]);
    await group.start();
    const part = await mainPid("part");
    Deno.kill(part, "SIGKILL");
    await eventually("the part is back", async () => ![0, part].includes(await mainPid("part")));
    await group.waitFor("resource-start");
    Deno.kill(await mainPid("web"), "SIGKILL");
    assert.match(await group.waitFor("restart"), /web\.service is failed/);
    await group.waitFor("resource-start");
    assert.equal(await group.stop(), "stopped clean");
    assert.equal(await shell("ls /run/systemd/system"), "");
    await eventually("its own setting is back", async () => {
      return (await showProperty("Restart", ["web"], never()))[0] === "always";
    });
  },

  async "at a shutdown the units stop in reverse order"() {
    const logs = (name: string) => `ExecStopPost=/bin/sh -c 'echo ${name} >>/run/order'`;
    unit("part", SLEEPS, logs("part"), "[Unit]", "PartOf=db.service", "Before=db.service");
    const db = unit("db", SLEEPS, logs("db"), "[Unit]", "Wants=part.service");
    unit("old", SLEEPS, logs("old"));
    await Deno.mkdir("/etc/init.d", { recursive: true });
    script("/etc/init.d/old", "exec systemctl $1 old");
    const app = unit("app", SLEEPS, "ExecStop=/bin/sleep 0.5", logs("app"));
    // Ordering this unit before the agent would close a cycle.
    const late = unit("late", SLEEPS, logs("late"));
    const later = unit("later", SLEEPS, logs("later"), "[Unit]", "After=late.service");
    const agent = await startAgent([db, resource('"lsb:old"'), app, later]);
    await shell(`systemctl start ${late.unit}`);
    await shell("systemctl start --no-block --job-mode=replace-irreversibly shutdown.target");
    await eventually("the agent has exited", () => !lives(agent));
    assert.equal(await shell("xargs </run/order"), "later late app old db part");
    assert.doesNotMatch(Deno.readTextFileSync(`${DIR}/said`), /stop-failed|forcedStop/);
  },

  async "daemons that are started through su end with the lease"() {
    script("/run/daemon", "setsid sleep 1000 >/dev/null 2>&1 & echo $! >/run/$1");
    await shell("systemctl start dbus.socket systemd-logind; su - root -c '/run/daemon free'");
    assert.match(cgroupNameOf(await numberIn("/run/free")), /session-/);
    const command = (name: string, start: string) =>
      resource(`{ kind = "command", name = "${name}", start = [${start}], stop = ["true"] }`);
    const agent = await startAgent([
      command("script", '"runuser", "-", "root", "-c", "/run/daemon script"'),
      command("session", '"env", "-i", "/bin/su", "-", "root", "-c", "/run/daemon session"'),
      unit("web", "Type=oneshot\nRemainAfterExit=yes", "ExecStart=su - root -c '/run/daemon unit'"),
    ]);
    const pids = await Promise.all(
      ["script", "session", "unit"].map((it) => numberIn(`/run/${it}`)),
    );
    assert.deepEqual(pids.map((pid) => /session-/.test(cgroupNameOf(pid))), [false, true, false]);
    Deno.kill(agent, "SIGSTOP");
    await eventually("all are frozen", () => pids.every(standsStill));
    Deno.kill(agent, "SIGKILL");
    await eventually("all are dead", () => !pids.some(lives));
    assert.ok(lives(await numberIn("/run/free")));
  },

  async "the addresses of scripts are removed and restored with the lease"() {
    await shell(`mkdir /run/resource-agents; ip link add lan type veth peer name other
      ip link set lan up; ip link set other up
      ip address add 10.1.0.1/24 dev lan; ip address add fd00::1/64 dev lan nodad
      ip address add 10.2.0.2/24 dev lo; ip address add fd00::5/64 dev lan nodad`);
    // The real IPv6addr waits for seconds, so this one only pretends to add its address.
    await Deno.mkdir("/run/scripts");
    script("/run/scripts/IPv6addr", "[ $2 != start ] || touch $0.up; [ -e $0.up ] && echo running");
    const agent = await startAgent([
      resource(
        `{ kind = "ocf", agent = "heartbeat:IPaddr2", parameters = { ip = "10.2.0.2", ${'nic = "lan", cidr_netmask = 24, iflabel = "vip", arp_count = 1'} } }`,
      ),
      resource('"heartbeat:IPaddr2::10.1.0.3/24/lan"'),
      resource(
        `{ kind = "heartbeat", script = "IPv6addr", ${'directory = "/run/scripts", args = ["fd00:0::5/64"]'} }`,
      ),
    ]);
    await shell("ip address add 10.2.0.9/24 dev lan");
    const present = () =>
      listAddresses().map(({ address }) => address).filter((it) => /^(10|fd)/.test(it)).sort()
        .join();
    const own = "10.1.0.1,10.2.0.2,10.2.0.9,fd00::1";
    const all = "10.1.0.1,10.1.0.3,10.2.0.2,10.2.0.2,10.2.0.9,fd00::1,fd00::5";
    await eventually("all are present", () => present() === all);
    for (const [signal, wanted] of [["SIGSTOP", own], ["SIGCONT", all]] as const) {
      Deno.kill(agent, signal);
      await eventually(`${wanted} after ${signal}`, () => present() === wanted);
    }
    await eventually("the label is back", async () => {
      return (await shell("ip -o address show label lan:vip")).includes("10.2.0.2/24");
    });
    Deno.kill(agent, "SIGKILL");
    await eventually("they are gone", () => present() === own);
  },
};

await Deno.mkdir(DIR);
await installLauncher(DIR);
await scenarios[Deno.args[0] ?? ""]!();
Deno.exit();
