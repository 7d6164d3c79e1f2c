import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { ServedAddresses } from "../../src/agent/state/served_addresses.ts";
import { withDirectory } from "../status/fixtures.ts";

withDirectory(
  "a served address is recorded in the background for the next agent process",
  async (dir) => {
    // Breaks when two syncs per address on a slow disk cost a node its lease during its first
    // failover.
    const all = ["192.0.2.3", "192.0.2.4", "2001:db8::3"];
    const served = new ServedAddresses(dir, all);
    for (const address of all) served.add(address);
    assert.ok(all.every((address) => served.has(address)));
    assert.ok(!existsSync(`${dir}/addresses`), "it is written on another thread");
    await served.close();
    const next = new ServedAddresses(dir, all.slice(1));
    assert.deepEqual(all.map((address) => next.has(address)), [false, true, true]);
  },
);
