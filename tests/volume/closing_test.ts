/** Tests a Secondary whose agent stops while the Primary keeps running. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { Pair } from "./pair.ts";

Deno.test("a closed replica accepts no new session and does not change its superblock", () => {
  // Breaks when the Primary reconnects immediately, and the Worker's exit aborts a write, which is
  // reported as a disk failure.
  const pair = Pair.settled();
  pair.world.nodes[1].volume!.handleCommand({ type: "close" });
  pair.settle(50, []);
  const left = pair.superblock(1);
  const write = pair.world.request(0, RequestKind.Write, 77);
  pair.settle(10_000, [0]);
  assert.equal(write.answered, 0);
  assert.notEqual(pair.world.nodes[0].report!.peers[0]!.connection, "Connected");
  assert.deepEqual(pair.superblock(1), left);
});
