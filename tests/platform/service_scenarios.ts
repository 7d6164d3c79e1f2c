/** The service files and the packages' scripts, under real service managers. */
import assert from "node:assert/strict";
import { NATIVE } from "../../tools/compile/architectures.ts";
import { writePackage } from "../../tools/package/debian.ts";
import { writeRpm } from "../../tools/package/rpm.ts";
import { ROOT } from "../../tools/source_tree.ts";
import {
  attempt,
  configure,
  createHosts,
  eventually,
  expectRestart,
  play,
  shell,
  startAgent,
  statusOf,
  untilHealthy,
  untilServes,
} from "./site.ts";
import { LONG_DEADTIME } from "../e2e/cluster.ts";

const CLUSTERS = [
  { name: "web", port: 6940, vip: "10.88.0.50" },
  { name: "mail-2", port: 6950, vip: "10.88.0.51" },
];
const DPKG = "dpkg --admindir=/run/dpkg --force-depends";
/** Runs the remote command with the files of a data node's agent, or with those of the witness. */
const SSH = `#!/bin/sh
for word; do case $word in b | 10.88.0.2) pid=$(systemctl show -P MainPID web-b) ;; esac; done
exec nsenter -t \${pid:-1} -m -n sh -c "$word"`;

/** The namespaces may not raise limits, and have no journal. */
async function adaptUnit(unit: string, lines: string): Promise<void> {
  await Deno.mkdir(`/etc/systemd/system/${unit}.service.d`, { recursive: true });
  await Deno.writeTextFile(
    `/etc/systemd/system/${unit}.service.d/test.conf`,
    `[Service]\nOOMScoreAdjust=\nStandardError=append:/run/logs/%n\n${lines}\n`,
  );
}

/** The account, the capabilities and the limits of a witness, as the kernel enforces them. */
async function expectConfined(name: string): Promise<void> {
  const pid = `$(systemctl show -P MainPID bascule-witness@${name})`;
  const uid = (await shell("id -u bascule-witness")).trim();
  const status = await shell(`cat /proc/${pid}/status`);
  assert.match(status, new RegExp(`^Uid:(\\s+${uid}){4}$`, "m"));
  assert.match(status, /^CapEff:\s+0+$.*^NoNewPrivs:\s+1$.*^Seccomp:\s+2$/ms);
  const as = (user: string, command: string) =>
    attempt(
      `nsenter -t ${pid} -m setpriv --reuid ${user} --regid ${uid} --clear-groups ${command}`,
    );
  assert.match(await as(uid, "touch /etc/bascule/key"), /Read-only file system/);
  assert.match(await as("nobody", "cat /etc/bascule/key"), /Permission denied/);
  const mode = await shell(`stat -c %a:%G /etc/bascule/witness/${name}/bascule.toml`);
  assert.equal(mode, "640:bascule-witness\n");
}

/** Migrates the witness of `web`, which has run as root, and keeps its votes. */
async function migrate(): Promise<void> {
  const check = "bascule check --host -c /etc/bascule/witness/web/bascule.toml --node w";
  assert.match(await attempt(check), /runs the witness as root.*"bascule confine"/);
  // The account cannot run a program in a home directory, which must not leave the witness down.
  const broken = "/etc/systemd/system/bascule-witness@.service.d/broken.conf";
  await shell(`
    (echo '[Service]\nExecStart='; grep -A1 ^ExecStart= ${ROOT}/config/bascule-witness@.service) |
      sed 's,/usr/local/bin,/root,' >${broken}
    ln -s /usr/local/bin/bascule /root; systemctl daemon-reload`);
  assert.match(await attempt("bascule confine"), /^exit 1: .*did not work.*runs as root/s);
  await untilHealthy("bascule-witness/web");
  await shell(`rm ${broken}; systemctl daemon-reload; bascule confine`);
  await untilHealthy("bascule-witness/web");
  assert.equal(
    await shell(
      "cd /var/lib/bascule-witness/web; find . ! -user bascule-witness -o -name '*lost*'",
    ),
    "",
  );
  assert.doesNotMatch(await attempt(check), /as root/);
}

async function template(): Promise<void> {
  const network = await createHosts("w");
  // The repository may be in a home directory, which a confined witness cannot see.
  await shell(`
    cp ${ROOT}/config/bascule-witness@.service /etc/systemd/system; cd /usr/local/bin
    rm bascule; touch bascule; mount --bind ${Deno.args[1]} bascule`);
  // The namespaces may not raise the limit that permits real-time scheduling. A reload tries to create
  // links, which root's commands would follow.
  const plant =
    "cd /run/bascule-witness/%i; touch planted; ln -s / planted-link; ln planted planted-2";
  await adaptUnit(
    "bascule-witness@",
    `Environment="OPTIONS=--node w"\nNice=-20\nExecReload=-/bin/sh -c '${plant}'`,
  );
  for (const cluster of CLUSTERS) {
    const [{ name }, folder] = [cluster, `/etc/bascule/witness/${cluster.name}`];
    configure(folder, cluster);
    await shell(`chmod -R go= ${folder}`);
    // Earlier releases have left the file readable for all, and a confined agent cannot change that.
    if (name !== "web") await shell(`chmod 644 ${folder}/bascule.toml`);
    for (const node of ["a", "b"]) {
      await shell(`cp -a ${folder} /run/${name}-${node}-etc`);
      await startAgent(network, node, `${name}-${node}`, `/run/${name}-${node}-etc`);
    }
    await shell(`systemctl enable --now bascule-witness@${name}`);
    await untilHealthy(`bascule-witness/${name}`);
    // The second instance is confined from its first start.
    if (name === "web") await migrate();
    await expectConfined(name);
  }
  const file = "/run/web-a-etc/bascule.toml";
  assert.match(await attempt(`bascule run --witness -c ${file} --node a`), /^exit 2: .*not a witn/);
  assert.match(await attempt(`bascule check --host -c ${file} --node w`), /as bascule-witness@web/);

  await Deno.writeTextFile("/usr/local/bin/ssh", SSH, { mode: 0o755 });
  const onA = "nsenter -t $(systemctl show -P MainPID web-a) -m -n " +
    "bascule --node a --runtime-dir /run/web-a";
  await shell(`
    echo 'on_network_loss = "report"' >>${file}; ${onA} config push --copy; ${onA} config rotate-key
    cd /etc/bascule/witness; cmp ${file} web/bascule.toml; cmp /run/web-a-etc/key web/key
    diff -r /run/mail-2-a-etc mail-2; test "$(ls ..)" = witness`);
  await expectRestart("bascule-witness/web", () => shell("systemctl reload bascule-witness@web"));
  await untilHealthy("web-b");
  await expectConfined("web");
  assert.equal(await shell("cd /run/bascule-witness/web; echo planted*"), "planted\n");
  await shell("systemctl kill --signal=KILL web-a mail-2-a");
  for (const { vip } of CLUSTERS) await untilServes(network, "b", vip);

  await startAgent(network, "a", "web-a", "/run/web-a-etc");
  await untilHealthy("web-b");
  await shell(`${onA} shutdown --all --yes --poweroff`);
  await eventually(
    "only one witness stops",
    async () =>
      (await attempt("systemctl is-active bascule-witness@web bascule-witness@mail-2"))
        .endsWith(": inactive\nactive\n"),
  );
}

async function openrc(): Promise<void> {
  const network = await createHosts("a");
  configure("/etc/bascule");
  // The host's network and file systems are ready, so empty services stand for them.
  await shell(`
    rm -rf /etc/init.d/* /etc/runlevels; mkdir -p /run/openrc /etc/conf.d /etc/runlevels/default
    echo default >/run/openrc/softlevel; cd /etc/init.d
    printf '#!/sbin/openrc-run\\nstart() { :; }\\n' | tee net >localmount; chmod +x net localmount
    install ${ROOT}/config/bascule.openrc bascule
    echo 'agent_options="--node a"; error_log=/run/logs/a' >/etc/conf.d/bascule
    rc-update add bascule default; rc-update --update; rc-service bascule start`);
  for (const node of ["b", "w"]) await startAgent(network, node);
  await untilHealthy("bascule");
  const pid = () => Number(Deno.readTextFileSync("/run/openrc/options/bascule/child_pid"));
  const first = pid();
  await expectRestart("bascule", () => shell("rc-service bascule reload"));
  await shell("echo wrong >>/etc/bascule/bascule.toml");
  assert.match(await attempt("rc-service bascule restart"), /^exit 1: .*bascule\.toml:/s);
  assert.equal(pid(), first);
  await untilServes(network, "a");
  await shell("rc-service bascule stop");
  assert.equal(await statusOf("bascule"), undefined);
  await untilServes(network, "b");
  await shell("rc-service bascule start");
  await eventually(
    "the agent starts despite its file",
    async () => Boolean((await statusOf("bascule"))?.config?.problem),
  );
  await shell("sed -i /wrong/d /etc/bascule/bascule.toml");
  await untilHealthy("bascule");
  await expectRestart("bascule", () => shell(`kill -KILL ${pid()}`));
  await untilHealthy("b");
  await shell("bascule shutdown --all --yes --node b --runtime-dir /run/b");
  await eventually(
    "the service stops",
    async () => /stopped/.test(await attempt("rc-service bascule status")),
  );
}

/** Upgrades and removes a package while it runs a data node and the witness of another cluster. */
async function lifeCycle(write: typeof writeRpm, install: string, remove: string): Promise<void> {
  const network = await createHosts("a");
  const executable = await Deno.readFile(Deno.args[1]!);
  const made = (version: string) =>
    write({ version, date: new Date(), architecture: NATIVE, executable }, "/run", "none");
  configure("/etc/bascule", { deadtime: LONG_DEADTIME });
  const mail = { name: "mail", port: 6950, deadtime: LONG_DEADTIME };
  await adaptUnit("bascule", "ExecStart=\nExecStart=/usr/bin/bascule run --node a");
  await adaptUnit("bascule-witness@", 'Environment="OPTIONS=--node w"\nNice=-20');
  await shell(`
    rm -f /usr/local/bin/bascule /usr/sbin/policy-rc.d; ${install} ${await made("1")}`);
  assert.match(await attempt("id bascule-witness"), /^exit 1/, "only a witness needs the account");
  configure("/etc/bascule/witness/mail", mail);
  await shell(`
    sed -i 's/0.1:/0.9:/; s/0.3:/0.1:/' /etc/bascule/witness/mail/bascule.toml
    systemctl enable --now bascule bascule-witness@mail; bascule confine`);
  for (const node of ["b", "w"]) await startAgent(network, node);
  const next = await made("2");
  await untilHealthy("bascule");
  const pids = () => shell("systemctl show -P MainPID bascule bascule-witness@mail");
  const before = await pids();
  await expectConfined("mail");
  const upgrade = () =>
    expectRestart("bascule", () => shell(`${install} ${next} >/run/logs/upgrade 2>&1`));
  await expectRestart("bascule-witness/mail", upgrade);
  assert.equal(await pids(), before);
  await untilServes(network, "a");
  await shell(`echo 'prefer = ["b"]' >>/etc/bascule/bascule.toml`);
  assert.match(await attempt("systemctl reload bascule"), /^exit 1/);
  assert.match(await shell("cat /run/logs/bascule.service"), /is not applied.*config push/);
  await shell("sed -i /prefer/d /etc/bascule/bascule.toml; systemctl reload bascule");
  assert.equal(await pids(), before);
  await shell(remove);
  assert.match(await pids(), /^0\s+0\s$/);
  assert.equal(await shell("find /etc/systemd/system -type l -o -name '*account*'"), "");
  assert.equal(await shell("find /etc/bascule /var/lib/bascule-witness ! -user root"), "");
  await untilServes(network, "b");
}

await play({
  template,
  openrc,
  rpm: () => lifeCycle(writeRpm, "rpm -U --nodeps", "rpm -e bascule"),
  deb: async () => {
    await lifeCycle(writePackage, `${DPKG} -i`, `${DPKG} -P bascule`);
    assert.match(await attempt("id bascule-witness"), /^exit 1/, "a purge removes the account");
  },
});
