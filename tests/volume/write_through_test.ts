/** On disks without a volatile cache, every write gets FUA, and a commit needs no FLUSH frame. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { openVolume } from "../../src/volume/volume.ts";
import { Committer } from "./committer.ts";
import { BLOCK } from "./fake_disk.ts";
import type { WorldOptions } from "./harness.ts";

/**
 * These nodes believe that their disks have no cache. All disks do have one, as after a change of
 * their settings, so each FLUSH of the client also proves that the writes were made durable.
 */
function committer(writingThrough: readonly string[], options: WorldOptions = {}): Committer {
  const open: WorldOptions["open"] = (io, init, metadata) =>
    openVolume(io, { ...init, volatileCache: !writingThrough.includes(init.node) }, metadata);
  const it = new Committer({ open, ...options });
  it.run("1F");
  it.peerFlushes = 0;
  return it;
}

const BOTH = ["alpha", "beta"];

Deno.test("a commit of plain writes takes no round trip for its FLUSH", () => {
  const it = committer(BOTH);
  assert.deepEqual(["1F", "3F", "111F"].map((script) => it.run(script)), [1, 1, 3]);
  assert.equal(it.peerFlushes, 0);
});

Deno.test("a FLUSH after a TRIM or ZERO still reaches the disks", () => {
  const it = committer(BOTH);
  it.run("1TF1Z1F1F");
  assert.equal(it.peerFlushes, 2);
});

const EXCEPTIONS = {
  "the Primary has a cache": () => committer(["beta"]),
  "the peer announces nothing": () => committer(["alpha"]),
  "the protocol is A": () => committer(BOTH, { protocol: "A" }),
};

for (const [reason, make] of Object.entries(EXCEPTIONS)) {
  Deno.test(`writes get no FUA if ${reason}`, () => {
    const it = make();
    const { blocks, value } = it.send("1")[0]!;
    it.roundTrip();
    for (const { disk } of it.world.nodes) assert.notEqual(disk.stable.get(blocks[0]!), value);
    it.run("F");
    assert.equal(it.peerFlushes, 1);
  });
}

Deno.test("a write whose session is lost is durable on both disks at the next FLUSH", () => {
  const it = committer(BOTH);
  it.send("3");
  it.world.setLink(false);
  it.world.setLink(true);
  it.pair.settle(2000);
  it.run("F");
});

// Breaks when the activity log never learns that the peer has the writes.
Deno.test("an outage of the peer does not make extents dirty that were written long before", () => {
  const { pair, world } = committer(BOTH, { extents: 16, logSlots: 12 });
  const write = (block: number) => {
    world.request(0, RequestKind.Write, block);
    pair.settle(100);
  };
  for (let block = 0; block < 30; block++) write(block);
  for (let count = 0; count < 15; count++) write(1024);
  world.setLink(false);
  pair.settle(10_000);
  // These make the log flush the disk and evict the first extent.
  for (let extent = 1; extent < 16; extent++) write(1024 * extent);
  pair.settle(2000);
  assert.equal(world.nodes[0].report!.peers[0]!.outOfSyncBytes, 15 * BLOCK);
});
