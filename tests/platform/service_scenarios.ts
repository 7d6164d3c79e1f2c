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

async function template(): Promise<void> {
  const network = await createHosts("w");
  await shell(`cp ${ROOT}/config/bascule-witness@.service /etc/systemd/system`);
  await adaptUnit("bascule-witness@", 'Environment="OPTIONS=--node w"');
  for (const cluster of CLUSTERS) {
    const [{ name }, folder] = [cluster, `/etc/bascule/witness/${cluster.name}`];
    configure(folder, cluster);
    await shell(`systemctl enable --now bascule-witness@${name}`);
    for (const node of ["a", "b"]) {
      await shell(`cp -a ${folder} /run/${name}-${node}-etc`);
      await startAgent(network, node, `${name}-${node}`, `/run/${name}-${node}-etc`);
    }
  }
  for (const { name } of CLUSTERS) await untilHealthy(`bascule-witness/${name}`);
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
  await shell("sed -i /wrong/d /etc/bascule/bascule.toml");
  assert.equal(pid(), first);
  await untilServes(network, "a");
  await shell("rc-service bascule stop");
  assert.equal(await statusOf("bascule"), undefined);
  await untilServes(network, "b");
  await shell("rc-service bascule start");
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
  configure("/etc/bascule/witness/mail", { name: "mail", port: 6950 });
  await adaptUnit("bascule", "ExecStart=\nExecStart=/usr/bin/bascule run --node a");
  await adaptUnit("bascule-witness@", 'Environment="OPTIONS=--node w"');
  await shell(`
    sed -i 's/0.1:/0.9:/; s/0.3:/0.1:/' /etc/bascule/witness/mail/bascule.toml
    rm -f /usr/local/bin/bascule /usr/sbin/policy-rc.d; ${install} ${await made("1")}
    systemctl enable --now bascule bascule-witness@mail`);
  for (const node of ["b", "w"]) await startAgent(network, node);
  const next = await made("2");
  await untilHealthy("bascule");
  const pids = () => shell("systemctl show -P MainPID bascule bascule-witness@mail");
  const before = await pids();
  const upgrade = () =>
    expectRestart("bascule", () => shell(`${install} ${next} >/run/logs/upgrade 2>&1`));
  await expectRestart("bascule-witness/mail", upgrade);
  assert.equal(await pids(), before);
  await untilServes(network, "a");
  await shell(remove);
  assert.match(await pids(), /^0\s+0\s$/);
  assert.equal(await shell("find /etc/systemd/system -type l"), "");
  await untilServes(network, "b");
}

await play({
  template,
  openrc,
  rpm: () => lifeCycle(writeRpm, "rpm -U --nodeps", "rpm -e bascule"),
  deb: () => lifeCycle(writePackage, `${DPKG} -i`, `${DPKG} -P bascule`),
});
