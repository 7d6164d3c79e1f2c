/** Tests how an administrator's repairs and scrubs end, and what they report. */
import assert from "node:assert/strict";
import { DamagedPair, GOOD, ROT } from "./damaged_pair.ts";

Deno.test("the end of a repair that changes nothing is reported", () => {
  // Breaks when only the periodic comparison sends a report, so that the command waits for ever.
  const it = new DamagedPair();
  it.rot(0, 33);
  it.operate("verify");
  it.pair.settle(2000);
  it.operate("repair");
  assert.equal(it.nodes[0].report!.integrity!.repairing, false);
});

Deno.test("an interrupted scrub forgets its chosen side once the other node has served", () => {
  // Breaks when a failback, perhaps weeks later, overwrites a dispute that has arisen since.
  const it = new DamagedPair();
  it.nodes[0].volume!.handleCommand({ type: "operate", id: 0, what: "verify-repair" });
  it.pair.world.setLink(false);
  it.pair.settle(10);
  it.failOver();
  it.revive();
  // The seals that the resync has made would decide the difference.
  for (const records of it.records) records.clear();
  it.rot(0, 2000);
  it.failOver();
  it.revive();
  it.until("the resumed scrub", () => it.nodes[0].report!.verified !== undefined);
  assert.deepEqual([it.values(2000), it.integrity().disputed], [[ROT, GOOD], [2000, 1]]);
});
