/** The carrier of stacked interfaces, of which a test machine's kernel may lack some kinds. */
import assert from "node:assert/strict";
import { Carriers } from "../../src/os/net/carrier.ts";
import type { NetworkInterface } from "../../src/os/net/netlink.ts";

/** Whether the first of these interfaces has a carrier. Their indexes begin at 1. */
function judge(carriers: Carriers, ...parts: Partial<NetworkInterface>[]): boolean {
  const all = parts.map((part, at) =>
    ({ index: at + 1, name: `if${at}`, up: true, running: true, ...part }) as NetworkInterface
  );
  return carriers.has(all[0]!, all);
}

function carrierOf(...parts: Partial<NetworkInterface>[]): boolean {
  return judge(new Carriers(), ...parts);
}

Deno.test("a VLAN on a bridge on a bond has the carrier of the bond's cables", () => {
  for (const running of [true, false]) {
    const found = carrierOf(
      { kind: "vlan", parent: 2 },
      { kind: "bridge" },
      { kind: "bond", master: 2 },
      { kind: "tun", master: 2 },
      { kind: "veth", master: 2 },
      { master: 3, running: false },
      { master: 3, running },
    );
    assert.equal(found, running);
  }
});

Deno.test("an interface that waits for a local guest or program has lost no cable", () => {
  assert.ok(carrierOf({ kind: "bridge", running: false }, { kind: "tun", master: 1 }));
  assert.ok(carrierOf({ kind: "tun", running: false }));
  assert.ok(!carrierOf({ kind: "bond", running: false }));
});

Deno.test("a bridge loses its carrier with its uplink port, whatever guests remain", () => {
  const bridge = [{ kind: "bridge" }, { kind: "tun", master: 1 }, { kind: "veth", master: 1 }];
  for (const uplink of [{ master: 1 }, { master: 1, kind: "veth", name: "eth0" }]) {
    const carriers = new Carriers();
    assert.ok(judge(carriers, ...bridge, uplink));
    assert.ok(!judge(carriers, ...bridge, { ...uplink, running: false }));
    assert.ok(!judge(carriers, ...bridge));
    assert.ok(judge(carriers, ...bridge, uplink));
  }
});
