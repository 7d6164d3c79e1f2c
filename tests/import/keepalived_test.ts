/** The meaning of keepalived's settings is preserved or reported. */

import assert from "node:assert/strict";
import { errorsOf, imported, importedWith, topOf } from "./importing.ts";

/** The file of one node. The settings of its instance are separated by semicolons. */
function conf(id: string, settings: string, globals = "", name = "V"): string {
  return `global_defs {\nrouter_id ${id}\n${globals}\n}\nvrrp_instance ${name} {\ninterface eth0
    virtual_router_id 7\nvirtual_ipaddress {\n10.0.0.5\n}\n${settings.replaceAll(";", "\n")}\n}\n`;
}

Deno.test("import: notify runs after notify_master and notify_backup", () => {
  const text = imported(
    conf("a", "notify /any; notify_master /up; notify_backup /down; notify_stop /leave"),
  );
  const scripts = (event: string) =>
    [...text.matchAll(new RegExp(`on = \\["${event}"\\], command = (.*\\])`, "g"))]
      .map(([, command]) => JSON.parse(command!).join(" "));
  assert.deepEqual(scripts("active"), ["/up", "/any INSTANCE V MASTER 100"]);
  assert.deepEqual(scripts("passive"), ["/down", "/any INSTANCE V BACKUP 100"]);
  assert.deepEqual(scripts("fault"), ["/any INSTANCE V FAULT 100"]);
  assert.deepEqual(scripts("shutdown"), ["/leave", "/any INSTANCE V STOP 100"]);
  assert.match(topOf(text), /"notify_stop \/leave": the script becomes a hook/);
});

Deno.test("import: each node keeps its own notify scripts", () => {
  const text = imported(
    conf("a", 'notify_master /up; notify_backup "/follow b"'),
    conf("b", 'notify_master /up; notify_backup "/follow a"'),
  );
  assert.match(text, /groups = \["V"\], on = \["active"\]/);
  assert.match(text, /nodes = \["a"\], on = \["passive"\], command = \["\/follow", "b"\]/);
  assert.match(text, /nodes = \["b"\], on = \["passive"\], command = \["\/follow", "a"\]/);
  assert.doesNotMatch(text, /applies to all nodes|differs between/);
});

Deno.test("import: scripts run as script_user, and curly quotes are reported", () => {
  assert.match(imported(conf("a", "notify_master /up", "script_user nobody")), /user = "nobody"/);
  const text = imported(conf("a", "notify_master “/switch up”"));
  assert.match(topOf(text), /the command has curly quotes/);
  assert.doesNotMatch(text, /command = /);
  assert.match(imported(conf("a", "notify_master '/switch up'")), /command = \["\/switch", "up"\]/);
});

Deno.test("import: the preferred node of a single file is a guess from its priority", () => {
  assert.match(topOf(imported(conf("A_1", ""))), /node1 is a placeholder for the node of 0: /);
  const text = imported(conf("a", "state BACKUP; priority 240"));
  assert.match(text, /prefer = \["a", "node2"\]/);
  assert.match(topOf(text), /prefer and failback of group V are a guess/);
  assert.match(imported(conf("a", "state BACKUP; priority 20")), /prefer = \["node2", "a"\]/);
});

Deno.test("import: failback follows the node with the highest priority", () => {
  const failback = (low: string, high: string) =>
    /^failback = "(.*)"/m.exec(imported(conf("a", low), conf("b", `priority 150; ${high}`)))![1];
  assert.equal(failback("nopreempt", ""), "now");
  assert.equal(failback("", "nopreempt"), "never");
  assert.equal(failback("", "state PEER; nopreempt"), "never");
  assert.equal(failback("", "state MASTER; nopreempt"), "now");
  assert.equal(failback("", "state MASTER; nopreempt; strict_mode"), "never");
  assert.equal(failback("", "preempt_delay 300; strict_mode"), "now");
  assert.equal(failback("", "priority 255; nopreempt"), "now");
  assert.equal(failback("", "preempt_delay 300"), "5m");
  assert.equal(failback("priority 150", ""), "never");
});

Deno.test("import: instances with one router ID are one group, and an address without a prefix gets /32", () => {
  const text = imported(conf("a", ""), conf("b", "priority 150", "", "W"));
  assert.deepEqual(text.match(/^\[groups.*/gm), ["[groups.V]"]);
  assert.match(text, /prefer = \["b", "a"\]/);
  assert.match(text, /address = "10\.0\.0\.5\/32", interface = "eth0"/);
});

Deno.test("import: unicast addresses become links, with or without a prefix length", () => {
  const peer = (address: string) => `unicast_peer {; ${address}; }`;
  const single = imported(conf("a", `unicast_src_ip 10.0.0.1/24; ${peer("10.0.0.2/24")}`));
  const pair = imported(conf("a", peer("10.0.0.2")), conf("b", peer("10.0.0.1")));
  for (const text of [single, pair]) {
    assert.match(
      text,
      /\[nodes\.a\]\nlinks = \["udp:\/\/10\.0\.0\.1:6940"\]\n\n.*\n.*10\.0\.0\.2:6940/,
    );
  }
});

Deno.test("import: host names replace router IDs and placeholders", () => {
  const servers = ["x", "y"].map((name, index) => ({ name, addresses: [`10.0.0.${index + 1}`] }));
  for (
    const texts of [[conf("LB1", "state MASTER")], [conf("LB1", "priority 150"), conf("LB2", "")]]
  ) {
    const text = importedWith({ servers, survivor: true }, ...texts);
    assert.match(text, /prefer = \["x", "y"\]/);
    assert.doesNotMatch(topOf(text), /placeholder|is the host name/);
    assert.deepEqual(errorsOf(text), []);
  }
});

Deno.test("import: a missing include is listed at the top", () => {
  assert.match(topOf(imported(conf("a", "include parts/*"))), /"include parts\/\*": no such file/);
});

Deno.test("import: a check keeps its fall and rise counts", () => {
  const script = "vrrp_script c {\nscript /c\ninterval 2\nfall 3\nrise 2\n}\n";
  const servers = [{ name: "a", addresses: ["10.0.0.1"] }, { name: "b", addresses: ["10.0.0.2"] }];
  const old = script + conf("a", "track_script {; c; }; notify_master /up");
  const text = importedWith({ servers, survivor: true }, old);
  assert.match(text, /timeout = "2s", fall = 3, rise = 2 \}/);
  assert.deepEqual(errorsOf(text), []);
});

Deno.test("import: the need for a majority is reported", () => {
  const files = ["a", "b", "c", "d"].map((id) => conf(id, ""));
  assert.match(topOf(imported(...files)), /keepalived kept serving.* 3 of the 4 nodes/);
  const witness = { name: "w", addresses: [] };
  assert.match(topOf(importedWith({ witness }, ...files.slice(2))), /2 of the 3 nodes/);
  assert.doesNotMatch(importedWith({ survivor: true }, ...files.slice(2)), /a majority/);
  assert.match(topOf(imported("node a b c", "a 10.0.0.5")), /Heartbeat kept serving/);
});
