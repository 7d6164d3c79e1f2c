/**
 * scenario.ts CGROUP ROOT SERVICE...: rehearses a group on machines with their own systemd. It must run in
 * a mount namespace of its own. With more than two services, it tries every fault with each of them.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { CLIENT_ADDRESS, type Cluster, LONG_DEADTIME, withCluster } from "../../e2e/cluster.ts";
import { must, type Outcome, run } from "../../e2e/network.ts";
import { sh } from "../../shell.ts";
import { installAgent, installSshd } from "../../soak/host/units.ts";
import { Machine } from "../../soak/machine.ts";
import { until as poll } from "../../wait.ts";
import { SERVICES } from "./services.ts";

const [cgroup, root, ...names] = Deno.args;
const services = names.map((name) => ({ name, ...SERVICES[name]! }));
const isThorough = names.length > 2;
const SIZE_MIB = isThorough ? 192 : 16;
const PATIENCE = 300_000;

/** Its status searches by name. In a rehearsal, it writes files and sends a packet to the client. */
const SCRIPT = `case $1 in
  start)
    /opt/noisyd 9999 >/dev/null 2>&1 &
    until pidof noisyd; do sleep 0.1; done
    [ -d /run/bascule-rehearsal ] || exit 0
    set -e; test "$FROM_AGENT" = yes; test -z "$FROM_CALLER"; test -e /srv/current
    touch /etc/leak /srv/leak; sync -f /srv; echo >/dev/udp/${CLIENT_ADDRESS}/9
    [ ! -e /etc/hold ] || sleep 9999 ;;
  stop) while kill $(pidof noisyd) 2>/dev/null; do sleep 0.1; done ;;
  status) pidof noisyd || exit 3 ;;
  esac`;

const until = (what: string, condition: () => unknown) =>
  poll(what, condition, { timeout: PATIENCE, interval: 300 });
const on = ({ host }: Machine, script: string) =>
  must([...host.enter, "sh", "-ec", script], PATIENCE);

function configure(cluster: Cluster): void {
  const times = 'start_timeout = "100s", stop_timeout = "100s", monitor_timeout = "100s"';
  const actions = ["start", "stop", "status"].map((it) =>
    `${it} = ["bash", "/opt/noisy", "${it}"]`
  );
  const resources = [
    '"volume:data"',
    '{ kind = "mount", path = "/srv", device = "/dev/data", type = "ext4" }',
    ...names.map((name) => `{ kind = "mount", path = "/var/lib/${name}", bind = "/srv/${name}" }`),
    ...services.map(({ unit, health }) =>
      `{ kind = "systemd", unit = "${unit}", health = "${health}", ${times} }`
    ),
    `{ kind = "command", name = "noisy", ${actions.join(", ")}, ${times} }`,
  ];
  const tables = `snapshots = { size = "${2 * SIZE_MIB}MiB" }
    backup = { to = "${cluster.network.directory}/backups" }`;
  cluster.reconfigure(
    ['"volume:data"', resources.join(",\n")],
    ["{ disk =", '{ store = "/var/store", disk ='],
    ["[volumes.data]", `[volumes.data]\n${tables}`],
  );
}

async function install(machine: Machine): Promise<void> {
  const { host, node } = machine;
  await sh(machine.directory, "mkdir -p etc ../etc ../backups");
  await host.install(root!);
  host.removeUnits();
  node.enter = host.enter;
  host.device = { volume: "data", bytes: SIZE_MIB << 20, deadtime: LONG_DEADTIME };
  installAgent(machine);
  installSshd(machine, "/dev/null");
  host.write(
    "/etc/systemd/system/bascule.service.d/x.conf",
    "[Service]\nEnvironment=FROM_AGENT=yes",
  );
  // The packaged limit of 5 s would fail a rehearsal on a busy machine.
  host.write("/etc/systemd/system/nginx.service.d/x.conf", "[Service]\nTimeoutStopSec=100");
  host.write("/opt/noisy", SCRIPT);
  const files = [
    ...["system/systemd-journald.service", "system/systemd-journald.socket"],
    ...services.map(({ unit }) => `system/${unit}*.service`),
    ...isThorough ? ["system-generators/postgresql-generator"] : [],
  ];
  await sh(`${root}/lib/systemd`, `cp --parents ${files.join(" ")} ${host.root}/usr/lib/systemd`);
  await machine.powerOn(false);
  const setup = services.map(({ name, user, install }) =>
    `id ${user} || useradd --system --user-group ${user}
    install -D -m 600 -o ${user} /run/pem /etc/tls/${name}; rm -rf /var/lib/${name}
    install -d -m 700 -o ${user} /var/lib/${name}; ${install}`
  );
  await on(
    machine,
    `mknod /dev/loop-control c 10 237
    python3 -Sc 'import os; [os.mknod(f"/dev/loop{n}", 0o60600, os.makedev(7, n)) for n in range(256)]'
    cp /bin/sleep /opt/noisyd; systemd-machine-id-setup
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=x -keyout - >/run/pem
    ${setup.join("\n")}
    systemd-tmpfiles --create --prefix=/run/postgresql --prefix=/run/mysqld
    systemctl daemon-reload`,
  );
}

async function start(cluster: Cluster, alpha: Machine, beta: Machine): Promise<void> {
  const [built, installed] = [beta.node.executable, `${cluster.network.directory}/bascule`];
  await Deno.copyFile(built, beta.node.executable = installed);
  await Promise.all([alpha, beta].map(install));
  await on(
    alpha,
    `mkdir /run/data; cd /var/lib; cp -a ${names.join(" ")} /run/data
    mkfs.ext4 -qb 4096 -d /run/data ${alpha.node.disk} ${SIZE_MIB}M; rm -r /run/data
    truncate -s +8M ${alpha.node.disk}`,
  );
  await must(alpha.node.command("volume", "create", "data", "--keep-data"), PATIENCE);
  await must(beta.node.command("volume", "create", "data"), PATIENCE);
  cluster.witness.start();
  await Promise.all([alpha.start(), beta.start()]);
  await until("alpha runs the group", () => runs(alpha));
  await until("beta is in sync", async () => (await beta.ask())?.health?.failover[0]?.ready);
  // Breaks when a rehearsal needs the file that an upgrade has replaced under the running agent.
  await Deno.remove(installed);
  await Deno.symlink(built, installed);
  await on(alpha, "touch /srv/current; sync -f /srv");
}

async function runs(machine: Machine): Promise<boolean> {
  const { owner, state } = (await machine.ask())?.groups[0] ?? {};
  return owner === machine.name && state === "running";
}

async function rehearse(machine: Machine, code: number, expected: RegExp, ...options: string[]) {
  const command = ["env", "FROM_CALLER=1", ...machine.node.command("rehearse", "web", ...options)];
  let outcome!: Outcome;
  // The agent decides on its latest evaluation, which may be older than its status.
  await until("the agent is ready", async () => {
    outcome = await run(command, PATIENCE);
    return !/not in sync|agent is starting/.test(outcome.stderr);
  });
  const { stdout, stderr, code: actual } = outcome;
  assert.match(stdout + stderr, expected);
  assert.equal(actual, code);
}

/** Starts a rehearsal that hangs while its services run, and disturbs it. */
async function disturb(beta: Machine, expected: RegExp, action: () => Promise<unknown>) {
  await on(beta, "touch /etc/hold");
  const hasWritten = () => on(beta, "ls /proc/$(pidof noisyd)/root/srv/leak || :");
  await Promise.all([
    rehearse(beta, 1, expected),
    until("the rehearsed services run", hasWritten).then(action),
  ]);
  await on(beta, "rm /etc/hold");
}

async function assertNoTrace(machine: Machine): Promise<void> {
  await until("the snapshot and the cgroup are gone", async () => {
    const { snapshots, peer } = (await machine.ask())?.volumes[0]?.store ?? {};
    const cgroups = await on(machine, "find /sys/fs/cgroup -name 'rehearsal-*' || :");
    return snapshots &&
      !JSON.stringify([snapshots, peer?.snapshots, cgroups]).includes("rehearsal");
  });
  await on(machine, "test ! -e /etc/leak; test ! -e /srv/leak");
}

async function findFaults(alpha: Machine, beta: Machine): Promise<void> {
  for (const { name, user, file, complaint } of services) {
    const faults = [
      [file, `echo 'nonsense;' | tee -a ${file}`, complaint],
      [`/etc/tls/${name}`, `rm /etc/tls/${name}`, /\/etc\/tls\//],
      [
        "/etc/passwd",
        `usermod -d / ${user}; usermod -u 4711 ${user}`,
        /Permission denied|must be owned|do not match|is owned by|must be writable/,
      ],
    ] as const;
    for (const [path, damage, error] of isThorough ? faults : [faults[name === "nginx" ? 0 : 1]]) {
      const own = `chown -R ${user} /etc/tls/${name} /etc/${name} /var/log/${name} || :`;
      await on(beta, `cp -a ${path} /run/saved; ${damage}; ${own}`);
      await rehearse(beta, 1, new RegExp(`on beta failed: [^]*(${error.source})`));
      await until("alpha reports the service's error", async () => {
        const { problems = [] } = (await alpha.ask())?.health ?? {};
        const { details = [] } = problems.find(({ code }) => code === "rehearsal-failed") ?? {};
        return error.test(details.join());
      });
      await on(beta, `cp -a /run/saved ${path}; ${own}`);
    }
  }
}

/** Kills the process of a rehearsal, and checks that the kernel releases its loop device. */
async function killJob(beta: Machine): Promise<void> {
  const find = "d=/sys/dev/block/$(findmnt -N $(pidof noisyd) -rno MAJ:MIN /srv); echo $d";
  const device = (await on(beta, find)).trim();
  // Another test may reuse the device, which then has a new sequence number.
  const sequence = () => Deno.readTextFile(`${device}/diskseq`).catch(() => "");
  const before = await sequence();
  await on(beta, "kill -9 $(pgrep -P $(systemctl show -P MainPID bascule) -f 'job rehearsal')");
  await until(
    "the loop device is free",
    async () => !existsSync(`${device}/loop`) || await sequence() !== before,
  );
}

async function schedule(cluster: Cluster, alpha: Machine, beta: Machine): Promise<void> {
  const passedAt = async () => (await alpha.ask())?.health?.failover[0]?.rehearsed?.[0]?.at ?? "";
  const [before, edit] = [new Date().toJSON(), ["{ mounts", '{ every = "5s", mounts']] as const;
  cluster.reconfigure(edit);
  await must(alpha.node.command("config", "push"), PATIENCE);
  await until("a scheduled rehearsal has passed", async () => await passedAt() > before);
  cluster.reconfigure([edit[1], edit[0]]);
  await must(alpha.node.command("config", "push"), PATIENCE);
  await until(
    "no rehearsal runs",
    async () => (await beta.ask())?.rehearsals?.every(({ latest }) => !latest || latest.result),
  );
}

async function play(cluster: Cluster, alpha: Machine, beta: Machine): Promise<void> {
  const list = "find /etc /var/log /var/lib/redis /srv -type f ! -name hold ! -name '*.journal' " +
    "-printf '%p %C@\\n'";
  const files = await on(beta, list);
  await rehearse(alpha, 1, /alpha is its active node/);
  await rehearse(beta, 0, /health succeeded[^]*endpoint: request succeeded[^]*on beta passed/);
  await disturb(beta, /was interrupted/, () => killJob(beta));
  await Promise.all([alpha, beta].map(assertNoTrace));
  assert.equal(await on(beta, list), files);
  const health = () => run(alpha.node.command("health"), PATIENCE).then(({ stdout }) => stdout);
  await until("alpha knows", async () => /last passed a rehearsal on beta/.test(await health()));
  await must(beta.node.command("backup", "run", "data"), PATIENCE);
  await rehearse(beta, 0, /from its backup on beta passed/, "--backup");
  if (isThorough) {
    await disturb(beta, /agent/, () => beta.end("kill"));
    await beta.start();
    await assertNoTrace(beta);
    await schedule(cluster, alpha, beta);
  }
  await findFaults(alpha, beta);
  await disturb(beta, /was interrupted: the cluster is starting/, () => alpha.powerOff());
  await until("beta runs the group", () => runs(beta));
  await assertNoTrace(beta);
  assert.doesNotMatch(Deno.readTextFileSync(`${beta.directory}/agent.log`), /stray copy/i);
  assert.match(await must(cluster.network.on("client", ["cat", "/proc/net/snmp"])), /^Udp: 0 0 /m);
}

const group = ['endpoint = "https://10.88.0.10/"', 'rehearsal = { mounts = { "/srv" = "data" } }'];
await withCluster({ sizeMiB: SIZE_MIB, deadtime: LONG_DEADTIME, group }, async (cluster) => {
  await using power = new AsyncDisposableStack();
  const [alpha, beta] = [cluster.alpha, cluster.beta].map((node) => {
    const machine = new Machine(node, cluster.network, `${cgroup}/${node.name}`, LONG_DEADTIME);
    return power.adopt(machine, () => machine.powerOff());
  });
  configure(cluster);
  await start(cluster, alpha!, beta!);
  await play(cluster, alpha!, beta!);
});
