/** Makes one backup from a new snapshot on this node. */
import { readBackupRecord, updateBackupRecord } from "../../agent/snapshots/backup_record.ts";
import { timeName } from "../../agent/snapshots/snapshots.ts";
import { BackupError, Manifest, OBJECT_BYTES } from "../../backup/manifest.ts";
import type { Repository } from "../../backup/repository.ts";
import { backUp } from "../../backup/transfer.ts";
import { snapshotSocket } from "../../config/sections/snapshots.ts";
import type { BackupSettings } from "../../config/types.ts";
import { NbdConnection } from "../../demo/nbd_connection.ts";
import { BACKUP, CHANGED_CONTEXT } from "../../snapshot/names.ts";
import { formatBytes } from "../../status/amounts.ts";
import type { SnapshotLabel } from "../../wire/snapshot_frames.ts";
import { printError, printLine } from "../base/output.ts";
import { inventoryOf, localSnapshot, type Subject, tell, timeOf } from "../snapshot/inventory.ts";
import { progressOf } from "./place.ts";

/** One backup in so many reads the whole volume, so that no undetected difference lasts. */
const FULL_EVERY = 30;

/** With `ifDue`, it follows `every` and `verify`. The repository must be open for writing. */
export async function runBackup(
  subject: Subject,
  settings: BackupSettings,
  repository: Repository,
  { ifDue, full }: { readonly ifDue: boolean; readonly full: boolean },
): Promise<void> {
  const { config: { cluster, paths: { state } }, volume: { name: volume } } = subject;
  const { id, head } = (await repository.list()).findLast(({ head }) => head !== null) ?? {};
  if (head && head.cluster !== cluster.name) {
    throw new BackupError(`the backups belong to cluster ${head.cluster}. Use another directory`);
  }
  if (head) await updateBackupRecord(state, volume, { newestAt: head.snapshot.at });
  if (ifDue && head && Math.abs(Date.now() - head.snapshot.at) < (settings.every ?? 0)) {
    return printLine(`volume ${volume}: backup ${id} of ${timeOf(head.snapshot)} is recent enough`);
  }
  // The backup that follows replaces the damaged objects that it needs.
  const { verifiedAt = 0 } = await readBackupRecord(state, volume);
  if (ifDue && Math.abs(Date.now() - verifiedAt) >= (settings.verify ?? Infinity)) {
    const { damaged } = await repository.verify();
    await updateBackupRecord(state, volume, { verifiedAt: Date.now(), damaged });
  }
  const isIncremental = head && !full && head.increments + 1 < FULL_EVERY;
  const previous = isIncremental ? await repository.manifest(id!) : null;
  let base = head?.snapshot;
  await deleteOtherSnapshots(subject, base);
  try {
    const name = `${BACKUP}-${(id ?? 0) + 1}-${timeName()}`;
    await tell(subject, "backup", name);
    const snapshot = await localSnapshot(subject, name);
    await copy(subject, repository, snapshot, previous);
    base = snapshot;
  } finally {
    await deleteOtherSnapshots(subject, base).catch((error) =>
      printError(`warning: ${error.message}`)
    );
  }
  await repository.prune(settings.keep);
  await updateBackupRecord(state, volume, { newestAt: base.at, succeededAt: Date.now() });
}

async function copy(
  { config, node, volume }: Subject,
  repository: Repository,
  snapshot: SnapshotLabel,
  previous: Manifest | null,
): Promise<void> {
  const image = await NbdConnection.open(
    snapshotSocket(config.paths.runtime, volume.name),
    `${volume.name}@${snapshot.name}`,
    { contexts: previous === null ? [] : [CHANGED_CONTEXT + previous.head.snapshot.id] },
  );
  const read = (offset: number, length: number) =>
    image.read(offset, length).catch((error) => {
      throw new BackupError(
        `the snapshot on ${node} was dropped or cannot be read: ${error.message}`,
      );
    });
  try {
    const base = previous !== null && image.info.contexts.size > 0
      ? { manifest: previous, changed: await changedRanges(image) }
      : null;
    const increments = base === null ? 0 : base.manifest.head.increments + 1;
    const manifest = new Manifest({ cluster: config.cluster.name, snapshot, increments });
    const progress = progressOf(snapshot.size);
    const { id, readBytes, sentBytes } = await backUp(
      repository,
      { read },
      manifest,
      base,
      progress,
    );
    printLine(
      `volume ${volume.name}: created backup ${id} on ${node}; read ${formatBytes(readBytes)} of ` +
        `${formatBytes(snapshot.size)} and stored ${formatBytes(sentBytes)}`,
    );
  } finally {
    await image.close();
  }
}

async function changedRanges(image: NbdConnection): Promise<Uint8Array> {
  const { size } = image.info;
  const changed = new Uint8Array(Math.ceil(size / OBJECT_BYTES));
  for (let at = 0; at < size;) {
    for (
      const { offset, length, flags } of await image.blockStatus(at, Math.min(size - at, 2 ** 30))
    ) {
      at = offset + length;
      if (flags !== 0) {
        changed.fill(1, Math.floor(offset / OBJECT_BYTES), Math.ceil(at / OBJECT_BYTES));
      }
    }
  }
  return changed;
}

/** Only the snapshot of the newest backup is kept, because it shows what the next one must read. */
async function deleteOtherSnapshots(
  subject: Subject,
  base: SnapshotLabel | undefined,
): Promise<void> {
  for (const { id, name, kind } of (await inventoryOf(subject)).snapshots) {
    if (kind === BACKUP && id !== base?.id) await tell(subject, "delete", name);
  }
}
