/** A replica whose agent ends while the Primary goes on. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { Pair } from "./pair.ts";

Deno.test("a replica that is closed begins no session, and its disk stays as it is", () => {
  // Breaks when the Primary dials again at once, and the end of the Worker cuts a write off: a failed disk.
  const pair = Pair.settled();
  pair.world.nodes[1].volume!.order({ type: "close" });
  pair.settle(50, []);
  const left = pair.superblock(1);
  const write = pair.world.request(0, RequestKind.Write, 77);
  pair.settle(10_000, [0]);
  assert.equal(write.answered, 0);
  assert.notEqual(pair.world.nodes[0].report!.peers[0]!.connection, "Connected");
  assert.deepEqual(pair.superblock(1), left);
});
