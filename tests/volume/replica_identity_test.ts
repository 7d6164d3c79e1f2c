import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import { formatMetadata } from "../../src/volume/disk/format.ts";
import { META_PAGE_BYTES, SUPERBLOCK_OFFSETS } from "../../src/volume/disk/layout.ts";
import { decodeSuperblock, encodeSuperblock } from "../../src/volume/disk/superblock.ts";
import { foreignReplicaError } from "../../src/volume/history/replica_identity.ts";

const SIZE = 64 << 20;

/** The superblock of a new replica. */
function firstPage(node?: string): Uint8Array {
  const chunks = formatMetadata({
    volume: "data",
    size: SIZE,
    alExtents: "auto",
    replicaId: "1d",
    storage: "5",
    generation: "6",
    blank: "no",
    bootId: "b",
    ...(node !== undefined && { node }),
  });
  return [...chunks].findLast(({ offset }) => offset === SUPERBLOCK_OFFSETS[0])!.bytes;
}

Deno.test("a replica is refused only if it belongs to the peer or its owner is unknown", () => {
  const on = (owner: string | undefined, node: string, ...peers: string[]) =>
    foreignReplicaError({ ...(owner !== undefined && { node: owner }) }, {
      name: "data",
      node,
      peers,
    });
  assert.equal(on(undefined, "a", "b"), null);
  assert.equal(on("a", "a", "b"), null);
  assert.equal(on("old-name", "a", "b"), null);
  assert.match(on("b", "a", "b")!, /^the disk of a holds a copy of the replica of b/);
  assert.match(on("", "a", "b")!, /it is unknown which disk is the copy/);
});

Deno.test("the owner is stored in the superblock's additions, which older versions ignore", () => {
  const page = firstPage("a");
  const { superblock } = decodeSuperblock(page);
  assert.equal(superblock!.node, "a");
  // Release 4ba41b5 reads only these n bytes of content, and rejects unknown keys in them.
  const view = new DataView(page.buffer);
  const content = page.subarray(32, 32 + view.getUint32(24));
  assert.equal("node" in JSON.parse(new TextDecoder().decode(content)), false);
  assert.equal(decodeSuperblock(firstPage()).superblock!.node, undefined);
});

Deno.test("a superblock whose additions extend past its page is rejected", () => {
  const page = encodeSuperblock(decodeSuperblock(firstPage("a")).superblock!, 2);
  const view = new DataView(page.buffer);
  view.setUint32(28, META_PAGE_BYTES);
  assert.equal(decodeSuperblock(page).error, "wrong checksum");
  // With a matching checksum, the length itself must be rejected.
  view.setUint32(12, 0);
  view.setUint32(12, crc32(page));
  assert.equal(decodeSuperblock(page).error, "invalid header");
});
