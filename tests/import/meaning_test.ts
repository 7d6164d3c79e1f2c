/** Differences in behaviour are avoided or reported, even if every statement is translated. */

import assert from "node:assert/strict";
import { DRBD, imported, importedWith, topOf } from "./importing.ts";

const crm = (...lines: string[]) => ["node 1: a", "node 2: b", ...lines].join("\n");
const instance = (name: string, id: number, settings: string) =>
  `vrrp_instance ${name} {;interface eth0;virtual_router_id ${id}
  virtual_ipaddress {;10.0.0.${id};};${settings};};`.replaceAll(";", "\n");

Deno.test("import: shared storage without a Filesystem resource requires fencing", () => {
  const fence = (node: string) =>
    `primitive f${node} stonith:fence_ipmilan params pcmk_host_list=${node} ip=bmc-${node}`;
  const old = crm("primitive pool ZFS params pool=tank", fence("a"), fence("b"));
  const text = importedWith({ witness: { name: "w", addresses: ["10.0.0.9"] } }, old);
  assert.match(text, /^requires_fence = true/m);
  assert.match(topOf(imported("a LVM::vg0\n")), /the LVM storage of group \S+ is shared/);
  assert.match(topOf(imported(crm("primitive vm VirtualDomain"))), /of group vm is shared/);
});

Deno.test("import: scripts that depend on DRBD are reported", () => {
  assert.match(topOf(imported(DRBD, "a 10.0.0.5 drbd_primary\n")), /seems to operate DRBD/);
  const top = topOf(imported(DRBD, "a drbddisk::r0 LVM::vg0 drbdlinks\n"));
  assert.match(top, /"LVM::vg0": LVM must now use/);
  assert.doesNotMatch(top, /seems to operate/);
});

Deno.test("import: settings whose loss changes behaviour are listed at the top", () => {
  const top = topOf(imported(
    `common { syncer { rate 10M; }
    handlers { fence-peer "/lib/crm-fence-peer.sh && /bin/poweroff-peer"; } }\n${DRBD}`,
    "node a b\nbaud 19200\nserial /dev/ttyS0\n",
  ));
  for (const each of [/rate 10M/, /poweroff-peer/, /baud 19200/]) assert.match(top, each);
});

Deno.test("import: defaults that differ from the old software are reported", () => {
  assert.match(topOf(imported("a 10.0.0.5/24\n")), /no group fails back/);
  assert.match(topOf(imported(instance("V", 5, "notify /n"))), /keepalived_script/);
  assert.doesNotMatch(imported(instance("V", 5, "notify /n root")), /keepalived_script/);
  assert.match(topOf(imported(crm("primitive x Dummy"))), /3 restarts.*after 10 minutes/);
  const explicit = "primitive x Dummy meta migration-threshold=2 failure-timeout=60";
  assert.doesNotMatch(imported(crm(explicit)), /unlike Pacemaker|merged/);
  const colocated = crm("primitive x Dummy", "primitive y Dummy", "colocation c inf: y x");
  assert.match(topOf(imported(colocated)), /merged into y: .*stops its whole group/);
});

Deno.test("import: ping rules that are only approximated are reported", () => {
  const top = (rule: string) =>
    topOf(imported(crm(
      "primitive x Dummy",
      "primitive p ocf:pacemaker:ping params host_list=10.0.0.7",
      "primitive q ocf:pacemaker:ping params host_list=10.0.1.7 name=uplink",
      `location l x rule ${rule}`,
    )));
  assert.match(top("10: pingd gt 0"), /regardless of this rule's condition/);
  assert.match(top("10: pingd gt 0"), /of q: all ping targets are merged/);
  assert.match(top("10: shipping eq yes"), /only rules that test the node name/);
});

Deno.test("import: instances correspond by router ID even if their names are exchanged", () => {
  const file = (own: number, other: number) =>
    instance("MAIN", own, "priority 150;garp_master_refresh 9") +
    instance("SPARE", other, "garp_master_refresh 9");
  const text = imported(file(5, 6), file(6, 5));
  assert.match(text, /groups.SPARE\]\nprefer = \["node2", "node1"\]\nfailback = "now"/);
  assert.doesNotMatch(topOf(text), /differs between|garp_master_refresh/);
});

Deno.test("import: pgrep runs with exec so that it cannot match its own shell, and passwords are reported", () => {
  const script = (command: string) => imported(instance("V", 5, `notify_master "${command}"`));
  assert.match(script("pgrep -f 'nginx: master'"), /"exec pgrep -f 'nginx: master'"/);
  assert.doesNotMatch(script("pgrep nginx || exit 1"), /exec pgrep/);
  for (const command of ["/bin/sshpass -p x ssh b", "MYSQL_PWD=x /q", "/bin/ipmitool -P x"]) {
    assert.match(topOf(script(command)), /contains a password/);
  }
});

Deno.test("import: a rule about a node that the files do not define is reported", () => {
  const old = "primitive x Dummy\nlocation l x rule -inf: #uname ne a\n";
  assert.match(topOf(imported(old)), /the files define no node a/);
  assert.doesNotMatch(imported(crm(old)), /define no node/);
});

Deno.test("import: the file system type none means that mount detects the type", () => {
  const text = imported(DRBD, "a drbddisk::r0 Filesystem::/dev/drbd0::/srv::none\n");
  assert.match(text, /"mount:\/srv"/);
});

Deno.test("import: Heartbeat is the unit to disable if Pacemaker runs on top of it", () => {
  const text = imported(crm("primitive x Dummy", "property cluster-infrastructure=Heartbeat"));
  assert.match(text, /systemctl disable --now heartbeat$/m);
});
