/** A disk fails while a demotion is waiting for an earlier change of the metadata. */
import assert from "node:assert/strict";
import { Pair } from "./pair.ts";

const EIO = 5;

Deno.test("a volume whose demotion was lost with its disk is reported as unable to serve", () => {
  // Breaks when the volume continues through its peer, so that the stop waits for its timeout.
  const demote = { type: "demote", forced: false } as const;
  const mint = { type: "mint", generation: "0123456789abcdef" } as const;
  const pair = Pair.settled({ onIoError: "detach" });
  const [alpha] = pair.world.nodes;
  alpha.disk.metaError = EIO;
  for (const order of [mint, demote]) alpha.volume!.handleCommand(order);
  pair.settle(300);
  assert.deepEqual([alpha.report!.disk, alpha.report!.throughPeer], ["Diskless", false]);
  alpha.volume!.handleCommand({ ...demote, forced: true });
  assert.equal(alpha.report!.role, "Secondary");
});
