/**
 * The commands `bascule offsite run`, `status`, `finish`, `reset` and `receive`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { path } from "@optique/run/valueparser";
import { BackupRecordFile, newestCopy } from "../../agent/snapshots/backup_record.ts";
import { claimCopy } from "../../backup/offsite/claim.ts";
import { OffsiteCopy } from "../../backup/offsite/copy.ts";
import { OffsiteReceiver, OffsiteSender } from "../../backup/offsite/update.ts";
import { standsIn } from "../../wire/copy_origin.ts";
import type { Destination, OffsiteSettings } from "../../config/backup_types.ts";
import { formatDuration } from "../../status/amounts.ts";
import type { SnapshotLabel } from "../../wire/snapshot_frames.ts";
import { type Command, defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { volumeName } from "../base/names.ts";
import { openConfig } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { confirm } from "../operate/by_hand.ts";
import { consistency, subjectOf, timeOf } from "../snapshot/inventory.ts";
import { findVolume } from "../volume/volume.ts";
import { historyOf } from "./history.ts";
import { exitCodeOf, type PlaceOptions, progressOf, serve, transportTo } from "./place.ts";
import { isRecent, supervised } from "./scheduled.ts";
import { withNewSnapshot } from "./source.ts";

const volume = argument(volumeName, { description: message`The name of the volume.` });
const directory = argument(path({ metavar: "DIR" }), {
  description: message`The directory of the copy on this machine.`,
});
const yes = option("--yes", { description: message`Do not ask for confirmation.` });

/** The members of the command `offsite`. */
export const offsiteCommands: readonly Command[] = [
  defineCommand(
    "run",
    message`Take a snapshot, and update the off-site copy to it from this node.`,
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

async function run(
  options: PlaceOptions & { readonly ifDue: boolean; readonly full: boolean },
): Promise<void> {
  const [subject, settings] = [subjectOf(options), settingsOf(options)];
  const [{ config, node }, { volume, ifDue }] = [subject, options];
  const { lineage } = await historyOf(subject);
  const record = new BackupRecordFile(config.paths.state, "offsite", volume);
  await using sender = connect(settings);
  const { snapshot, comparedAt, own, history } = await claimCopy(sender, volume, {
    cluster: config.cluster.name,
    lineage,
  }, (copy) => historyOf(subject, copy));
  if (own && snapshot) await record.update(newestCopy(settings.to, { lineage, snapshot }));
  if (ifDue && own && snapshot && standsIn(own, history) && isRecent(subject, snapshot, settings)) {
    return printLine(`volume ${volume}: the off-site copy of ${timeOf(snapshot)} is recent enough`);
  }
  const full = options.full ||
    ifDue && Math.abs(Date.now() - comparedAt) >= (settings.verify ?? Infinity);
  const plan = { kind: "offsite", base: snapshot ?? undefined, full } as const;
  const label = await withNewSnapshot(subject, plan, async (source) => {
    await sender.update(source, source.label, progressOf(source.label.size));
    printLine(
      `volume ${volume}: updated the off-site copy from ${node}; ${
        source.summary(sender.sentBytes)
      }`,
    );
  });
  await record.update({
    ...newestCopy(settings.to, { lineage, snapshot: label }),
    succeededAt: Date.now(),
  });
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
      `volume ${volume}: off-site copy: ${(error as Error).message}`,
      exitCodeOf(error, ifDue),
    );
  }
}
