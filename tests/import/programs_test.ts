/** Every program that the old files name is read, and one that gives up the address becomes a check. */

import assert from "node:assert/strict";
import { importConfiguration } from "../../src/import/import.ts";
import { errorsOf, NOWHERE } from "./importing.ts";

const INSTANCE = `vrrp_instance V {; interface eth0; nopreempt; unicast_src_ip OWN
  virtual_ipaddress {; 10.0.0.5/24; }; };`;
const RESTART = { "/down": "#!/bin/sh\nsystemctl restart keepalived\n" };

/** A virtual server with one real server. Semicolons separate lines. */
const service = (checker = "TCP_CHECK {; }", server = "OWN 3306") =>
  `virtual_server 10.0.0.5 3306 {; lb_kind DR; real_server ${server} {; notify_down /down; ${checker}; }; };`;

/** Imports one file for each text, on a machine that has these scripts. */
function importedOn(scripts: Readonly<Record<string, string>>, ...texts: string[]): string {
  const files = texts.map((text, index) => ({
    name: `${index}`,
    text: text.replaceAll(";", "\n").replaceAll("OWN", `10.0.0.${index + 1}`),
  }));
  const host = { ...NOWHERE, scriptAt: (path: string) => scripts[path] };
  return importConfiguration(files, host, { survivor: true }).text.replace(/\n# {3}/g, " ");
}

const ofBoth = (scripts: Readonly<Record<string, string>>, text: string) =>
  importedOn(scripts, INSTANCE + text, INSTANCE + text);

Deno.test("import: a notify_down that gives up the address becomes a required check of the port", () => {
  // Breaks when the address stays with a dead database.
  for (
    const scripts of [
      RESTART,
      { "/down": "pid=$(pidof keepalived)\nkill $pid" },
      { "/down": "ip addr del 10.0.0.5/24 dev eth0" },
      { "/down": "sudo /next", "/next": "pkill keepalived" },
    ]
  ) {
    const text = ofBoth(scripts, service("TCP_CHECK {; retry 3; delay_before_retry 2; }"));
    assert.deepEqual(errorsOf(text), []);
    assert.ok(text.includes(
      'port-3306 = { url = { node1 = "tcp://10.0.0.1:3306", node2 = "tcp://10.0.0.2:3306" }, ' +
        'interval = "2s", timeout = "5s", fall = 4 }',
    ));
    assert.match(text, /^checks = \["eth0", "port-3306"\]/m);
    assert.match(text, /systemctl disable --now keepalived/);
    assert.doesNotMatch(text, /CAN GO WRONG/);
  }
});

Deno.test("import: a notify_down that only reports stays with keepalived", () => {
  for (const line of ["mail root </dev/null", "killall -0 keepalived", "echo stop keepalived"]) {
    const text = ofBoth({ "/down": line }, service());
    assert.doesNotMatch(text, /port-3306|systemctl disable|both a director/, line);
  }
});

Deno.test("import: guesses about a notify_down are steps", () => {
  assert.match(ofBoth({}, service()), /could not read this script[^]*^checks = .*"port-3306"/m);
  const multicast = INSTANCE.replace("unicast_src_ip OWN", "") + service();
  const single = importedOn(RESTART, multicast);
  assert.match(single, /check that this is an address of the node itself/);
  assert.match(single, /file of node2 was not imported[^]*node2 = "tcp:\/\/127\.0\.0\.1:3306"/);
  assert.doesNotMatch(importedOn({}, multicast), /port-3306|systemctl disable/);
  assert.match(ofBoth(RESTART, service().replace("lb_kind DR", "")), /listens on 10\.0\.0\.5/);
});

Deno.test("import: a test that would block the passive node does not become a check", () => {
  for (
    const text of [
      service(undefined, "10.0.0.77 3306"),
      service("alpha; TCP_CHECK {; }"),
      service("UDP_CHECK {; }"),
    ]
  ) {
    const result = ofBoth(RESTART, text);
    assert.doesNotMatch(result, /port-3306/);
    assert.match(result, /"notify_down \/down": this script gives up the addresses, but/);
  }
});

Deno.test("import: the check of a service follows its checker and its node", () => {
  const misc = ofBoth(RESTART, service('MISC_CHECK {; misc_path "/ask db"; }'));
  assert.match(misc, /^service = \{ command = \["\/ask", "db"\], interval = "1m"/m);
  const http = ofBoth(RESTART, service("HTTP_GET {; connect_port 80; nb_get_retry 2; }"));
  assert.match(http, /tests only that the port accepts[^]*^port-80 = .*fall = 3/m);
  const mapped = ofBoth(RESTART, service(undefined, "OWN 3307"));
  assert.match(mapped, /^checks = \["eth0", "port-3307", "keepalived"\]/m);
  const one = importedOn(RESTART, INSTANCE + service(), INSTANCE);
  assert.match(one, /^port-3306 = .*"10\.0\.0\.1", "3306"\], node2 = \["\/bin\/true"\]/m);
});

Deno.test("import: a program is read in whichever statement it stands", () => {
  const balancer = (lines: string) =>
    `virtual_server 10.0.0.5 80 {; ${lines}; real_server 10.1.0.1 80 {; }; };`;
  for (
    const text of [
      "global_defs {; startup_script /down; };",
      "global_defs {; vrrp_notify_fifo_script /down; };",
      "vrrp_instance W {; notify_master_rx_lower_pri /down; };",
      balancer("quorum_up /down"),
      balancer("real_server 10.1.0.2 80 {; notify_up /down; }"),
      balancer("real_server 10.1.0.2 80 {; MISC_CHECK {; misc_path /down; }; }"),
    ]
  ) {
    assert.match(ofBoth(RESTART, text), /- line 2 of \/down (operates|may restart)/, text);
    assert.match(ofBoth({}, text), /- check that \/down, which the import could not read/, text);
  }
  assert.match(ofBoth({}, balancer("quorum_up up.sh")), /up\.sh, which the import could not read/);
});

Deno.test("import: the addresses of --server show which real server is the node itself", () => {
  const multicast = (INSTANCE.replace("unicast_src_ip OWN", "") + service()).replaceAll(";", "\n");
  const files = [2, 1].map((n) => ({
    name: `${n}`,
    text: multicast.replace("OWN", `10.0.0.${n}`),
  }));
  const servers = ["a", "b"].map((name, index) => ({ name, addresses: [`10.0.0.${index + 1}`] }));
  const { text } = importConfiguration(files, NOWHERE, { servers });
  assert.match(text, /url = \{ a = "tcp:\/\/10\.0\.0\.1:3306", b = "tcp:\/\/10\.0\.0\.2:3306" \}/);
  assert.doesNotMatch(text, /check that/);
});

Deno.test("import: a vendor's resource agent that needs Pacemaker is reported", () => {
  const path = "/usr/lib/ocf/resource.d/acme/db";
  const old = "primitive db ocf:acme:db";
  assert.match(importedOn({ [path]: "crm_attribute -q" }, old), /line 1 of \S+ runs a command of/);
  assert.match(importedOn({}, old), /acme\/db, which the import could not read/);
  assert.doesNotMatch(importedOn({ [path]: "# no crm_attribute" }, old), /without Pacemaker/);
});
