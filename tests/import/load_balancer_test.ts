/** The import of a keepalived that is also a load balancer. */
import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import { configurationsOf } from "../guides/configurations.ts";
import { guideText } from "../guides/steps.ts";
import { errorsOf, importedWith, REPORTED_STATEMENT, topOf } from "./importing.ts";

const SERVER = `virtual_server 192.0.2.3 80 {
  lb_kind NAT
  real_server 198.51.100.21 80 {
    TCP_CHECK {
    }
  }
}`;
const instance = (name: string, id: number, more = "") =>
  `vrrp_instance ${name} {
  interface eth0
  virtual_router_id ${id}
  ${more}
  virtual_ipaddress {
    192.0.2.${id}/24
  }
}
`;
const globals = (lines: string) => `global_defs {\n${lines}\n}\n`;
const imported = (...texts: string[]) => importedWith({ survivor: true }, ...texts);
const fileOf = (n: number, text: string) =>
  text.replace("interface eth0", `$&\nunicast_src_ip 192.0.2.${n}\npriority ${200 - n}`);
const ofBoth = (text: string) => imported(fileOf(1, text), fileOf(2, text));
const checkIn = (text: string) =>
  /command = (.*pgrep.*\])[,\s]+timeout = (".*")[,\s]+fall = (\d+)/.exec(text)!.slice(1);

Deno.test("import: keepalived stays as the load balancer, as in the guide", () => {
  const text = ofBoth(
    globals("lvs_timeouts tcp 900") + instance("a", 3) + instance("b", 4) + SERVER,
  );
  assert.deepEqual(errorsOf(text), []);
  // Breaks when the user is told to remove the load balancer.
  assert.doesNotMatch(topOf(text), /disable/);
  assert.doesNotMatch(topOf(text), REPORTED_STATEMENT);
  assert.ok(topOf(text).includes(/DAEMON_ARGS=".*"/.exec(guideText("ipvs"))![0]));
  assert.match(text, /"virtual_server 192.0.2.3 80".*leave it in keepalived.conf/);
  assert.deepEqual(checkIn(text), checkIn(configurationsOf("ipvs")[0]!));
  for (const { checks } of parseConfig(text, "").config!.groups) {
    assert.ok(checks!.some(({ name, weight }) => name === "keepalived" && weight === undefined));
  }
});

Deno.test("import: keepalived must not empty the table while the address stays", () => {
  for (const line of ["lvs_flush", "lvs_flush_on_stop VS"]) {
    const text = ofBoth(globals(line) + instance("a", 3) + SERVER);
    assert.match(text.replaceAll(/\n#\s*/g, " "), /lvs_flush.*Remove this from keepalived.conf/);
  }
});

Deno.test("import: the check rejects a keepalived that runs VRRP", () => {
  const pattern = new RegExp(/"-f", "(.*)"\]/.exec(ofBoth(instance("a", 3) + SERVER))![1]!);
  assert.match("/usr/sbin/keepalived --dont-fork --check --dont-release-ipvs", pattern);
  assert.match("keepalived --check", pattern);
  for (const line of ["keepalived -n", "keepalived --checkers_pid /p", "man keepalived --check"]) {
    assert.doesNotMatch(line, pattern);
  }
});

Deno.test("import: keepalived is disabled only if it balances nothing", () => {
  const text = ofBoth(globals("lvs_sync_daemon eth1 a") + instance("a", 3));
  assert.match(text, /systemctl disable --now keepalived/);
  assert.doesNotMatch(text, /--check/);
  assert.doesNotMatch(topOf(text), REPORTED_STATEMENT);
  assert.doesNotMatch(imported(SERVER), /disable|--check/);
});

Deno.test("import: a missing file may contain the load balancer", () => {
  const isReported = (text: string) => /do not disable keepalived/.test(topOf(ofBoth(text)));
  assert.equal(isReported(`${instance("a", 3)}include conf.d/*.conf`), true);
  assert.equal(isReported(instance("a", 3)), false);
});

Deno.test("import: a virtual server that only one director has is reported", () => {
  const lacksIn = (second: string) =>
    imported(fileOf(1, instance("a", 3) + SERVER), fileOf(2, instance("a", 3) + second))
      .match(/(?<=- )node\d lacks "[^"]*"/g);
  const lack = 'node2 lacks "virtual_server 192.0.2.3 80"';
  assert.deepEqual(lacksIn(""), [lack]);
  assert.deepEqual(lacksIn(SERVER.replace(".3 80", ".3 81")), [
    'node1 lacks "virtual_server 192.0.2.3 81"',
    lack,
  ]);
  assert.equal(lacksIn(SERVER), null);
});

Deno.test("import: directors that would forward a connection to each other are reported", () => {
  const isReported = (server: string) =>
    /node2 is both a director and a real server/.test(ofBoth(instance("a", 3) + server));
  const own = SERVER.replace("198.51.100.21", "192.0.2.2");
  assert.equal(isReported(own.replace("NAT", "DR")), true);
  assert.equal(isReported(own.replace("TCP_CHECK", "lvs_method TUN\n$&")), true);
  assert.equal(isReported(own), false);
  assert.equal(isReported(SERVER.replace("NAT", "DR")), false);
  assert.equal(isReported(own.replace("NAT", "DR").replace("192.0.2.3 80", "fwmark 1")), false);
});

Deno.test("import: a synchronization daemon that is bound to an instance gets a new line", () => {
  const lineIn = (text: string) => /Replace this with "([^"]*)"/.exec(ofBoth(text + SERVER))?.[1];
  const cases = {
    "eth1 a": "eth1 id 3",
    "eth1 a 7": "eth1 id 7",
    "eth1 a id 7 port 9": "eth1 id 7 port 9",
    "eth1 ttl 2 inst a": "eth1 id 3 ttl 2",
    "eth1 id 7": undefined,
    "eth1": undefined,
  };
  for (const [old, line] of Object.entries(cases)) {
    const found = lineIn(globals(`lvs_sync_daemon ${old}`) + instance("a", 3));
    assert.equal(found, line && `lvs_sync_daemon ${line}`, old);
  }
  const deprecated = instance("a", 3, "lvs_sync_daemon_interface eth1");
  assert.equal(lineIn(deprecated), "lvs_sync_daemon eth1 id 3");
});

Deno.test("import: an immediate failback is reported if it would reset synchronized connections", () => {
  const isReported = (daemon: string, more: string) =>
    ofBoth(globals(daemon) + instance("a", 3, more) + SERVER).includes("consider failback");
  assert.equal(isReported("lvs_sync_daemon eth1", ""), true);
  assert.equal(isReported("lvs_sync_daemon eth1", "nopreempt"), false);
  assert.equal(isReported("", ""), false);
});

Deno.test("import: a script may stop a keepalived that stays, because that still causes a failover", () => {
  const script = instance("a", 3, 'notify_fault "/bin/systemctl stop keepalived"');
  assert.match(ofBoth(script), /operates or tests keepalived/);
  assert.doesNotMatch(ofBoth(script + SERVER), /operates or tests keepalived/);
});
