/** Tests the file of checksums with a real engine. */
import assert from "node:assert/strict";
import { Operations } from "../../src/dataplane/memory/operations.ts";
import { SealFile } from "../../src/dataplane/seal_file.ts";
import type { PlaneParts } from "../../src/dataplane/snapshots/store_io.ts";
import { createEngine } from "../../src/os/io/create_engine.ts";
import { EXTENT_CHUNKS } from "../../src/volume/disk/seals.ts";
import { withDirectory } from "../resource/fixtures.ts";

withDirectory("the next scrub recreates a deleted file of checksums", async (directory) => {
  // Breaks when all later scrubs write to the deleted file, so that a restart loses their work.
  const [{ engine }, operations] = [createEngine(), new Operations()];
  const file = new SealFile({ engine, operations } as PlaneParts, directory, "data");
  const path = `${directory}/checksums-data`;
  try {
    for (const scrub of [1, 2]) {
      const sums = new Uint32Array(EXTENT_CHUNKS).fill(scrub);
      file.save(0, sums, assert.fail, () => assert.fail("the file is new"));
      while (operations.pending > 0) engine.wait(100, operations.done);
      assert.deepEqual(await Deno.readFile(path), new Uint8Array(sums.buffer));
      await Deno.remove(path);
    }
    const replaced: number[] = [];
    for (const scrub of [3, 4]) {
      const sums = new Uint32Array(EXTENT_CHUNKS).fill(scrub);
      file.save(0, sums, assert.fail, ([old]) => replaced.push(old!));
    }
    while (operations.pending > 0) engine.wait(100, operations.done);
    assert.deepEqual(replaced, [3]);
  } finally {
    engine.destroy(1000, operations.discard);
    file.close();
  }
});
