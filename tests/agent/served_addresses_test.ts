import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { ServedAddresses } from "../../src/agent/state/served_addresses.ts";
import { withDirectory } from "../status/fixtures.ts";

withDirectory(
  "an address is noted for the next run, and nobody waits for the disk",
  async (dir) => {
    // Breaks when a slow disk costs a node its lease at its first takeover: two syncs for each address.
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
