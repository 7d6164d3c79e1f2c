/**
 * The command `bascule snapshot revert`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { argument, option } from "@optique/core/primitives";
import { DiskError } from "../../disk/disk.ts";
import { revertReplica } from "../../disk/revert.ts";
import { statusIfRunning } from "../../api/client.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { volumeName } from "../base/names.ts";
import { printError, printLine } from "../base/output.ts";
import { type Subject, subjectOf, timeOf } from "../../api/snapshots.ts";
import { confirm } from "../base/terminal.ts";

export const revertCommand = defineCommand(
  "revert",
  message`Undo an unfinished resync on this node after the other replica was permanently lost. The agent must be stopped.`,
  object({
    volume: argument(volumeName, {
      description: message`The name of the volume.`,
    }),
    yes: option("--yes", { description: message`Do not ask for confirmation.` }),
  }),
  (options) => revert(subjectOf(options), options.yes),
);

async function revert({ config, node, volume }: Subject, yes: boolean): Promise<number> {
  const { name } = volume;
  if (await statusIfRunning(config.paths.runtime) !== null) {
    throw new CommandError(`the agent on ${node} is running. Run "systemctl stop bascule" first`);
  }
  try {
    revertReplica(config, volume, node, (label) => {
      printLine(
        `volume ${name}: the newest snapshot on ${node} is ${label.name} (${timeOf(label)})`,
      );
      if (label.rollback !== undefined) {
        printError(
          "warning: a rollback or restore was unfinished at that time. The group cannot be " +
            "started until you have repeated it",
        );
      }
      if (label.suspect) {
        printError("warning: that snapshot is listed as damaged, so some blocks may be wrong");
      }
      confirm(`DISCARD all data that ${node} has received since that snapshot?`, yes);
    });
  } catch (error) {
    if (!(error instanceof DiskError || error instanceof Deno.errors.NotFound)) throw error;
    throw new CommandError(`volume ${name}: ${error.message}`);
  }
  printLine(
    `volume ${name}: the replica on ${node} is consistent again, but out of date. To serve it, ` +
      `start the agent and run "bascule volume promote ${name} --force"`,
  );
  return EXIT.done;
}
