/** Makes one backup from a new snapshot on this node. */
import { BackupRecordFile, VERIFYING } from "../../agent/snapshots/backup_record.ts";
import { BackupError } from "../../backup/patch.ts";
import type { Repository } from "../../backup/repository.ts";
import { backUp } from "../../backup/transfer.ts";
import type { BackupSettings } from "../../config/backup_types.ts";
import { printError, printLine } from "../base/output.ts";
import { type Subject, timeOf } from "../snapshot/inventory.ts";
import { progressOf } from "./place.ts";
import { isRecent, mayExpire } from "./scheduled.ts";
import { lineageOf, withNewSnapshot } from "./source.ts";
import { expireBackups } from "./expiry.ts";

/** One backup in so many reads the whole volume, so that no undetected difference lasts. */
const FULL_EVERY = 30;

/** With `ifDue`, it follows `every` and `verify`. The repository must be open for writing. */
export async function runBackup(
  subject: Subject,
  settings: BackupSettings,
  repository: Repository,
  { ifDue, full }: { readonly ifDue: boolean; readonly full: boolean },
): Promise<void> {
  const { config: { cluster: { name: cluster }, paths }, node, volume: { name: volume } } = subject;
  const record = new BackupRecordFile(paths.state, "backup", volume);
  const { id, head } = (await repository.list()).findLast(({ head }) => head !== null) ?? {};
  if (head && head.cluster !== cluster) {
    throw new BackupError(`the backups belong to cluster ${head.cluster}. Use another directory`);
  }
  if (head) await record.update({ newestAt: head.snapshot.at });
  if (ifDue && head && isRecent(subject, head.snapshot, settings)) {
    await record.update({ damaged: await repository.damaged() });
    return printLine(`volume ${volume}: backup ${id} of ${timeOf(head.snapshot)} is recent enough`);
  }
  // The verification comes first, so that the new backup does not refer to damaged objects.
  const { verifiedAt = 0 } = await record.read();
  if (ifDue && Math.abs(Date.now() - verifiedAt) >= (settings.verify ?? Infinity)) {
    printError(`volume ${volume}: ${VERIFYING}`);
    await record.update({ damaged: (await repository.verify()).damaged, verifiedAt: Date.now() });
  }
  const previous = head ? await repository.manifest(id!) : null;
  const lineage = await lineageOf(subject);
  const next = (head?.increments ?? 0) + 1;
  const plan = { kind: "backup", base: head?.snapshot, full: full || next >= FULL_EVERY } as const;
  const { at } = await withNewSnapshot(subject, plan, async (source) => {
    const { label: snapshot, readChanges } = source;
    const head = { cluster, lineage, snapshot, increments: readChanges === null ? 0 : next };
    const id = await backUp(repository, source, head, previous, progressOf(snapshot.size));
    printLine(
      `volume ${volume}: created backup ${id} on ${node}; ${source.summary(repository.sentBytes)}`,
    );
  });
  if (await mayExpire(subject)) await expireBackups(repository, settings);
  await record.update({
    newestAt: at,
    succeededAt: Date.now(),
    damaged: await repository.damaged(),
  });
}
