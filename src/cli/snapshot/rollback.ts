/**
 * The command `bascule snapshot rollback`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { askStatus } from "../../api/client.ts";
import { formatBytes } from "../../base/format.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { volumeName } from "../base/names.ts";
import { printError, printLine } from "../base/output.ts";
import { namesOf, selectMembers, serviceName, volumesText } from "../../api/snapshot_sets.ts";
import {
  localSnapshot,
  servedHere,
  storeOf,
  type Subject,
  subjectOf,
  tell,
  timeOf,
} from "../../api/snapshots.ts";
import { waitFor } from "../../api/wait.ts";
import { groupOption } from "../base/options.ts";
import { confirm } from "../base/terminal.ts";

/** Milliseconds between two requests for the status, and between two lines of progress. */
const POLL = 200;
const PROGRESS = 5000;

export const rollbackCommand = defineCommand(
  "rollback",
  message`Return the volume of a stopped group to a snapshot, on all replicas.`,
  object({
    volume: argument(volumeName, {
      description: message`The name of the volume.`,
    }),
    name: argument(string({ metavar: "NAME" }), {
      description: message`The name of the snapshot.`,
    }),
    group: groupOption,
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
    await servedHere(subject);
    const members = selectMembers(subject, "snapshots", options);
    await (options.abandon ? abandon : rollBack)(members, options);
    const result = options.abandon
      ? "abandoned the rollback"
      : `rolled back to snapshot ${options.name}`;
    printLine(
      `${volumesText(namesOf(members))}: ${result}. To resume the service, run ` +
        `"bascule start ${serviceName(subject)}"`,
    );
    return EXIT.done;
  },
);

interface Choice {
  readonly name: string;
  readonly noUndo: boolean;
  readonly yes: boolean;
}

async function rollBack(members: readonly Subject[], { name, noUndo, yes }: Choice): Promise<void> {
  const labels = await Promise.all(members.map((member) => localSnapshot(member, name)));
  const [together, isGroup] = [namesOf(members), members.length > 1];
  const state = `${isGroup ? "their" : "its"} state of ${timeOf(labels[0]!)}`;
  confirm(`OVERWRITE ${volumesText(together)} with ${state}?`, yes);
  await tell(members[0]!, "rollback", name, { undo: !noUndo, ...(isGroup && { together }) });
  for (const member of members) await follow(member);
}

async function abandon(members: readonly Subject[], { name, yes }: Choice): Promise<void> {
  const first = members[0]!;
  const what = volumesText(namesOf(members));
  confirm(
    `The data of ${what} may be a mixture of two states. Allow ${
      serviceName(first)
    } to start on it?`,
    yes,
  );
  const stores = await Promise.all(members.map(storeOf));
  const marked = members.filter((_, index) => stores[index]!.rollback !== undefined);
  for (const member of marked.length > 0 ? marked : [first]) await tell(member, "abandon", name);
}

async function follow({ config, volume: { name } }: Subject): Promise<void> {
  let shownAt = 0;
  await waitFor(POLL, async (waited) => {
    const status = await askStatus(config.paths.runtime);
    const { store } = status.volumes.find((each) => each.name === name) ?? {};
    if (store?.rollingBack === undefined) {
      if (store && store.rollback === undefined && store.rollbackFailure === undefined) return true;
      const why = store?.rollbackFailure ?? "it was interrupted";
      throw new CommandError(`the rollback of volume ${name} is unfinished: ${why}. Run it again`);
    }
    const { doneBytes, totalBytes } = store.rollingBack;
    if (waited - shownAt >= PROGRESS) {
      shownAt = waited;
      printError(`${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}`);
    }
    return undefined;
  });
}
