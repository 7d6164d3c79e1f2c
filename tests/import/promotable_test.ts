/** Promotable clones are not imported, and the result names what replaces them. */
import assert from "node:assert/strict";
import { cib, DRBD, imported, ocf, pair, topOf, unit } from "./importing.ts";

Deno.test("import: a promotable clone is left out with a warning not to start it on both nodes", () => {
  const promotable = `<meta_attributes>${pair("promotable", "true")}</meta_attributes>`;
  for (
    const clone of [
      `<master id="m">${ocf("db", "pgsql")}</master>`,
      `<clone id="m">${promotable}${ocf("db", "pgsql")}</clone>`,
    ]
  ) {
    const text = imported(
      cib(clone + unit("x"), `<rsc_colocation id="c" rsc="x" with-rsc="m" score="INFINITY"/>`),
    );
    assert.match(text, / m": this is a promotable clone of pgsql.*never start it on both nodes/);
    assert.doesNotMatch(text, /let systemd start it at boot/);
    assert.match(text, /"rsc_colocation c": .* left out m: x ran together with m/);
  }
});

Deno.test("import: each promotable resource agent is refused with the way that works for it", () => {
  const adviceFor = (agent: string) =>
    /promotable clone of.*/.exec(imported(cib(`<master id="m">${ocf("db", agent)}</master>`)))![0];
  const ways = (agent: string) =>
    adviceFor(agent).match(/on a volume|Patroni|Sentinel|Galera|RabbitMQ|Keep Pacemaker|hook/g);
  for (const agent of ["pgsql", "pgsqlms"]) {
    assert.deepEqual(ways(agent), ["on a volume", "Patroni"]);
  }
  for (const agent of ["galera", "mysql", "mariadb"]) {
    assert.deepEqual(ways(agent), ["on a volume", "Galera"]);
  }
  assert.deepEqual(ways("redis"), ["on a volume", "Sentinel"]);
  assert.deepEqual(ways("rabbitmq-server-ha"), ["on a volume", "RabbitMQ"]);
  assert.deepEqual(ways("SAPHanaController"), ["Keep Pacemaker"]);
  assert.deepEqual(ways("conntrackd"), ["hook"]);
  assert.deepEqual(ways("Stateful"), ["on a volume"]);
});

const withAddress = (agent: string, colocation = "inf: vip m:Master", ...more: string[]) =>
  topOf(imported(
    `node 1: a
node 2: b
primitive db ${agent}
ms m db
primitive vip IPaddr2 params ip=10.0.0.3 cidr_netmask=24
colocation c ${colocation}
`,
    ...more,
  ));

Deno.test("import: Pacemaker is not disabled if a promotable clone still needs it", () => {
  for (const agent of ["ocf:suse:SAPHana", "pgsql"]) {
    const text = withAddress(agent);
    assert.doesNotMatch(text, /systemctl disable/);
    assert.match(text, /^# NOT REPLACEABLE: .*\n# Leave the old cluster software running/);
  }
});

Deno.test("import: an address that no longer follows its primary is a remaining step", () => {
  const step = /CAN GO WRONG\n(# - .*\n)*# - vip followed the primary of m, /;
  assert.match(withAddress("pgsqlms"), step);
  assert.match(withAddress("ocf:suse:SAPHana", "2000: vip:Started m:Promoted"), step);
  assert.doesNotMatch(withAddress("pgsqlms", "-inf: vip m:Master"), /followed the primary/);
  const volume = withAddress("ocf:linbit:drbd params drbd_resource=r0", undefined, DRBD);
  assert.doesNotMatch(volume, /followed the primary/);
});
