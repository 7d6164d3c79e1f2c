/** The health checks that the importer writes or proposes. */

import assert from "node:assert/strict";
import { errorsOf, importedWith } from "./importing.ts";

function imported(primitive: string): string {
  const text = importedWith(
    {
      survivor: true,
      servers: [{ name: "a", addresses: ["192.0.2.1"] }, { name: "b", addresses: ["192.0.2.2"] }],
    },
    `node 1: a\nnode 2: b\nprimitive vip IPaddr2 params ip=192.0.2.3 cidr_netmask=24
primitive service ${primitive}\ngroup all vip service\n`,
  );
  assert.deepEqual(errorsOf(text), []);
  return text;
}

// Breaks when an imported check asks another machine, or a port that the old files do not specify.
Deno.test("import: a health check is written only where the service is known to answer", () => {
  const cases: [string, string?][] = [
    ['apache params statusurl="http://localhost/status"', "http://localhost/status"],
    ['nginx params status10url="https://192.0.2.3:8443/s"', "https://192.0.2.3:8443/s"],
    ['slapd params services="ldapi:/// ldaps://:637/"', "ldaps://localhost:637"],
    ['slapd params services="ldap://192.0.2.1 ldap:///"', "ldap://localhost"],
    ["named params monitor_ip=127.0.0.1", "dns://127.0.0.1"],
    ["pgsql params pghost=192.0.2.3 pgport=5433", "postgresql://192.0.2.3:5433"],
    ["pgsql params pghost=/run/postgresql"],
    ["pgsql params pgport=5433"],
    ['apache params statusurl="http://192.0.2.1/status"'],
    ['apache params statusurl="http://www.example.org/status"'],
    ['apache params statusurl="http://user:secret@localhost/status"'],
    ['ocf:own:apache params statusurl="http://localhost/status"'],
    ["systemd:nginx"],
  ];
  for (const [primitive, url] of cases) {
    assert.equal(/^ {2}\{.* health = "(.*?)"/m.exec(imported(primitive))?.[1], url, primitive);
  }
});

Deno.test("import: a comment proposes a health check for a well-known service", () => {
  const proposal = (primitive: string) =>
    /^ {2}#.* answers at (\S+),/m.exec(imported(primitive))?.[1];
  assert.deepEqual(
    ["systemd:postfix@-", "lsb:bind9", "ocf:heartbeat:nginx", "systemd:haproxy"].map(proposal),
    ["smtp://localhost", "dns://localhost", "http://localhost/", undefined],
  );
});
