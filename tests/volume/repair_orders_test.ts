/** Tests how an administrator's repairs and scrubs end, and what they report. */
import assert from "node:assert/strict";
import { DamagedPair } from "./damaged_pair.ts";

Deno.test("the end of a repair that changes nothing is reported", () => {
  // Breaks when only the periodic comparison sends a report, so that the command waits for ever.
  const it = new DamagedPair();
  it.rot(0, 33);
  it.operate("verify");
  it.pair.settle(2000);
  it.operate("repair");
  assert.equal(it.nodes[0].report!.integrity!.repairing, false);
});
