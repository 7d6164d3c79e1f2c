/** Tests backups of a snapshot that has unreadable blocks. */
import assert from "node:assert/strict";
import { BackupView } from "../../src/backup/attach/view.ts";
import type { Source } from "../../src/backup/image.ts";
import { expireBackups } from "../../src/backup/jobs/expiry.ts";
import { salvageToFile } from "../../src/backup/jobs/restore.ts";
import { type Attempt, LossFinder, touches } from "../../src/backup/lost.ts";
import { Manifest } from "../../src/backup/manifest.ts";
import { RANGE_BYTES, SUM_BYTES, sumOf } from "../../src/backup/patch.ts";
import { restorable } from "../../src/backup/transfer.ts";
import { TERMINAL } from "../../src/cli/base/terminal.ts";
import { changed, labelOf, randomImage, sourceOf, test } from "./images.ts";
import { expectBackup, idsOf, open, save } from "./repositories.ts";

const LOST = [{ offset: 61440, length: 8192 }, { offset: RANGE_BYTES, length: 4096 }];
const NAMED = /INCOMPLETE.*61440 to 69631.*8388608 to 8392703/s;

/** With `isUnchanged`, the source reports that nothing has changed since the last backup. */
function sick(bytes: Uint8Array, { salvages = true, isUnchanged = false } = {}): Source {
  const attempt: Attempt = (at, length) =>
    Promise.resolve(touches(LOST, at, length) ? null : bytes.subarray(at, at + length));
  const { readChanges } = sourceOf(bytes, isUnchanged ? bytes : null);
  return Object.assign(new LossFinder(attempt, "data", salvages), { readChanges });
}

// Breaks when a backup with holes passes for a complete one.
test("a salvaged backup lacks only the unreadable blocks, and names them", async (root) => {
  await using repository = await open(root);
  const first = randomImage();
  await save(repository, first);
  const bytes = changed(first, 0, 65536);
  await save(repository, bytes, sick(bytes));
  await expireBackups(repository, { keep: 1 }, TERMINAL);
  assert.deepEqual(await idsOf(repository), [1, 2]);
  assert.deepEqual((await repository.verify()).damaged, [2]);
  await assert.rejects(restorable(repository, 2), NAMED);

  const manifest = await repository.manifest(2);
  using view = new BackupView(repository, manifest);
  await assert.rejects(view.read(65536, 1), /unreadable/);
  await assert.rejects(salvageToFile(repository, manifest, `${root}/image`, TERMINAL), NAMED);
  for (const { offset, length } of LOST) bytes.fill(0, offset, offset + length);
  assert.equal(sumOf(Deno.readFileSync(`${root}/image`)), sumOf(bytes));
});

// Breaks when an increment inherits the zeroes, because the blocks have not been written.
test("each later backup reads the lost blocks again", async (root) => {
  await using repository = await open(root);
  const bytes = randomImage();
  await save(repository, bytes, sick(bytes));
  const strict = sick(bytes, { salvages: false, isUnchanged: true });
  await assert.rejects(save(repository, bytes, strict), /8388608 to 8392703.*--salvage/);
  await save(repository, bytes, sick(bytes, { isUnchanged: true }));
  assert.deepEqual((await repository.manifest(2)).head.lost, LOST);
  await save(repository, bytes, sourceOf(bytes, bytes));
  await expectBackup(repository, 3, bytes);
  assert.deepEqual(await repository.damaged(), [1, 2]);
});

Deno.test("a version that ignores the list of lost bytes rejects the manifest", () => {
  const head = { cluster: "a", lineage: "b", snapshot: labelOf(new Uint8Array(1)), increments: 0 };
  const bytes = new Manifest({ ...head, lost: LOST }).encode();
  assert.ok(Manifest.decode(bytes));
  bytes[new TextDecoder().decode(bytes).indexOf("lost")]!++;
  bytes.set(Uint8Array.fromHex(sumOf(bytes.subarray(0, -SUM_BYTES))), bytes.length - SUM_BYTES);
  assert.equal(Manifest.decode(bytes), null);
});

Deno.test("a salvage gives up on a disk that reads nothing", async () => {
  const finder = new LossFinder(() => Promise.resolve(null), "data", true);
  await assert.rejects(finder.read(0, 9 * RANGE_BYTES), /too many bad sectors/);
});
