/** What one node's file does not specify does not apply to that node, in any order of the files. */

import assert from "node:assert/strict";
import { checksOn } from "../../src/config/constraints/check_results.ts";
import { parseConfig } from "../../src/config/parse.ts";
import { importConfiguration } from "../../src/import/import.ts";
import { imported, importedWith, NOWHERE, topOf } from "./importing.ts";

const SERVERS = ["a", "b"].map((name, index) => ({ name, addresses: [`10.0.0.${index + 1}`] }));
const ADDRESS = "virtual_ipaddress {; 10.0.0.5/24; }";
const TRACK = "track_script {; c; }";

/** The instance V. Semicolons separate lines. */
const instance = (priority: number, lines = "") =>
  `vrrp_instance V {; interface eth0; priority ${priority}; unicast_src_ip OWN; ${ADDRESS}; ${lines}; };`;
const script = (lines = "") => `vrrp_script c {; script /c; ${lines}; };`;

/** Imports the files of the nodes a and b in both orders, which must give the same text. */
function pair(...texts: [string, string]) {
  const files = texts.map((text, index) => ({
    name: `${index}`,
    text: text.replaceAll(";", "\n").replaceAll("OWN", `10.0.0.${index + 1}`),
  }));
  const [text, reversed] = [files, files.toReversed()].map((given) =>
    importConfiguration(given, NOWHERE, { servers: SERVERS, survivor: true }).text
  );
  assert.equal(reversed, text);
  const config = parseConfig(text!, "").config;
  assert.ok(config, text);
  const commandsOn = (node: string) =>
    checksOn(config, node).flatMap((check) => "command" in check ? check.command.join(" ") : []);
  const group = config.groups[0]!;
  return { text: text!, top: topOf(text!).replace(/\n# {3}/g, " "), config, group, commandsOn };
}

Deno.test("import: a node passes a check that only the other node has", () => {
  // Breaks when the backup has to pass the master's check, and so can never take over.
  const master = pair(script() + instance(150, TRACK), script() + instance(100));
  assert.deepEqual(["a", "b"].map(master.commandsOn), [["/c"], ["/bin/true"]]);
  assert.deepEqual(master.group.checks, [{ name: "eth0" }, { name: "c" }]);
  const backup = pair(instance(150), script("weight 0 reverse") + instance(100, TRACK));
  assert.deepEqual(["a", "b"].map(backup.commandsOn), [["/bin/false"], ["/c"]]);
  const link = pair(instance(150, "track_interface {; eth1; }"), instance(100));
  assert.deepEqual(["a", "b"].map(link.commandsOn), [
    ["/bin/grep -qx 1 /sys/class/net/eth1/carrier"],
    ["/bin/true"],
  ]);
  const owned = pair(script("user web") + instance(150, TRACK), instance(100));
  assert.match(owned.top, /create the account web on b/);
});

Deno.test("import: each node keeps the timing and the weight of its check", () => {
  const { config } = pair(
    script("fall 2") + instance(150, TRACK),
    script("fall 5") + instance(100, TRACK),
  );
  const fallsOn = (node: string) =>
    checksOn(config, node).filter((it) => "command" in it && it.command[0] === "/c").map((it) =>
      it.fall
    );
  assert.deepEqual(["a", "b"].map(fallsOn), [[2], [5]]);
  const raised = pair(instance(110), script("weight 20") + instance(100, TRACK));
  assert.match(raised.text, /prefer = \["b", "a"\]/);
  assert.equal(raised.group.checks!.at(-1)!.weight, 20);
  const idle = pair(instance(110), script("weight -20") + instance(100, TRACK));
  assert.equal(idle.group.checks!.at(-1)!.weight, 0);
});

Deno.test("import: a group does not run on a node whose file lacks the instance", () => {
  const extra = "vrrp_instance W {; virtual_ipaddress {; 10.0.0.6; }; };";
  const { config, top } = pair(instance(150), instance(100) + extra);
  assert.deepEqual(config.groups.map(({ candidates }) => candidates), [["a", "b"], ["b"]]);
  assert.match(top, /a does not have this, so group W never fails over to it/);
});

Deno.test("import: a resource or a setting of one node is left out and reported", () => {
  for (
    const [lines, absent] of [
      ["virtual_ipaddress {; 10.0.0.6/24; }", /^[^#]*10\.0\.0\.6/m],
      ["virtual_routes {; 10.9.0.0/16 via 10.0.0.9; }", /^[^#]*10\.9\.0\.0/m],
      ["virtual_router_id 5; use_vmac", /mac = /],
    ] as const
  ) {
    const first = pair(instance(150, lines), instance(100));
    const second = pair(instance(150), instance(100, lines));
    for (const { text, top } of [first, second]) {
      assert.doesNotMatch(text, absent);
      assert.match(top, /not every node's file has it|the nodes disagree about mac/);
    }
  }
  const on = (device: string) => instance(100, `virtual_ipaddress {; 10.1.0.5/24 dev ${device}; }`);
  assert.match(pair(on("x"), on("y")).text, /10\.1\.0\.5\/24", interface = \{ a = "x", b = "y" \}/);
});

Deno.test("import: a sync group of one node is reported, and its scripts stay on that node", () => {
  const sync = "vrrp_sync_group G {; group {; V; }; notify_master /up; };";
  const { text, top } = pair(instance(150), instance(100) + sync);
  assert.match(top, /the nodes disagree about the instances of this sync group/);
  assert.match(text, /nodes = \["b"\], on = \["active"\]/);
});

Deno.test("import: names follow the addresses of the nodes, and otherwise are a reported guess", () => {
  const file = (priority: number, own: string) =>
    instance(priority).replace("unicast_src_ip OWN", own).replaceAll(";", "\n");
  // Breaks when a real name is mistaken for the placeholder of the other node.
  const servers = SERVERS.map((server, index) => ({ ...server, name: `node${index + 1}` }));
  const files = [file(100, "unicast_src_ip 10.0.0.2"), file(150, "unicast_src_ip 10.0.0.1")];
  const known = importedWith({ servers }, ...files);
  assert.match(known, /prefer = \["node1", "node2"\]/);
  assert.doesNotMatch(known, /node3|order of the arguments/);
  const guessed = importedWith({ servers: SERVERS }, file(100, ""), file(150, ""));
  assert.match(guessed, /check that a is the node of 0 and b is the node of 1\./);
});

Deno.test("import: a directive in only one node's ha.cf is left out and reported", () => {
  const texts = ["node a b\nwatchdog /dev/watchdog\nping 10.0.0.9\n", "node a b\n"];
  for (const text of [imported(...texts), imported(...texts.toReversed())]) {
    assert.doesNotMatch(text, /^(watchdog|ping) = /m);
    assert.match(text, /"watchdog \/dev\/watchdog"; .*"ping 10\.0\.0\.9": this is left out/);
  }
});

Deno.test("import: a line in only one node's haresources is reported", () => {
  const line = "a 10.0.0.5/24\n";
  assert.match(imported(line, `${line}b 10.0.0.6/24\n`), /- 1:2, "b": not every node's file/);
  assert.doesNotMatch(imported(line, line), /not every node's file/);
});
