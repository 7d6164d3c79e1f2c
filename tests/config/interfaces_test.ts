/** Tests the key `interface` of a virtual IP address. */
import assert from "node:assert/strict";
import { configOf, edited, problemsOf, SAMPLE } from "./sample.ts";
import { layoutOf } from "../../src/protocol/layout.ts";
import { sharedResource } from "../../src/cluster/register/reservations.ts";

function withAddress(keys: string): string {
  return edited(['"ip:192.0.2.3/24"', `{ kind = "ip", address = "fe80::1/64"${keys} }`]);
}

Deno.test("the order of per-node interface names does not change the configuration", () => {
  const [one, other] = ['a = "ens3", b = "eth0"', 'b = "eth0", a = "ens3"']
    .map((names) => JSON.stringify(configOf(withAddress(`, interface = { ${names} }`))));
  assert.match(one!, /"interface":\{"a":"ens3","b":"eth0"\}/);
  assert.equal(one, other);
});

Deno.test("a missing or invalid interface, or one for an unknown node, is an error", () => {
  const said = (keys: string) => problemsOf(withAddress(keys)).join("\n");
  assert.match(said(""), /link-local.*interface = "eth0"/);
  assert.match(said(', interface = { a = "ens3" }'), /has no interface on b/);
  assert.match(said(', interface = { a = "ens3", c = "eth0" }'), /interface\.c: /);
  assert.match(said(', interface = { a = "ens3", b = "eth 0" }'), /is not a valid interface name/);
});

/** The groups g0, g1 and so on, each with the address on one of these interfaces. */
function router(interfaces: readonly string[], address = "fe80::1/64"): string {
  return SAMPLE +
    interfaces.map((name, index) =>
      `[groups.g${index}]\nresources = [{ kind = "ip", address = "${address}", interface = ${name} }]\n`
    ).join("");
}

const [ETH0, ETH1] = ['"eth0"', '"eth1"'];

Deno.test("a link-local address can be used once on each interface", () => {
  const ids = (...names: string[]) =>
    configOf(router(names)).groups.slice(1).map(({ resources }) => resources[0]!.id);
  assert.deepEqual(ids(ETH0), ["ip:fe80::1/64"]);
  assert.deepEqual(ids(ETH0, '{ a = "x", b = "y" }'), ["ip:fe80::1%eth0/64", "ip:fe80::1%x+y/64"]);
  assert.equal(problemsOf(router([ETH0, ETH0])).length, 1);
  assert.match(
    problemsOf(router([ETH0, '{ a = "x", b = "eth0" }'])).join(),
    /eth0 of b is already/,
  );
  assert.match(problemsOf(router([ETH0, ETH1], "fd00::1/64")).join(), /fd00::1 is already used/);
});

Deno.test("nodes with different files recognize a link-local address by its interface", () => {
  // Breaks when two nodes can have the address on one network, in groups with different names.
  const conflicts = (theirs: string, ours: string) => {
    const resources = layoutOf(configOf(theirs)).g0!;
    const file = { node: "b", config: "2", layout: layoutOf(configOf(ours)) };
    const reservation = { group: "g0", node: "a", config: "1", resources };
    return sharedResource(reservation, file, "g1") !== undefined;
  };
  const both = router([ETH0, ETH1]);
  assert.ok(!conflicts(both, both));
  assert.ok(!conflicts(router([ETH0]), both));
  assert.ok(conflicts(router([ETH1, ETH0]), both));
  assert.ok(conflicts(router([ETH1]), both.replace("g0", "other")));
});
