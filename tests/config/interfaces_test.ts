/** The `interface` of an address. */
import assert from "node:assert/strict";
import { configOf, edited, problemsOf } from "./sample.ts";

function withAddress(keys: string): string {
  return edited(['"ip:192.0.2.3/24"', `{ kind = "ip", address = "fe80::1/64"${keys} }`]);
}

Deno.test("cards have a name for each node, in any order", () => {
  const [one, other] = ['a = "ens3", b = "eth0"', 'b = "eth0", a = "ens3"']
    .map((names) => JSON.stringify(configOf(withAddress(`, interface = { ${names} }`))));
  assert.match(one!, /"interface":\{"a":"ens3","b":"eth0"\}/);
  assert.equal(one, other);
});

Deno.test("an interface that is missing, or of no node, is named", () => {
  const said = (keys: string) => problemsOf(withAddress(keys)).join("\n");
  assert.match(said(""), /link-local.*interface = "eth0"/);
  assert.match(said(', interface = { a = "ens3" }'), /has no interface on b/);
  assert.match(said(', interface = { a = "ens3", c = "eth0" }'), /interface\.c: /);
  assert.match(said(', interface = { a = "ens3", b = "eth 0" }'), /is not a valid interface name/);
});
