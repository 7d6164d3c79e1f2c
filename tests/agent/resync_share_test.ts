import assert from "node:assert/strict";
import { ResyncShare } from "../../src/agent/volumes/resync_share.ts";
import type { VolumeReport } from "../../src/volume/types.ts";

const report = (role: string, peer: object) => ({ role, peers: [peer] }) as unknown as VolumeReport;

Deno.test("the volumes that a node resyncs or verifies share its rate limit evenly", () => {
  let rates: Record<string, unknown> = {};
  const share = new ResyncShare(1001, (volume, command) => {
    assert.ok(command.type === "pace");
    rates[volume] = command.ceiling;
  });
  const ratesAfter = (volume: string, state: VolumeReport | null) => {
    rates = {};
    share.reported(volume, state);
    return rates;
  };
  assert.deepEqual(ratesAfter("a", report("Primary", { resync: {} })), { a: 1001 });
  assert.deepEqual(ratesAfter("a", report("Primary", { resync: {} })), {});
  assert.deepEqual(ratesAfter("b", report("Secondary", { resync: {} })), {});
  assert.deepEqual(ratesAfter("b", report("Primary", { verify: {} })), { a: 500, b: 500 });
  // Breaks when a volume whose Worker has failed keeps its share.
  assert.deepEqual(ratesAfter("a", null), { b: 1001 });
  assert.deepEqual(ratesAfter("b", report("Primary", {})), {});
});
