/** Carries out `bascule backup cancel` on both data nodes. */
import { errorMessage } from "../../base/errors.ts";
import { withoutVolume } from "../../base/phrases.ts";
import { scheduledSet } from "../../config/constraints/volume_sets.ts";
import { boottimeMs } from "../../os/clock.ts";
import type { LayerCommand } from "../../volume/layer_types.ts";
import type { VolumeReport } from "../../volume/types.ts";
import { BackupRecordFile } from "./backup_record.ts";
import { endRun, runsIn } from "./backup_runs.ts";
import type { BackupSchedule } from "./backup_schedule.ts";
import type { ScheduleContext } from "./schedule_context.ts";

/** Forwarded in place of a snapshot's name. No snapshot can have it. */
export const CANCEL_NAME = ":cancel";

/** What a cancellation needs from the agent. */
export interface CancelParts {
  readonly node: string;
  readonly context: ScheduleContext;
  readonly schedules: readonly BackupSchedule[];
  readonly volumes: {
    report(volume: string): VolumeReport | null;
    operate(volume: string, order: LayerCommand): Promise<string | null>;
  };
}

/** Cancels on both nodes at once, so that neither takes over. Resolves to an error or null. */
export async function cancelBackups(parts: CancelParts, volume: string): Promise<string | null> {
  const { node, context: { config }, volumes } = parts;
  const other = config.volumes.find(({ name }) => name === volume)?.replicas.find((each) =>
    each.node !== node
  )?.node;
  const [local, remote] = await Promise.all([
    cancelLocally(parts, volume),
    other && volumes.operate(volume, { what: "forward", action: "backup", name: CANCEL_NAME }),
  ]);
  if (local !== null || !remote) return local;
  const why = withoutVolume(volume, remote);
  return `volume ${volume}: backups were cancelled on ${node}, but not on ${other}: ${why}`;
}

/** Pauses this node's schedule, ends its runs, and deletes their snapshots. */
export async function cancelLocally(parts: CancelParts, volume: string): Promise<string | null> {
  const { node, context: { config: { paths } }, schedules } = parts;
  const names = scheduledSet(parts.context.config, volume, "backup");
  try {
    const runs = runsIn(paths.runtime).filter((run) =>
      run.volumes.some((name) => names.includes(name))
    );
    const paused = schedules.filter(({ parts }) =>
      parts.kind === "backup" && names.includes(parts.volume)
    );
    const cancelledAt = Date.now();
    for (const schedule of paused) schedule.cancel(cancelledAt);
    const remaining = runs[(await Promise.all(runs.map(endRun))).indexOf(false)];
    for (const name of names) {
      await new BackupRecordFile(paths.state, "backup", name).update({ cancelledAt });
    }
    // A manual run can include volumes that the schedule does not.
    for (const name of new Set(runs.flatMap(({ volumes }) => volumes))) {
      await deleteUnfinished(parts, name, Math.min(...runs.map(({ since }) => since)));
    }
    return remaining
      ? `process ${remaining.pid} on ${node} cannot end until its disk responds`
      : null;
  } catch (error) {
    return `the cancellation on ${node} is incomplete: ${errorMessage(error)}`;
  }
}

async function deleteUnfinished(
  { context, volumes }: CancelParts,
  volume: string,
  since: number,
): Promise<void> {
  const { newestAt } = await new BackupRecordFile(context.config.paths.state, "backup", volume)
    .read();
  const store = volumes.report(volume)?.store;
  for (const { kind, name, at } of store?.snapshots ?? []) {
    const isNew = at !== newestAt && context.agesOf(volume, store)(at) <= boottimeMs() - since;
    if (kind === "backup" && isNew) await volumes.operate(volume, { what: "delete", name });
  }
}
