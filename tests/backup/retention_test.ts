import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import type { Listed } from "../../src/backup/folder.ts";
import { judgeBackups, type Retention } from "../../src/backup/retention.ts";
import { Manifest } from "../../src/backup/manifest.ts";
import { BackupReceiver } from "../../src/backup/receiver.ts";
import { Repository } from "../../src/backup/repository.ts";
import { localTransport } from "../../src/backup/session.ts";
import { Directory } from "../../src/backup/storage/directory.ts";
import { DeniedError } from "../../src/backup/storage/storage.ts";
import { expireBackups } from "../../src/backup/jobs/expiry.ts";
import { TERMINAL } from "../../src/cli/base/terminal.ts";
import { must } from "../e2e/network.ts";
import { labelOf, test } from "./images.ts";
import { expectBackup, idsOf, open, save } from "./repositories.ts";

const DAY = 86_400_000;
const days = (from: string, length: number) =>
  Array.from({ length }, (_, index) => Date.parse(from) + index * DAY);

/** Applies the rules after each backup, and returns the dates of the backups that remain. */
function survivors(times: number[], retention: Retention, damaged: number[] = []): string[] {
  let backups: Listed[] = [];
  for (const [index, at] of times.entries()) {
    const snapshot = { ...labelOf(new Uint8Array()), at };
    backups.push({ id: index + 1, head: { cluster: "a", lineage: "a", increments: 0, snapshot } });
    backups = judgeBackups(backups, damaged, retention, () => true).filter(({ reasons }) =>
      reasons.length > 0
    );
  }
  return backups.map(({ head }) => new Date(head!.snapshot.at).toISOString().slice(0, 10));
}

Deno.test("the last backup of each day, week and month is kept, also across New Year", () => {
  assert.deepEqual(
    survivors(days("2026-09-01", 128), { keep: 1, keepDaily: 2, keepWeekly: 3, keepMonthly: 3 }),
    ["2026-11-30", "2026-12-27", "2026-12-31", "2027-01-03", "2027-01-05", "2027-01-06"],
  );
});

Deno.test("a wrongly dated backup counts as one daily backup, and expires like any other", () => {
  for (const wrong of ["1970-01-01", "2099-01-01"]) {
    const [times, rules] = [[...days("2026-03-01", 3), Date.parse(wrong)], {
      keep: 1,
      keepDaily: 3,
    }];
    assert.deepEqual(survivors(times, rules), ["2026-03-02", "2026-03-03", wrong]);
    assert.ok(!survivors([...times, ...days("2026-03-05", 3)], rules).includes(wrong));
  }
});

Deno.test("a damaged backup does not count as the monthly backup to keep", () => {
  assert.deepEqual(
    survivors(days("2026-03-29", 6), { keep: 1, keepMonthly: 2 }, [3]),
    ["2026-03-30", "2026-03-31", "2026-04-03"],
  );
});

test("a backup can be read and pinned during another one, and is then not deleted", async (root) => {
  await using writer = await open(root);
  const images = [1, 2, 3, 4].map(() => randomBytes(8192));
  for (const bytes of images) await save(writer, bytes);
  {
    await using reader = await open(root, "read");
    await reader.manifest(1);
    await reader.pin(2, true);
    await assert.rejects(reader.pin(5, true), /there is no backup 5/);
    assert.deepEqual(await writer.delete([1, 3]), [1]);
    await expectBackup(reader, 1, images[0]!);
  }
  await writer.delete([1, 2]);
  assert.deepEqual(await idsOf(writer), [2, 4]);
  await expectBackup(writer, 2, images[1]!);
});

test("the commands expire, prune and unpin delete only what a dry run has shown", async (root) => {
  {
    await using repository = await open(root);
    for (const _ of [1, 2, 3]) await save(repository, randomBytes(8192));
    await repository.pin(1, true);
  }
  const backup = (words: string) =>
    must([Deno.execPath(), "run", "-A", "main.ts", "backup", ...words.split(" "), "--from", root]);
  await using repository = await open(root, "list");
  assert.match(
    await backup("expire data --keep 1 --keep-weekly 2 --dry-run"),
    /\n1 .* keep \(pinned\)\n2 .* DELETE\n3 .* keep \(recent, weekly\)/,
  );
  assert.deepEqual(await idsOf(repository), [1, 2, 3]);
  assert.match(await backup("prune data --keep 1 --yes"), /are pinned: 1/);
  assert.deepEqual(await idsOf(repository), [1, 3]);
  await backup("unpin data 1");
  await backup("expire data --keep 1 --yes");
  assert.deepEqual(await idsOf(repository), [3]);
});

test("damage is found on a read-only medium, and is deleted with its last backup", async (root) => {
  await using repository = await open(root);
  await save(repository, randomBytes(8192));
  const files = () =>
    [...new Directory(root, "data").list("objects")].flat().filter((it) => it.length > 64);
  const before = files();
  await Deno.truncate(`${root}/data/${before[0]}`, 9);
  const lock = () => Promise.reject(new DeniedError("Read-only file system"));
  await using medium = await open(
    () => Object.assign(new Directory(root, "data"), { lock }),
    "repair",
  );
  assert.deepEqual((await medium.verify()).damaged, [1]);
  await assert.rejects(medium.delete([1]), /read-only/);
  assert.deepEqual(files(), before);
  await save(repository, randomBytes(8192));
  assert.ok(files().includes(`${before[0]}.damaged`));
  await expireBackups(repository, { keep: 1 }, TERMINAL);
  assert.equal(files().length, 1);
});

test("backups with forged dates do not displace the earlier days of an append-only server", async (root) => {
  const bytes = randomBytes(8192);
  {
    const transport = localTransport(new BackupReceiver(root, true));
    await using repository = await Repository.open(transport, "data", "write");
    for (const id of [1, 2, 3]) {
      await save(repository, bytes);
      await Deno.writeTextFile(`${root}/data/received/${id}`, `2020-01-0${id}T12:00:00Z\n`);
    }
    const { head } = await repository.manifest(3);
    for (const at of days("2090-01-01", 10)) {
      await repository.commit(new Manifest({ ...head, snapshot: { ...head.snapshot, at } }));
    }
  }
  await using server = await open(root, "repair");
  await expireBackups(server, { keep: 2 }, TERMINAL);
  const ids = await idsOf(server);
  assert.deepEqual(ids.slice(0, 3), [1, 2, 3]);
  // One more backup remains if midnight has passed.
  assert.ok(ids.length <= 6, String(ids));
  assert.equal([...Deno.readDirSync(`${root}/data/received`)].length, ids.length);
  await expectBackup(server, 1, bytes);
});

test("a backup and the following expiry together read an older manifest only twice", async (root) => {
  {
    await using repository = await open(root);
    for (let count = 0; count < 3; count++) await save(repository, randomBytes(8192));
  }
  let reads = 0;
  class Counting extends Directory {
    override read(path: string) {
      if (path === "backups/2") reads++;
      return super.read(path);
    }
  }
  await using repository = await open((volume) => new Counting(root, volume));
  await save(repository, randomBytes(8192));
  await expireBackups(repository, { keep: 3 }, TERMINAL);
  assert.deepEqual([await idsOf(repository), await repository.damaged(), reads], [
    [2, 3, 4],
    [],
    2,
  ]);
});

test("a clone under another name does not expire the backups of its original", async (root) => {
  await using repository = await open(root);
  for (const cluster of ["web", "web", "staging", "staging"]) {
    await save(repository, new Uint8Array(4096), undefined, "one", cluster);
  }
  await expireBackups(repository, { keep: 1 }, TERMINAL);
  assert.deepEqual((await repository.list()).map(({ id }) => id), [1, 2, 4]);
});
