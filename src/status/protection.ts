/** Summarizes a replica's snapshots, backups and off-site copy for the status and the dashboard. */
import { count as number, flag, object, optional, orNull } from "../wire/shape.ts";
import { count, formatBytes, formatDuration } from "../base/format.ts";
import type { BackupStatus } from "./backup_status.ts";
import type { VolumeStatus } from "./types.ts";

const copy = object({ newestAt: orNull(number), running: flag, failed: flag }, "drop");

/** Validates a summary. It has no error messages, because those name the configured locations. */
export const protectionShape = object({
  snapshots: number,
  usedBytes: number,
  sizeBytes: number,
  backup: optional(copy),
  offsite: optional(copy),
  restoreTest: optional(copy),
}, "drop");

/** The summary of one replica. */
export type Protection = ReturnType<typeof protectionShape>;

/** Returns undefined for a replica without a store. */
export function protectionOf(
  { store, backup, offsite, restoreTest }: VolumeStatus,
): Protection | undefined {
  const summary = ({ newestAt, running, failure }: Omit<BackupStatus, "damaged">) => ({
    newestAt,
    running,
    failed: failure !== undefined,
  });
  return store && {
    snapshots: store.snapshots.length,
    usedBytes: store.usedBytes,
    sizeBytes: store.sizeBytes,
    ...(backup && { backup: summary(backup) }),
    ...(offsite && { offsite: summary(offsite) }),
    ...(restoreTest &&
      { restoreTest: summary({ ...restoreTest, newestAt: restoreTest.passedAt }) }),
  };
}

/** One phrase for the store and one for each scheduled copy. `now` is milliseconds since 1970. */
export function protectionLines(protection: Protection | undefined, now: number): string[] {
  if (protection === undefined) return [];
  const { snapshots, usedBytes, sizeBytes, backup, offsite, restoreTest } = protection;
  const age = (what: string, { newestAt, running, failed }: ReturnType<typeof copy>) =>
    [
      newestAt === null
        ? `no ${what} yet`
        : `${what} is ${formatDuration(Math.max(0, now - newestAt))} old`,
      ...(failed ? ["last attempt failed"] : []),
      ...(running ? ["transfer in progress"] : []),
    ].join(", ");
  return [
    sizeBytes === 0
      ? "snapshot store not available"
      : `${count(snapshots, "snapshot")}, ${formatBytes(usedBytes)} of ${
        formatBytes(sizeBytes)
      } used`,
    ...(backup ? [age("backup", backup)] : []),
    ...(offsite ? [age("off-site copy", offsite)] : []),
    ...(restoreTest ? [restoreLine(restoreTest, now)] : []),
  ];
}

function restoreLine({ newestAt, running, failed }: ReturnType<typeof copy>, now: number): string {
  return [
    newestAt === null
      ? "no restore test has passed yet"
      : `restore test passed ${formatDuration(Math.max(0, now - newestAt))} ago`,
    ...(failed ? ["last test failed"] : []),
    ...(running ? ["test in progress"] : []),
  ].join(", ");
}
