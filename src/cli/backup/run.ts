/** Makes one backup from a new snapshot on this node. */
import { randomBytes } from "node:crypto";
import { BackupRecordFile, newestCopy, VERIFYING } from "../../agent/snapshots/backup_record.ts";
import { lastOwn, placeInSeries, suspectIds } from "../../backup/series.ts";
import { standsIn } from "../../wire/copy_origin.ts";
import { BackupError } from "../../backup/patch.ts";
import type { Repository } from "../../backup/repository.ts";
import { backUp } from "../../backup/transfer.ts";
import type { BackupSettings } from "../../config/backup_types.ts";
import { printError, printLine } from "../base/output.ts";
import { type Subject, timeOf } from "../snapshot/inventory.ts";
import { historyOf, suspectsText } from "./history.ts";
import { progressOf } from "./place.ts";
import { isRecent, mayExpire } from "./scheduled.ts";
import { withNewSnapshot } from "./source.ts";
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
  const backups = await repository.list();
  const last = backups.findLast(({ head }) => head !== null);
  if (last?.head && last.head.cluster !== cluster) {
    throw new BackupError(
      `the backups belong to cluster ${last.head.cluster}. Use another directory`,
    );
  }
  const history = await historyOf(subject, last?.head);
  const { id, head } = lastOwn(backups, history) ?? {};
  if (head) await record.update(newestCopy(settings.to, head));
  if (ifDue && head && standsIn(head, history) && isRecent(subject, head.snapshot, settings)) {
    await record.update({ damaged: await repository.damaged() });
    return printLine(`volume ${volume}: backup ${id} of ${timeOf(head.snapshot)} is recent enough`);
  }
  // The verification comes first, so that the new backup does not refer to damaged objects.
  const { verifiedAt = 0 } = await record.read();
  if (ifDue && Math.abs(Date.now() - verifiedAt) >= (settings.verify ?? Infinity)) {
    printError(`volume ${volume}: ${VERIFYING}`);
    await record.update({ damaged: (await repository.verify()).damaged, verifiedAt: Date.now() });
  }
  // A new series is compared with the last backup, so that they share their common data.
  const previous = last ? await repository.manifest(id ?? last.id) : null;
  const place = placeInSeries(backups, history, randomBytes(4).toString("hex"));
  const { lineage } = place;
  const suspects = suspectIds(backups, history);
  const remark = suspects.length > 0 ? `. ${suspectsText(suspects)}` : "";
  const next = (head?.increments ?? 0) + 1;
  const plan = { kind: "backup", base: head?.snapshot, full: full || next >= FULL_EVERY } as const;
  const snapshot = await withNewSnapshot(subject, plan, async (source) => {
    const { label: snapshot, readChanges } = source;
    const head = { cluster, ...place, snapshot, increments: readChanges === null ? 0 : next };
    const id = await backUp(repository, source, head, previous, progressOf(snapshot.size));
    printLine(
      `volume ${volume}: created backup ${id} on ${node}; ${source.summary(repository.sentBytes)}` +
        remark,
    );
  });
  if (await mayExpire(subject)) await expireBackups(repository, settings);
  await record.update({
    ...newestCopy(settings.to, { lineage, snapshot }),
    succeededAt: Date.now(),
    damaged: await repository.damaged(),
  });
}
