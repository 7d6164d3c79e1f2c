/** Makes and checks backups of images in memory. */
import assert from "node:assert/strict";
import type { BackupKey } from "../../src/backup/encryption.ts";
import type { Access } from "../../src/backup/folder.ts";
import { sumOf } from "../../src/backup/patch.ts";
import { BackupReceiver } from "../../src/backup/receiver.ts";
import { Repository } from "../../src/backup/repository.ts";
import { localTransport } from "../../src/backup/session.ts";
import { backUp, restorable, restore } from "../../src/backup/transfer.ts";
import { labelOf, sourceOf } from "./images.ts";

/** Opens the backups of the volume `data`. */
export function open(
  root: ConstructorParameters<typeof BackupReceiver>[0],
  access: Access = "write",
  key?: BackupKey,
): Promise<Repository> {
  return Repository.open(localTransport(new BackupReceiver(root)), "data", access, key);
}

/** The ids of all backups. */
export async function idsOf(repository: Repository): Promise<number[]> {
  return (await repository.list()).map(({ id }) => id);
}

/** Makes a backup, and returns the number of blocks that were sent. */
export async function save(
  repository: Repository,
  bytes: Uint8Array,
  source = sourceOf(bytes),
  lineage = "one",
  cluster = "web",
) {
  const [last, before] = [(await repository.list()).at(-1), repository.sentBytes];
  const head = { cluster, lineage, snapshot: labelOf(bytes), increments: 0 };
  await backUp(
    repository,
    source,
    head,
    last ? await repository.manifest(last.id) : null,
    () => {},
  );
  return Math.round((repository.sentBytes - before) / 4096);
}

/** Restores a backup over other data, and compares the result. */
export async function expectBackup(
  repository: Repository,
  id: number,
  bytes: Uint8Array,
): Promise<void> {
  const target = new Uint8Array(bytes.length).fill(9);
  const write = (offset: number, data: Uint8Array) => Promise.resolve(target.set(data, offset));
  await restore(
    repository,
    await restorable(repository, id),
    { ...sourceOf(target), write },
    () => {},
  );
  assert.equal(sumOf(target), sumOf(bytes));
}
