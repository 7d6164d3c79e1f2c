/** Tests which sockets conflict with those of a service. */
import assert from "node:assert/strict";
import {
  isOutOfReach,
  obstructs,
  overlaps,
  portable,
  preventsBind,
  takesClients,
  withJoinedFamilies,
} from "../../../src/resource/profile/conflicts.ts";
import type { Listener } from "../../../src/os/net/listeners.ts";

const virtual = ["192.0.2.50", "192.0.2.51"];
const present = () => ["192.0.2.1/25", "192.0.2.2/25", "192.168.122.1/24"];

/** A name server listens for both protocols. */
const parse = (text: string): Listener[] =>
  text.split(" ").flatMap((each) => {
    const [address = "", port = 0] = each.split(":");
    return (port === "53" ? ["tcp", "udp"] as const : [port ? "tcp" : "unix"] as const)
      .map((protocol) => ({ protocol, address, port: Number(port) }));
  });
const recorded = (
  text: string,
) => [...portable(parse(text).entries(), { virtual, present }).values()];

// Breaks when a local resolver or web server is stopped, or a real copy is overlooked.
for (
  const [service, other, expected] of [
    ["*:80", "*:80", "overlaps, obstructs, takes clients"],
    ["*:80", "127.0.0.1:80", "overlaps, obstructs"],
    ["*:80", "*:8080", "none"],
    ["192.0.2.50:80", "*:80", "overlaps, obstructs"],
    ["192.0.2.50:80", "192.0.2.2:80", "none"],
    ["192.0.2.50:53", "*:53", "overlaps"],
    ["*:53", "192.0.2.50:53", "overlaps, takes clients"],
    ["192.0.2.50:53", "192.0.2.51:53", "none"],
    ["192.0.2.50:53", "192.0.2.50:53", "overlaps, obstructs, takes clients"],
    ["192.0.2.1:53 192.0.2.50:53", "192.0.2.2:53", "overlaps, obstructs"],
    ["192.0.2.1:53 192.0.2.50:53", "192.168.122.1:53", "none"],
    ["192.0.2.1:53 192.0.2.50:53", "192.0.2.51:53", "none"],
    ["127.0.0.1:53 192.0.2.50:53", "127.0.0.1:53", "overlaps, takes clients"],
    ["192.0.2.50:53 127.0.0.1:953 /run/control", "127.0.0.1:53 127.0.0.1:953 /run/control", "none"],
    ["127.0.0.1:9000", "127.0.0.1:9000", "overlaps, obstructs, takes clients"],
    ["/run/php.sock", "/run/php.sock", "overlaps, obstructs, takes clients"],
    ["/run/php.sock", "/run/other.sock", "none"],
  ] as const
) {
  Deno.test(`the conflict of a service on ${service} with ${other}: ${expected}`, () => {
    const results = Object.entries({
      overlaps: recorded(other).some((each) => overlaps(recorded(service), each)),
      obstructs: recorded(other).some((each) => obstructs(recorded(service), each)),
      "takes clients": parse(other).some((each) => takesClients(parse(service), each, virtual)),
    });
    assert.equal(
      results.flatMap(([name, holds]) => holds ? name : []).join(", ") || "none",
      expected,
    );
  });
}

Deno.test("a local socket is out of reach only for the clients of a service on the network", () => {
  // Breaks when a local resolver is killed, or a copy of a local backend is spared.
  const cases = [
    ["127.0.0.53:53 192.0.2.50:53", "127.0.0.53:53"],
    ["127.0.0.53:53 192.0.2.50:53", "192.0.2.50:53"],
    ["127.0.0.1:9000", "127.0.0.1:9000"],
  ] as const;
  const results = cases.map(([service, other]) => isOutOfReach(parse(service), parse(other)[0]!));
  assert.deepEqual(results, [true, false, false]);
});

Deno.test("a node's own address is recorded as its subnet, and a link-local one is not", () => {
  const listeners = ["2001:db8:0:1f::5", "fe80::1", "192.0.2.130"]
    .map((address) => ({ protocol: "tcp" as const, address, port: 53 }));
  const present = () => ["2001:db8:0:1f::5/60", "fe80::1/64", "192.0.2.130/25"];
  assert.deepEqual(
    [...portable(listeners.entries(), { virtual, present }).values()].map((it) => it.address),
    ["2001:db8:0:10::/60", "192.0.2.128/25"],
  );
});

/** `0.0.0.0` and `::` cover one family, and `*` covers both. */
function tcp(address: string): Listener {
  const family = ({ "0.0.0.0": "ipv4", "::": "ipv6" } as const)[address];
  return { protocol: "tcp", port: 80, ...family ? { address: "*", family } : { address } };
}

// Breaks when a harmless neighbour refuses moves, or a taken port is forecast to work.
Deno.test("a socket prevents a bind only on the same address, or with a wildcard of its family", () => {
  const cases = [
    ["*", "127.0.0.1", true],
    ["*", "::", true],
    ["0.0.0.0", "*", true],
    ["0.0.0.0", "::", false],
    ["0.0.0.0", "::1", false],
    ["::", "fe80::1", true],
    ["192.0.2.50", "0.0.0.0", true],
    ["192.0.2.50", "::", false],
    ["192.0.2.50", "127.0.0.1", false],
    ["192.0.2.50", "192.0.2.51", false],
    ["127.0.0.1", "127.0.0.1", true],
    ["192.168.122.0/24", "192.168.122.1", true],
    ["192.0.2.0/25", "192.0.2.2", false],
    ["192.0.2.0/25", "*", true],
    ["198.51.100.0/24", "*", false],
  ] as const;
  const node = { virtual, present };
  for (const [wanted, socket, expected] of cases) {
    assert.equal(preventsBind(tcp(wanted), tcp(socket), node), expected, `${wanted} ${socket}`);
  }
  assert.ok(!preventsBind(tcp("*"), { ...tcp("*"), protocol: "udp" }, node));
  assert.ok(!preventsBind(tcp("*"), { ...tcp("*"), port: 81 }, node));
});

Deno.test("a service with a wildcard for each family is recorded as listening on both", () => {
  assert.deepEqual(withJoinedFamilies(["0.0.0.0", "::"].map(tcp)), ["*", "*"].map(tcp));
  const single = ["0.0.0.0", "::1"].map(tcp);
  assert.deepEqual(withJoinedFamilies(single), single);
});
