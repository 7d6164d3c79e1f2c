/**
 * The commands `bascule offsite run`, `status`, `accept`, `finish`, `reset` and `receive`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { path } from "@optique/run/valueparser";
import { BackupRecordFile, newestCopy } from "../schedule/backup_record.ts";
import { claimCopy } from "../offsite/claim.ts";
import { OffsiteCopy } from "../offsite/copy.ts";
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
import { formatDuration } from "../../base/format.ts";
import type { SnapshotLabel } from "../../wire/snapshot_frames.ts";
import { type Command, defineCommand } from "../../cli/base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { volumeName } from "../../cli/base/names.ts";
import { openConfig } from "../../cli/base/options.ts";
import { printError, printLine } from "../../cli/base/output.ts";
import { confirm } from "../../cli/operate/manual_override.ts";
import { consistency, subjectOf, timeOf } from "../../api/snapshots.ts";
import { findVolume } from "../../cli/volume/volume.ts";
import { historyOf } from "./history.ts";
import { acceptLoss, rememberCopy, requirePresent } from "./offsite_memory.ts";
import { exitCodeOf, type PlaceOptions, progressOf, serve, transportTo } from "./place.ts";
import { isRecent, supervised } from "./scheduled.ts";
import { withNewSnapshots } from "./source.ts";

const LOCK_WAIT_SECONDS = 3600;

const volume = argument(volumeName, { description: message`The name of the volume.` });
const directory = argument(path({ metavar: "DIR" }), {
  description: message`The directory of the copy on this machine.`,
});
const yes = option("--yes", { description: message`Do not ask for confirmation.` });

export const offsiteCommands: readonly Command[] = [
  defineCommand(
    "run",
    message`Take a snapshot, and update the off-site copy to it from this node. The copies of a group are updated together.`,
    object({
      volume,
      full: option("--full", { description: message`Compare the whole volume with the copy.` }),
      ifDue: option("--if-due", {
        description:
          message`Follow the configured schedule, as the agent does. The exit code is 75 if another command is using the destination.`,
      }),
    }),
    (given) =>
      supervised(given, (options) => explained(options.volume, () => run(options), options.ifDue)),
  ),
  defineCommand(
    "status",
    message`Show the age of the off-site copy. The exit code is 1 if there is no complete copy.`,
    object({
      volume,
      from: optional(option("--from", string({ metavar: "LOCATION" }), {
        description: message`Use this location instead of the one in the configuration file.`,
      })),
      json: option("--json", { description: message`Print the result as JSON.` }),
    }),
    (options) => explained(options.volume, () => status(options)),
  ),
  defineCommand(
    "accept",
    message`On a data node, allow the next update to start a new copy in place of one that has vanished.`,
    object({ volume, yes }),
    (options) =>
      explained(options.volume, async () => {
        const [subject, { to }, { volume, yes }] = [
          subjectOf(options),
          settingsOf(options),
          options,
        ];
        {
          await using sender = connect(settingsOf(options));
          if (await sender.state(volume) !== null) {
            await requirePresent(subject, sender);
            return printLine(`volume ${volume}: the off-site copy at ${to} is not missing`);
          }
        }
        confirm(`Start a new off-site copy of volume ${volume} at ${to}?`, yes);
        await acceptLoss(subject);
        printLine(`volume ${volume}: the next update starts a new off-site copy`);
      }),
  ),
  defineCommand(
    "finish",
    message`At the remote site, make the copy's image ready for use and refuse further updates.`,
    object({ volume, directory, yes }),
    ({ volume, directory, yes }) =>
      explained(volume, () => {
        confirm(`Stop all updates of the off-site copy of volume ${volume}?`, yes);
        using copy = new OffsiteCopy(directory, volume, false);
        printLine(
          `volume ${volume}: ${copy.path} is ready for use. It holds ${described(copy.finish())}`,
        );
        if (copy.isModified) {
          printError(`warning: ${copy.path} has been modified since its last update`);
        }
        reportPartners(copy, directory);
      }),
  ),
  defineCommand(
    "reset",
    message`At the remote site, allow the next update to overwrite the image, whatever it holds.`,
    object({ volume, directory, yes }),
    ({ volume, directory, yes }) =>
      explained(volume, () => {
        using copy = new OffsiteCopy(directory, volume, false);
        confirm(`Allow the next update to OVERWRITE ${copy.path}?`, yes);
        copy.reset();
        printLine(`volume ${volume}: the next update overwrites ${copy.path}`);
      }),
  ),
  defineCommand(
    "receive",
    message`Receive updates on standard input and output. The data nodes run this through ssh.`,
    object({ directory }),
    ({ directory }) => serve(new OffsiteReceiver(directory)),
  ),
];

type RunOptions = PlaceOptions & { readonly ifDue: boolean; readonly full: boolean };

/**
 * Updates the off-site copies of the volume and of those that are scheduled with it. Updating only
 * one would leave the group's copies inconsistent with each other.
 */
async function run(options: RunOptions): Promise<void> {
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
    return printLine(`volume ${options.volume}: the off-site copy of ${time} is recent enough`);
  }
  await withNewSnapshots("offsite", jobs, async (sources) => {
    const updates: [OffsiteSender, SentUpdate][] = [];
    for (const [index, source] of sources.entries()) {
      const { sender } = jobs[index]!;
      await explained(group[index]!, async () => {
        const sent = await sender.send(source, source.label, progressOf(source.label.size));
        updates.push([sender, { ...sent, group }]);
      });
    }
    if (!await commitTogether(updates)) {
      printLine(
        "warning: an interrupted update can leave copies of different moments until bascule is " +
          "upgraded on the remote machine",
      );
    }
    for (const [index, job] of jobs.entries()) {
      job.base = sources[index]!.label;
      const amounts = sources[index]!.summary(job.sender.sentBytes);
      printLine(`volume ${group[index]}: updated the off-site copy from ${node}; ${amounts}`);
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
        printError(`volume ${options.volume}: waiting for another update to finish`);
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
      await rememberCopy(subject);
    },
  };
}

function reportPartners({ partners }: OffsiteCopy, directory: string): void {
  for (const { volume, matches, finished } of partners) {
    if (!matches) {
      printError(
        `warning: the copy of volume ${volume} is NOT of the same moment, so data that spans ` +
          "the volumes may be unusable",
      );
    } else if (!finished) {
      printLine(
        `The copy of volume ${volume} is of the same moment. Before you use it, run ` +
          `"bascule offsite finish ${volume} ${directory}"`,
      );
    }
  }
}

async function status(options: PlaceOptions & { readonly json: boolean }): Promise<void> {
  const { volume, from, json } = options;
  await using sender = connect(from === undefined ? settingsOf(options) : { to: from });
  const state = await sender.state(volume);
  const { snapshot = null, finished = false, origin } = state ?? {};
  if (json) {
    printLine(JSON.stringify({ cluster: origin?.cluster ?? null, snapshot, finished }, null, 2));
  }
  if (snapshot === null) {
    throw new Error(state === null ? "there is no copy" : "the first copy has not finished");
  }
  if (json) return;
  printLine(`volume ${volume}: the off-site copy holds ${described(snapshot)}`);
  if (finished) printLine("The copy has been finished for use, and is no longer updated.");
}

function described(snapshot: SnapshotLabel): string {
  const age = formatDuration(Math.max(0, Date.now() - snapshot.at));
  return `the data of ${timeOf(snapshot)} (${age} old, ${
    consistency(snapshot)
  }, ${snapshot.size} bytes)`;
}

function settingsOf(options: PlaceOptions): OffsiteSettings {
  const { name, offsite } = findVolume(openConfig(options), options.volume);
  if (offsite !== undefined) return offsite;
  throw new CommandError(`${options.config} has no table [volumes.${name}.offsite]`, EXIT.usage);
}

function connect(destination: Destination): OffsiteSender {
  return new OffsiteSender(
    transportTo(destination, "offsite", (root) => new OffsiteReceiver(root)),
  );
}

async function explained(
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
