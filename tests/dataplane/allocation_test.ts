/** Tests the allocation extents that BLOCK_STATUS reports. */
import assert from "node:assert/strict";
import { allocationOf } from "../../src/disk/disk.ts";

const HOLE = 3;

function extentsOf(fd: number | null, offset: number, length: number, most = 8): number[][] {
  const extents = new Uint32Array(2 * most);
  const count = allocationOf(fd, offset, length, extents, most, HOLE);
  return Array.from({ length: count }, (_, i) => [extents[2 * i]!, extents[2 * i + 1]!]);
}

Deno.test("an extent whose length exceeds 32 bits is split into non-empty extents", () => {
  // A diskless Primary reports everything as allocated, and a client with extended headers can
  // query the whole volume at once.
  for (const length of [2 ** 32, 2 ** 32 + 4096, 5 * 2 ** 32]) {
    const extents = extentsOf(null, 4096, length);
    assert.ok(extents.every(([bytes, flags]) => bytes! > 0 && flags === 0));
    assert.equal(extents.reduce((sum, [bytes]) => sum + bytes!, 0), length);
  }
  assert.equal(extentsOf(null, 0, 2 ** 45, 1).length, 1);
  // The splits are aligned even if the range starts at an odd offset.
  const [first, second] = extentsOf(null, 4097, 2 ** 34);
  assert.deepEqual([(4097 + first![0]!) % 65536, second![0]! % 65536], [0, 0]);
});
