/** Updates the off-site copies of volumes from new snapshots on this node. */
import { BackupRecordFile, newestCopy } from "../schedule/backup_record.ts";
import { claimCopy } from "../offsite/claim.ts";
import {
  commitTogether,
  OffsiteReceiver,
  OffsiteSender,
  type SentUpdate,
} from "../offsite/update.ts";
import { BusyError } from "../patch.ts";
import { errorMessage } from "../../base/errors.ts";
import { sleep } from "../../os/process/timers.ts";
import { standsIn } from "../../wire/copy_origin.ts";
import type { Destination, OffsiteSettings } from "../../config/backup_types.ts";
import { scheduledSet } from "../../config/constraints/volume_sets.ts";
import type { SnapshotLabel } from "../../wire/snapshot_frames.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { subjectOf, timeOf } from "../../api/snapshots.ts";
import { findVolume, openConfig } from "../../config/selection.ts";
import { historyOf } from "./history.ts";
import { acceptLoss, rememberCopy, requirePresent } from "./offsite_memory.ts";
import { exitCodeOf, type PlaceOptions, progressOf, transportTo } from "./place.ts";
import { isRecent } from "./scheduled.ts";
import { withNewSnapshots } from "./source.ts";

const LOCK_WAIT_SECONDS = 3600;

type RunOptions = PlaceOptions & { readonly ifDue: boolean; readonly full: boolean };

/**
 * Updates the off-site copies of the volume and of those that are scheduled with it. Updating only
 * one would leave the group's copies inconsistent with each other.
 */
export async function updateOffsite(options: RunOptions): Promise<void> {
  const { config, node } = subjectOf(options);
  const group = scheduledSet(config, options.volume, "offsite");
  await using sessions = new AsyncDisposableStack();
  const jobs: Awaited<ReturnType<typeof claim>>[] = [];
  for (const volume of group) {
    const own = { ...options, volume, full: options.full && volume === options.volume };
    const sender = sessions.use(connect(settingsOf(own)));
    // Wait for the locks, because a script may start this command for all volumes of a group at
    // once.
    const claiming = group.length > 1 && !options.ifDue ? claimInTurn : claim;
    await explained(volume, async () => void jobs.push(await claiming(own, sender)), options.ifDue);
  }
  if (options.ifDue && jobs.every(({ isCurrent }) => isCurrent)) {
    const time = timeOf(jobs[group.indexOf(options.volume)]!.base!);
    return options.terminal.printLine(
      `volume ${options.volume}: the off-site copy of ${time} is recent enough`,
    );
  }
  await withNewSnapshots("offsite", jobs, options.terminal, async (sources) => {
    const updates: [OffsiteSender, SentUpdate][] = [];
    for (const [index, source] of sources.entries()) {
      const { sender } = jobs[index]!;
      await explained(group[index]!, async () => {
        const progress = progressOf(source.label.size, options.terminal);
        const sent = await sender.send(source, source.label, progress);
        updates.push([sender, { ...sent, group }]);
      });
    }
    await explained(options.volume, () => commitTogether(updates));
    for (const [index, job] of jobs.entries()) {
      job.base = sources[index]!.label;
      const amounts = sources[index]!.summary(job.sender.sentBytes);
      options.terminal.printLine(
        `volume ${group[index]}: updated the off-site copy from ${node}; ${amounts}`,
      );
    }
  });
  for (const job of jobs) await job.recordSuccess(job.base!);
}

async function claimInTurn(options: RunOptions, sender: OffsiteSender): ReturnType<typeof claim> {
  for (let attempt = 0;; attempt++) {
    try {
      return await claim(options, sender);
    } catch (error) {
      if (!(error instanceof BusyError) || attempt === LOCK_WAIT_SECONDS) throw error;
      // After `offsite finish`, an agent holds the lock for as long as it uses the copy, so do not
      // wait.
      if ((await sender.state(options.volume))?.finished) throw error;
      if (attempt === 0) {
        options.terminal.printError(
          `volume ${options.volume}: waiting for another update to finish`,
        );
      }
      await sleep(1000);
    }
  }
}

/** Locks the copy of one volume, and plans its update. */
async function claim(options: RunOptions, sender: OffsiteSender) {
  const [subject, settings] = [subjectOf(options), settingsOf(options)];
  const [{ config }, { volume, ifDue }] = [subject, options];
  const { lineage } = await historyOf(subject);
  const record = new BackupRecordFile(config.paths.state, "offsite", volume);
  const { accepted } = (await requirePresent(subject, sender)).memory ?? {};
  const newest = (snapshot: SnapshotLabel) =>
    newestCopy(settings.to, { lineage, snapshot }, accepted);
  const { snapshot, comparedAt, own, history } = await claimCopy(sender, volume, {
    cluster: config.cluster.name,
    lineage,
  }, (copy) => historyOf(subject, copy));
  if (own && snapshot) await record.update(newest(snapshot));
  return {
    subject,
    sender,
    base: snapshot ?? undefined,
    full: options.full ||
      ifDue && Math.abs(Date.now() - comparedAt) >= (settings.verify ?? Infinity),
    isCurrent: own && snapshot && standsIn(own, history) && isRecent(subject, snapshot, settings),
    async recordSuccess(snapshot: SnapshotLabel) {
      await record.update({ ...newest(snapshot), succeededAt: Date.now() });
      await rememberCopy(subject, options.terminal);
    },
  };
}

/** The volume's `offsite` table. */
export function settingsOf(options: PlaceOptions): OffsiteSettings {
  const { name, offsite } = findVolume(openConfig(options), options.volume);
  if (offsite !== undefined) return offsite;
  throw new CommandError(`${options.config} has no table [volumes.${name}.offsite]`, EXIT.usage);
}

/** Opens a session with the receiver at a destination. */
export function connect(destination: Destination): OffsiteSender {
  return new OffsiteSender(
    transportTo(destination, "offsite", (root) => new OffsiteReceiver(root)),
  );
}

/** Runs `work`, and turns any failure into a {@linkcode CommandError} that names the volume. */
export async function explained(
  volume: string,
  work: () => void | Promise<void>,
  ifDue = false,
): Promise<number> {
  try {
    await work();
    return EXIT.done;
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(
      `volume ${volume}: off-site copy: ${errorMessage(error)}`,
      exitCodeOf(error, ifDue),
    );
  }
}

/** Lets the next update replace a copy that has vanished, after confirmation. */
export async function acceptMissingCopy(
  options: PlaceOptions & { readonly yes: boolean },
): Promise<void> {
  const [subject, { to }, { volume, yes }] = [
    subjectOf(options),
    settingsOf(options),
    options,
  ];
  {
    await using sender = connect(settingsOf(options));
    if (await sender.state(volume) !== null) {
      await requirePresent(subject, sender);
      return options.terminal.printLine(
        `volume ${volume}: the off-site copy at ${to} is not missing`,
      );
    }
  }
  options.terminal.confirm(`Start a new off-site copy of volume ${volume} at ${to}?`, yes);
  await acceptLoss(subject);
  options.terminal.printLine(`volume ${volume}: the next update starts a new off-site copy`);
}
