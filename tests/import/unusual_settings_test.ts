/**
 * Tests that unusual settings in old configurations are neither dropped silently nor
 * misinterpreted.
 */

import assert from "node:assert/strict";
import { importConfiguration } from "../../src/import/import.ts";
import { cib, DRBD, imported, NOWHERE, ocf, pair, topOf, unit } from "./importing.ts";

Deno.test("import: a Pacemaker group that contains a ping resource keeps its other members", () => {
  const text = imported(
    cib(`<group id="g">${ocf("p", "ping", pair("host_list", "10.0.0.254"))}${unit("web")}</group>`),
  );
  assert.match(text, /ping = \["10\.0\.0\.254"\]/);
  assert.match(text, /\[groups\.g\]\n.*\nping = \[\]\nresources = \[\n {2}"systemd:web",\n\]/);
});

Deno.test("import: Pacemaker's cluster-name becomes the name of the cluster", () => {
  const properties = `<crm_config><cluster_property_set>${pair("cluster-name", "shop")}
    </cluster_property_set></crm_config>`;
  assert.match(imported(cib(unit("x"), "", properties)), /\[cluster\]\nname = "shop"/);
  assert.match(imported(cib(unit("x"))), /must have different names\.\nname = "cluster"/);
});

Deno.test("import: members of an old corosync.conf become links", () => {
  const member = (address: string) => `    member {\n      memberaddr: ${address}\n    }\n`;
  const conf = `totem {\n  interface {\n${member("10.0.0.1")}${member("10.0.0.2")}  }\n}\n`;
  const text = imported(cib(unit("x")), conf);
  assert.match(text, /- check the addresses on ring 0/);
  assert.match(text, /\[nodes\.b\]\nlinks = \["udp:\/\/10\.0\.0\.2:6940"\]/);
});

Deno.test("import: a resource inherits the parameters of its template, and can override them", () => {
  const template =
    `<template id="t" class="ocf" provider="heartbeat" type="Dummy"><instance_attributes>
    ${pair("state", "/a")}${pair("fake", "1")}</instance_attributes></template>`;
  const own = `<instance_attributes>${pair("state", "/b")}</instance_attributes>`;
  assert.match(
    imported(cib(`${template}<primitive id="d" template="t">${own}</primitive>`)),
    /agent = "heartbeat:Dummy", name = "d", parameters = \{ state = "\/b", fake = "1" \}/,
  );
});

Deno.test("import: a colocation with a Secondary and an order between groups are reported", () => {
  const drbd = `<master id="m">${ocf("d", "drbd", pair("drbd_resource", "r0"))}</master>`;
  const constraints =
    `<rsc_colocation id="c" rsc="backup" with-rsc="m" with-rsc-role="Slave" score="INFINITY"/>
    <rsc_order id="o" first="backup" then="web"/>`;
  const text = imported(cib(drbd + unit("backup") + unit("web"), constraints), DRBD);
  assert.match(text, /\[groups\.backup\][^[]*resources = \[\n {2}"systemd:backup",\n\]/);
  assert.match(text, /"rsc_colocation c": .*never with a Secondary/);
  assert.match(text, /"rsc_order o": after sets only the order/);
  assert.match(text, /\[groups\.web\]\n.*\nafter = \["backup"\]/);
});

Deno.test("import: stopped resources and unsupported options are listed at the top", () => {
  const meta = (role: string) =>
    `<meta_attributes>${pair("target-role", role)}</meta_attributes><operations>
    <op id="${role}-monitor" name="monitor" interval="10s" on-fail="block"/></operations>`;
  const text = imported(
    cib(
      unit("old", meta("Stopped")) + unit("new", meta("Started")),
      "",
      `<op_defaults><meta_attributes>${pair("timeout", "2m")}</meta_attributes></op_defaults>
      <alerts><alert id="x" path="/x"><recipient/></alert></alerts>`,
    ),
  );
  const top = topOf(text);
  assert.match(top, /of old: old was stopped, but bascule starts every resource/);
  assert.doesNotMatch(top, /target-role=Started/);
  for (const lost of [/"on-fail=block" of old/, /"alerts": /]) assert.match(top, lost);
  assert.match(text, /start_timeout = "2m", stop_timeout = "2m", monitor_interval = "10s"/);
});

Deno.test("import: DRBD devices in parameters are replaced with the volume's device", () => {
  const lvm = ocf("v", "Thing", pair("path", "/dev/drbd0") + pair("other", "/dev/drbd01"));
  assert.match(imported(cib(lvm), DRBD), /path = "\/dev\/nbd0", other = "\/dev\/drbd01"/);
  const line = "a drbddisk::r0 Thing::/dev/drbd/by-res/r0/0::x\n";
  assert.match(imported(line, DRBD), /"heartbeat:Thing::\/dev\/nbd0::x"/);
});

Deno.test("import: a stacked DRBD resource is mapped to the volume below it", () => {
  const upper = `resource up { stacked-on-top-of r0 { device /dev/drbd10; address 10.9.0.1:7788; }
    on far { device /dev/drbd10; disk /dev/sdz; address 10.9.0.2:7788; meta-disk internal; } }`;
  const line = "a drbddisk::r0 drbdupper::up Filesystem::/dev/drbd10::/srv::ext3\n";
  // The stacked resource can be defined before the one below it.
  const text = imported(upper, DRBD, line);
  assert.match(
    text,
    /- 0:1, "resource up": a volume has at most two replicas, so only those of r0 .* replica on far is left/,
  );
  assert.doesNotMatch(text, /\[volumes\.up\]|\[nodes\.far\]/);
  assert.match(text, /resources = \[\n {2}"volume:r0",\n {2}"mount:\/srv",\n\]/);
});

Deno.test("import: named DRBD devices are recognized, and volume names are made unique", () => {
  const fancy = DRBD.replace("/dev/drbd0", "/dev/drbd_data minor 3");
  const text = imported(fancy, "a drbddisk::r0 Filesystem::/dev/drbd_data::/srv\n");
  assert.match(text, /device = "\/dev\/nbd3"/);
  assert.match(text, /"mount:\/srv"/);
  const twice = imported(DRBD.replace("r0", "a:b"), DRBD.replace("r0", "a+b"));
  assert.match(twice, /\[volumes\.a-b\]/);
  assert.match(twice, /\[volumes\.a-b-2\]/);
});

Deno.test("import: files that keepalived.conf includes are not mistaken for other nodes", () => {
  const part = (name: string, text: string) => ({ name, text });
  const parts = [
    part("s", "! only this\nvrrp_script up {\n  script /bin/up\n}\n"),
    part(
      "i",
      "vrrp_instance V {\n  virtual_ipaddress {\n    10.0.0.5/24\n  }\n  track_script {\n    up\n  }\n}\n",
    ),
  ];
  const main = part("k", "global_defs {\n  router_id lb1\n}\ninclude conf.d/*\n");
  const root = { ...main, includes: new Map([["conf.d/*", parts]]) };
  const { text } = importConfiguration([...parts, root], NOWHERE);
  assert.deepEqual([...text.matchAll(/^\[nodes\.(.*)\]/gm)].map(([, name]) => name), [
    "lb1",
    "node2",
  ]);
  assert.match(text, /command = \["\/bin\/up"\]/);
});

Deno.test("import: the conditions and variables of a shared keepalived.conf apply per node", () => {
  const text = imported(`$NET=10.0.0
global_defs {
}
vrrp_instance V {
  @lb1 priority 100
  @lb2 priority 200
  @lb1 unicast_src_ip \${NET}.1
  @^lb1 unicast_src_ip \${NET}.2
  virtual_ipaddress {
    \${NET}.5/24
    $unknown
  }
}
`);
  assert.match(text, /\[nodes\.lb1\]\nlinks = \["udp:\/\/10\.0\.0\.1:6940"\]/);
  assert.match(text, /\[nodes\.lb2\]\nlinks = \["udp:\/\/10\.0\.0\.2:6940"\]/);
  assert.match(text, /prefer = \["lb2", "lb1"\]/);
  assert.match(text, /"ip:10\.0\.0\.5\/24"/);
  assert.match(text, /- 0:11, "\$unknown": the address is malformed/);
});

Deno.test("import: every keepalived notify script is kept, together with its user", () => {
  const instance = (name: string) =>
    `vrrp_instance ${name} {\n  notify_master "/bin/${name} up" ops\n}\n`;
  const text = imported(
    `${instance("A")}${
      instance("B")
    }vrrp_sync_group G {\n  group {\n    A\n    B\n  }\n  notify /bin/g\n}\n`,
  );
  for (const name of ["A", "B"]) {
    assert.match(text, new RegExp(`command = \\["/bin/${name}", "up"\\]`));
  }
  assert.match(text, /command = \["\/bin\/g", "GROUP", "G", "MASTER", "0"\]/);
  assert.match(text, /"up"\], user = "ops"/);
});

Deno.test("import: a file with only comments is accepted unless it is the only input", () => {
  assert.match(
    imported("node a b\n", "# Pacemaker does it\n"),
    /- 1 contains no settings/,
  );
  assert.throws(() => imported("# nothing\n"), /the file is empty or contains only comments/);
});

Deno.test("import: Heartbeat's obsolete and rare directives keep their meaning", () => {
  const cf = (line: string) => imported(`node a b\n${line}\n`, "a 10.0.0.3/24\nb\n");
  assert.match(cf("nice_failback on"), /failback = "never"/);
  assert.match(cf("nice_failback off"), /failback = "now"/);
  assert.doesNotMatch(cf("crm off"), /cibadmin/);
  assert.match(cf("ping_group g 10.0.0.1 10.0.0.2"), /each target is counted separately/);
  // A node without resources has no group.
  assert.equal([...cf("").matchAll(/^\[groups/gm)].length, 1);
  const mounts = imported("a Filesystem::LABEL=srv::/srv Filesystem::-U12-ab::/var/x\n");
  assert.match(mounts, /device = "\/dev\/disk\/by-label\/srv"/);
  assert.match(mounts, /device = "\/dev\/disk\/by-uuid\/12-ab"/);
});

Deno.test("import: a /32 address keeps its prefix length", () => {
  const address = (more: string) =>
    imported(cib(ocf("ip", "IPaddr2", pair("ip", "10.0.0.3") + pair("cidr_netmask", "32") + more)));
  assert.match(address(""), /"ip:10\.0\.0\.3\/32"/);
  assert.match(address(pair("nic", "eth0")), /address = "10\.0\.0\.3\/32", interface = "eth0"/);
});

Deno.test("import: a network file system keeps its resource agent", () => {
  const parameters = pair("device", "nas:/x") + pair("directory", "/x") + pair("fstype", "nfs");
  assert.match(
    imported(cib(ocf("fs", "Filesystem", parameters))),
    /agent = "heartbeat:Filesystem", name = "fs", parameters = \{ device = "nas:\/x"/,
  );
  assert.match(
    imported("a Filesystem::nas:/x::/x::nfs\n"),
    /"heartbeat:Filesystem::nas:\/x::\/x::nfs"/,
  );
});

Deno.test("import: the header has instructions to disable the old cluster software", () => {
  assert.match(
    topOf(imported(DRBD, "a drbddisk::r0\n")),
    /disable the old cluster software on every node: systemctl disable --now heartbeat drbd/,
  );
});

Deno.test("import: links are paired by network, regardless of the order of a host's addresses", () => {
  const hosts: Record<string, string[]> = {
    a: ["10.0.0.1", "192.168.9.1"],
    b: ["192.168.9.2", "10.0.0.2"],
  };
  const { text } = importConfiguration([{ name: "ha.cf", text: "node a b\n" }], {
    addressesOf: (host) => hosts[host] ?? [],
    sizeOf: () => undefined,
  });
  assert.match(
    text,
    /\[nodes\.b\]\nlinks = \["udp:\/\/10\.0\.0\.2:6940", "udp:\/\/192\.168\.9\.2:6940"\]/,
  );
});

Deno.test("import: settings in only one node's keepalived.conf are imported or reported", () => {
  const side = (id: string, card: string, more: string, rest = "") =>
    `global_defs {
  router_id ${id}\n}\nvrrp_instance V {\n  interface ${card}\n  priority ${card.length}
  virtual_ipaddress {\n    10.0.0.5/24\n${more}  }\n}\n${rest}`;
  const own = `vrrp_script c {\n  script /bin/c\n}
vrrp_instance W {\nvirtual_ipaddress {\n10.0.0.7/24\n}\n  track_script {\n    c\n  }\n}\n`;
  const text = imported(side("a", "eth0", ""), side("b", "ens33", "    10.0.0.6/24\n", own));
  const top = topOf(text);
  assert.match(
    top,
    /- 1:\d+, "10\.0\.0\.6\/24": this is missing from the group, because not every node's file/,
  );
  assert.match(text, /interface = \{ a = "eth0", b = "ens33" \}/);
  assert.doesNotMatch(top, /"priority/);
  assert.match(text, /c = \{ command = \["\/bin\/c"\][^]*groups.W\][^]*checks = .*"c"/);
});

Deno.test("import: a sync group's check and each instance's unicast addresses are imported", () => {
  const instance = (name: string, net: number) =>
    `vrrp_instance ${name} {
  unicast_src_ip 10.${net}.0.1\n  unicast_peer {\n    10.${net}.0.2\n  }
  virtual_ipaddress {\n    10.${net}.0.5/24\n  }\n}\n`;
  const text = imported(`vrrp_script c {\n  script /bin/c\n}\nvrrp_sync_group G {
  group {\n    A\n    B\n  }\n  track_script {\n    c\n  }\n}\n${instance("A", 1)}${
    instance("B", 2)
  }`);
  assert.match(text, /checks = .*"c"/);
  assert.match(text, /links = \["udp:\/\/10\.1\.0\.1:6940", "udp:\/\/10\.2\.0\.1:6940"\]/);
  assert.match(text, /links = \["udp:\/\/10\.1\.0\.2:6940", "udp:\/\/10\.2\.0\.2:6940"\]/);
});

Deno.test("import: location rules and patterns prefer and ban nodes like plain constraints", () => {
  const rule = (score: string) =>
    `<rule id="r" score="${score}"><expression id="e" attribute="#uname" operation="eq" value="b"/></rule>`;
  const wanted = imported(
    cib(unit("web"), `<rsc_location id="l" rsc="web">${rule("100")}</rsc_location>`),
  );
  assert.match(wanted, /prefer = \["b"\]\nfailback = "now"/);
  const forbidden = [
    `<rsc_location id="l" rsc="web">${rule("-INFINITY")}</rsc_location>`,
    `<rsc_location id="l" rsc-pattern="^w" node="b" score="-INFINITY"/>`,
  ];
  for (const constraint of forbidden) {
    assert.match(
      imported(cib(unit("web"), constraint)),
      /nodes = \["a"\]/,
    );
  }
  assert.match(
    imported(
      cib(unit("web"), `<rsc_location id="cli-ban-x" rsc="web" node="b" score="-INFINITY"/>`),
    ),
    /left over from a manual move/,
  );
});

Deno.test("import: the stickiness of a Pacemaker group is the sum over its members", () => {
  const meta = `<rsc_defaults><meta_attributes>${
    pair("resource-stickiness", "100")
  }</meta_attributes></rsc_defaults>`;
  const back = (members: string) =>
    imported(cib(
      `<group id="g">${members}</group>`,
      `<rsc_location id="l" rsc="g" node="a" score="150"/>`,
      meta,
    ));
  assert.match(back(unit("x")), /failback = "now"/);
  assert.match(back(unit("x") + unit("y")), /failback = "never"/);
});

Deno.test("import: a hosts file or a bascule.toml is not mistaken for haresources", () => {
  const refused: [string, RegExp][] = [
    ["127.0.0.1 localhost\n10.0.0.1 a\n", /the file format is not recognized/],
    ['[cluster]\nname = "web"\nkeepalive = "1s"\n', /the file format is not recognized/],
  ];
  for (const [text, why] of refused) assert.throws(() => imported(text), why);
});

Deno.test("import: node names are matched case-insensitively across files", () => {
  // Breaks when a differently capitalized name becomes a third node, which hides the need for a
  // witness.
  const second = DRBD.replace("r0", "r1").replace("drbd0", "drbd1").replace("on a", "on A");
  const text = imported(`${DRBD}\n${second}`, "node A B", "A 10.0.0.9/24 drbddisk::r0");
  assert.deepEqual(text.match(/^\[nodes\..*/gm), ["[nodes.a]", "[nodes.b]"]);
  assert.match(text, /- add a witness: /);
  assert.doesNotMatch(text, /^A = |"A"/m);
});

Deno.test("import: every value of auto_failback, and its default, keeps its meaning", () => {
  const failback = (line: string) =>
    /^failback = "(.*)"/m.exec(imported(`node a b\n${line}`, "a 10.0.0.9/24"))?.[1];
  const stays = ["auto_failback no", "auto_failback OFF", "auto_failback 0", "nice_failback yes"];
  for (const line of stays) assert.equal(failback(line), "never", line);
  for (const line of ["auto_failback yes", "auto_failback legacy", "nice_failback off", ""]) {
    assert.equal(failback(line), "now", line);
  }
});

Deno.test("import: a Delay resource gets sufficient timeouts and is not monitored", () => {
  // Breaks when the status action, which sleeps for 30 s, keeps the group from starting on any
  // node.
  const text = imported("node a b", "a 10.0.0.9/24 Delay::45::0");
  assert.match(
    text,
    /"45", "0"\], monitor_interval = "0s", start_timeout = "75s", stop_\w+ = "30s"/,
  );
  assert.doesNotMatch(text, /- groups\./);
});
