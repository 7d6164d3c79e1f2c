/** Particular histories that the model test does not reach, including those of older versions. */
import assert from "node:assert/strict";
import { ofHistory } from "../../src/backup/schedule/restore_record.ts";
import { newestSet, ownBackups } from "../../src/backup/attach/trial_choice.ts";
import { NoBackupError } from "../../src/backup/patch.ts";
import { lastOwn, placeInSeries, suspectIds } from "../../src/backup/series.ts";
import {
  sharedWithPeer,
  trackedFrom,
  withGeneration,
} from "../../src/volume/history/generations.ts";
import { labelOfCopy, standsIn } from "../../src/wire/copy_origin.ts";
import type { SnapshotLabel } from "../../src/wire/snapshot_frames.ts";
import { labelOf, test } from "./images.ts";
import { Life } from "./model/life.ts";
import { open } from "./repositories.ts";

function backup(id: number, origin: Partial<SnapshotLabel> = {}, lineage = "one") {
  const snapshot = labelOfCopy({ ...labelOf(new Uint8Array()), ...origin });
  return { id, pinned: false, head: { cluster: "web", lineage, snapshot, increments: 0 } };
}

// Breaks when an upgrade abandons the existing backups, or exempts them from a finding.
Deno.test("old backups without a generation stay in the series, and their neighbours determine whether they are suspect", () => {
  const audit = { period: 6, checked: 3, differs: false, doubts: [{ from: 3, to: 5 }] };
  const history = { lineage: "one", ancestry: ["g"], audit };
  assert.equal(placeInSeries([backup(1)], history, "x").lineage, "one");
  assert.equal(lastOwn([backup(1, {}, "other")], history), undefined);
  const dated = (id: number, period: number) => backup(id, { generation: "g", period });
  const backups = [backup(1), dated(2, 2), backup(3), dated(4, 6), backup(5)];
  assert.deepEqual(suspectIds(backups, history), [3]);
});

// Breaks when the idle side suppresses the other side's backups, or each backup begins a series.
Deno.test("both sides of a lasting partition keep their own series", () => {
  const busy = { lineage: "one", ancestry: ["a", "common"] };
  const idle = { lineage: "one", ancestry: ["b", "common"], apart: true };
  const backups = [
    backup(1, { generation: "a" }),
    backup(2, { generation: "common", apart: true }, "one+x"),
  ];
  assert.deepEqual([busy, idle].map((side) => lastOwn(backups, side)?.id), [1, 2]);
  assert.deepEqual([busy, idle].map((side) => standsIn(backups[1]!.head, side)), [false, true]);
});

// Breaks when the copies of discarded data lose their protection after a full resync.
Deno.test("a generation that was overwritten does not become an ancestor", () => {
  const own = withGeneration({ current: "common", bitmap: "", history: [] }, "kept");
  assert.deepEqual(sharedWithPeer(trackedFrom(own, "discarded")).history, ["common"]);
});

// Breaks when a difference between the replicas makes all backups suspect, or only one node knows
// of it.
test("only backups made between the last clean verification and the repair are suspect", async (root) => {
  const { replicas, copies } = new Life(1, root);
  const backUp = () => copies.backUp(replicas.primary, { keep: 9 });
  await backUp();
  replicas.operate("verify");
  await backUp();
  replicas.move();
  replicas.synchronize();
  replicas.pair.world.nodes[0].disk.write(5, 7, true);
  replicas.operate("verify-repair");
  replicas.synchronize();
  assert.deepEqual(await copies.suspects(0), [2]);
  await backUp();
  assert.deepEqual(await copies.suspects(1), [2]);
});

// Breaks when the backup of discarded data, or an old result, passes for the present volume.
Deno.test("a restore test counts only the backups of the volume's history", () => {
  const history = { lineage: "one", ancestry: ["g"] };
  const [own, other] = [backup(1, { generation: "g" }), backup(2, { generation: "h" }, "one+x")];
  assert.deepEqual(ownBackups([own, other], history), [own]);
  assert.deepEqual(ownBackups([own, other], null), [own, other]);
  assert.throws(() => ownBackups([other], history), NoBackupError);
  const unreadable = { ...other, head: null };
  assert.throws(() => newestSet(ownBackups([own, unreadable], history), []), /2 is damaged/);
  const passedAt = ({ head }: typeof own) =>
    ofHistory({ passedAt: 7, origin: head }, history).passedAt;
  assert.deepEqual([own, other].map(passedAt), [7, undefined]);
});

// Breaks when a restore test fails merely because the first backup has not been made yet.
test("a repository without backups is recognized by the type of its error", async (root) => {
  await assert.rejects(open(root, "read"), NoBackupError);
});
