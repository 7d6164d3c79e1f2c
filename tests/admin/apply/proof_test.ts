/** A plan that would harm the cluster is refused, and a run that harms it undoes itself. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { type Administrator, BROKEN, FILE, setUp, siteTest } from "./site.ts";

const drop = (match: string) =>
  `nft 'table inet wall { chain in { type filter hook input priority 0; ${match} drop; }; }'`;
const OCCUPY_PORT =
  "systemd-run -q /usr/sbin/sshd -D -p 7000; until ss -Hltn | grep -q :7000; do sleep 0.1; done";
const USE_PORT = "/^node2 =/s/:6941/:7000/";

async function refusesEdit(admin: Administrator, sed: string, why: RegExp): Promise<void> {
  await admin.sh("node1", `sed '${sed}' ${FILE} >/var/draft`);
  await admin.refuses(why, "--yes /var/draft");
}

siteTest("ports, addresses, free space and placement are tested before any step", async (admin) => {
  await admin.init();
  const before = await admin.pids();
  await admin.sh("node2", drop("th dport { 6940, 6941 }"));
  await admin.refuses(/node1 cannot reach node2 on UDP port 6940[^]*node2 on TCP port 6941/);
  assert.equal(await admin.pids(), before);
  await admin.sh("node2", `nft delete table inet wall; ${OCCUPY_PORT}`);
  await admin.apply("applied");
  await refusesEdit(
    admin,
    `${USE_PORT}; s|88.0.3/|88.0.100/|`,
    /7000 on .* in use[^]*already uses this address/,
  );
  await admin.sh("node1", "bascule standby node2");
  await refusesEdit(
    admin,
    's/8MiB/15TiB/; /"ip:/d; $a [groups.front]\\nnodes = ["node2"]\\nresources = ["ip:10.88.0.3/24"]',
    /cannot shrink[^]*front would stay down, because node2 is in standby/,
  );
}, { more: ["client"], programs: ["nft"] });

long(siteTest)("a rolling change that costs a node its replica undoes itself", async (admin) => {
  const pids = await setUp(admin);
  await admin.sh("node2", OCCUPY_PORT);
  await admin.edit("s/:6941/:7000/g");
  await admin.apply("restored", "--yes --ignore-checks");
  await admin.sh("node1", "until bascule health; do sleep 0.5; done");
  assert.equal(await admin.sh("node1", "grep -c agent-started /var/log/bascule"), "1\n");
  assert.equal(await admin.pids(), pids);
});

long(siteTest)(
  "a unit and its address are given back if the cluster cannot run them",
  async (admin) => {
    const stateOf = (unit: string) =>
      admin.sh("node1", `systemctl is-enabled ${unit}; systemctl is-active ${unit}`);
    await admin.init();
    await admin.sh("node2", "systemctl disable --now app");
    await admin.sh(
      "node1",
      "ip address add 10.88.0.3/24 dev eth0; mkdir /etc/netplan; echo '- 10.88.0.3/24' >/etc/netplan/a.yaml",
    );
    await admin.refuses(/a.yaml adds this address at every boot/);
    await admin.sh("node1", "rm /etc/netplan/a.yaml");
    await admin.edit(BROKEN);
    await admin.apply("restored");
    assert.equal(await stateOf("app"), "enabled\nactive\n");
    assert.match(await admin.pids(), /^[1-9]\d* 0$/);
    assert.match(await admin.sh("node1", "ip -o address show to 10.88.0.3"), /forever/);

    await admin.edit('s/"systemd:broken", //');
    await admin.apply("applied");
    for (const host of ["node1", "node2"]) {
      await admin.sh(
        host,
        "cp /etc/systemd/system/{app,mail}.service",
      );
    }
    await admin.sh("node1", "systemctl enable --now mail");
    await admin.edit('$a [groups.mail]\\nresources = ["systemd:broken", "systemd:mail"]');
    await admin.apply("restored");
    assert.equal(await stateOf("mail"), "enabled\nactive\n");
  },
);
