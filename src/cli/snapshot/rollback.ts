/**
 * The command `bascule snapshot rollback`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { pause } from "../../resource/process/process_group.ts";
import { formatBytes } from "../../status/amounts.ts";
import type { StatusDocument } from "../../status/types.ts";
import { askAgent } from "../base/ask_agent.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { volumeName } from "../base/names.ts";
import { printError, printLine } from "../base/output.ts";
import { confirm } from "../operate/by_hand.ts";
import { localSnapshot, servedHere, type Subject, subjectOf, timeOf } from "./inventory.ts";

/** Milliseconds between two requests for the status, and between two lines of progress. */
const POLL = 200;
const PROGRESS = 5000;

/** The command `snapshot rollback`. */
export const rollbackCommand = defineCommand(
  "rollback",
  message`Return the volume of a stopped group to a snapshot, on all replicas.`,
  object({
    volume: argument(volumeName, {
      description: message`The name of a volume in the configuration file.`,
    }),
    name: argument(string({ metavar: "NAME" }), {
      description: message`The name of the snapshot.`,
    }),
    noUndo: option("--no-undo", {
      description: message`Do not keep the present state as a snapshot. This needs less space.`,
    }),
    abandon: option("--abandon", {
      description: message`Accept the volume as an unfinished rollback has left it.`,
    }),
    yes: option("--yes", { description: message`Do not ask for confirmation.` }),
  }),
  async (options) => {
    const subject = subjectOf(options);
    const { config } = subject;
    const { volume, name, noUndo, abandon, yes } = options;
    const { group } = await servedHere(subject);
    const question = abandon
      ? `Volume ${volume} may be a mixture of two states. Allow ${group.name} to start on it?`
      : `OVERWRITE volume ${volume} with its state of ${
        timeOf(await localSnapshot(subject, name))
      }?`;
    confirm(question, yes);
    const what = abandon ? "abandon" : "rollback";
    const command = { type: "snapshot", volume, what, name, undo: !noUndo };
    await askAgent(config.paths.runtime, "POST", "/v1/command", command);
    if (!abandon) await follow(subject);
    const result = abandon ? "abandoned the rollback" : `rolled back to snapshot ${name}`;
    printLine(
      `volume ${volume}: ${result}. To resume the service, run "bascule start ${group.name}"`,
    );
    return EXIT.done;
  },
);

async function follow({ config, volume: { name } }: Subject): Promise<void> {
  for (let waited = POLL;; waited += POLL) {
    const status = await askAgent(config.paths.runtime, "GET", "/v1/status") as StatusDocument;
    const { store } = status.volumes.find((each) => each.name === name) ?? {};
    if (store?.rollingBack === undefined) {
      if (store && store.rollback === undefined && store.rollbackFailure === undefined) return;
      const why = store?.rollbackFailure ?? "it was interrupted";
      throw new CommandError(`the rollback of volume ${name} is unfinished: ${why}. Run it again`);
    }
    const { doneBytes, totalBytes } = store.rollingBack;
    if (waited % PROGRESS === 0) {
      printError(`${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}`);
    }
    await pause(POLL);
  }
}
