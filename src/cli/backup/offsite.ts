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
import { consistency, timeOf } from "../../api/snapshots.ts";
import {
  acceptMissingCopy,
  connect,
  explained,
  settingsOf,
  updateOffsite,
} from "../../backup/jobs/offsite.ts";
import { type PlaceOptions, serve } from "../../backup/jobs/place.ts";
import { supervised } from "../../backup/jobs/scheduled.ts";
import { OffsiteCopy } from "../../backup/offsite/copy.ts";
import { OffsiteReceiver } from "../../backup/offsite/update.ts";
import { formatDuration } from "../../base/format.ts";
import type { SnapshotLabel } from "../../wire/snapshot_frames.ts";
import { type Command, defineCommand } from "../base/command.ts";
import { volumeName } from "../base/names.ts";
import { printError, printLine } from "../base/output.ts";
import { confirm } from "../base/terminal.ts";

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
      supervised(
        given,
        (options) => explained(options.volume, () => updateOffsite(options), options.ifDue),
      ),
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
    (options) => explained(options.volume, () => acceptMissingCopy(options)),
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
