/**
 * The commands `bascule backup run`, `list`, `verify`, `restore`, `prune` and `receive`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { integer, string } from "@optique/core/valueparser";
import { path } from "@optique/run/valueparser";
import { type BackupRecord, BackupRecordFile } from "../../agent/snapshots/backup_record.ts";
import type { Manifest } from "../../backup/manifest.ts";
import { BackupReceiver } from "../../backup/receiver.ts";
import type { Repository } from "../../backup/repository.ts";
import { restorable } from "../../backup/transfer.ts";
import { count, formatBytes } from "../../status/amounts.ts";
import { type Command, defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { volumeName } from "../base/names.ts";
import { openConfig } from "../base/options.ts";
import { formatTable, printLine } from "../base/output.ts";
import { confirm } from "../operate/by_hand.ts";
import { consistency, subjectOf, timeOf } from "../snapshot/inventory.ts";
import { type PlaceOptions, serve, settingsOf, withRepository } from "./place.ts";
import { approveRestore, restoreToFile, restoreToVolume, salvageToFile } from "./restore.ts";
import { runBackup } from "./run.ts";
import { supervised } from "./scheduled.ts";

const volume = argument(volumeName, { description: message`The name of the volume.` });
const from = optional(option("--from", string({ metavar: "LOCATION" }), {
  description: message`Use this repository instead of the one in the configuration file.`,
}));

/** The members of the command `backup`. */
export const backupCommands: readonly Command[] = [
  defineCommand(
    "run",
    message`Take a snapshot, copy it from this node to the repository, and delete expired backups.`,
    object({
      volume,
      full: option("--full", {
        description: message`Read the whole volume, not only its changes.`,
      }),
      ifDue: option("--if-due", {
        description:
          message`Follow the configured schedule, as the agent does. The exit code is 75 if another command is using the destination.`,
      }),
    }),
    (given) =>
      supervised(given, (options) => {
        const [subject, settings] = [subjectOf(options), settingsOf(options)];
        return withRepository(
          options,
          "write",
          (repository) => runBackup(subject, settings, repository, options),
        );
      }),
  ),
  defineCommand(
    "list",
    message`List the backups of a volume.`,
    object({
      volume,
      from,
      json: option("--json", { description: message`Print the result as JSON.` }),
    }),
    (options) => withRepository(options, "list", (repository) => list(repository, options.json)),
  ),
  defineCommand(
    "verify",
    message`Read all backups of a volume and check their checksums.`,
    object({ volume, from }),
    (options) => withRepository(options, "repair", (repository) => verify(repository, options)),
  ),
  defineCommand(
    "restore",
    message`Write a backup to the volume of a stopped group, or to a file.`,
    object({
      volume,
      id: argument(integer({ metavar: "ID", min: 1 }), {
        description: message`The number of the backup.`,
      }),
      from,
      to: optional(option("--to", path({ metavar: "FILE" }), {
        description: message`Create this image file, and leave the volume unchanged.`,
      })),
      salvage: option("--salvage", {
        description: message`With --to, replace damaged data with zeroes. The exit code is then 1.`,
      }),
      yes: option("--yes", { description: message`Do not ask for confirmation.` }),
    }),
    async (options) => {
      const { volume, id, to, salvage } = options;
      if (to === undefined) {
        if (salvage) throw new CommandError("--salvage requires --to FILE", EXIT.usage);
        // The receiver would not keep a session open while the question is unanswered.
        let manifest!: Manifest;
        await withRepository(options, "list", async (repository) => {
          manifest = await repository.manifest(id);
        });
        await approveRestore(manifest, subjectOf(options), options);
      }
      return await withRepository(options, "read", async (repository) => {
        const manifest = await (salvage ? repository.manifest(id) : restorable(repository, id));
        if (to !== undefined) {
          await (salvage ? salvageToFile : restoreToFile)(repository, manifest, to);
        } else await restoreToVolume(repository, manifest, subjectOf(options), id);
        printLine(`volume ${volume}: restored backup ${id}${to === undefined ? "" : ` to ${to}`}`);
      });
    },
  ),
  defineCommand(
    "prune",
    message`Delete older backups and the data of interrupted ones, to make room in the repository.`,
    object({
      volume,
      keep: option("--keep", integer({ metavar: "COUNT", min: 1 }), {
        description: message`The number of backups to keep, not counting damaged ones.`,
      }),
      from,
      yes: option("--yes", { description: message`Do not ask for confirmation.` }),
    }),
    (options) => {
      const { volume, keep, yes } = options;
      confirm(`DELETE all backups of volume ${volume} except the newest ${keep}?`, yes);
      return withRepository(options, "repair", async (repository) => {
        await repository.prune(keep);
        await informAgent(options, { damaged: await repository.damaged() });
        await list(repository, false);
      });
    },
  ),
  defineCommand(
    "receive",
    message`Serve a repository on standard input and output. The other backup commands run this through ssh.`,
    object({
      directory: argument(path({ metavar: "DIR" }), {
        description: message`The directory of the repository.`,
      }),
    }),
    ({ directory }) => serve(new BackupReceiver(directory)),
  ),
];

async function list(repository: Repository, json: boolean): Promise<void> {
  const [backups, damaged] = [await repository.list(), await repository.damaged()];
  if (json) {
    const entries = backups.map(({ id, head }) => ({ id, ...head, damaged: damaged.includes(id) }));
    return printLine(JSON.stringify(entries, null, 2));
  }
  const rows = backups.map(({ id, head }) =>
    head === null ? [String(id), "-", "-", "DAMAGED"] : [
      String(id),
      timeOf(head.snapshot),
      formatBytes(head.snapshot.size),
      damaged.includes(id) ? "DAMAGED" : consistency(head.snapshot),
    ]
  );
  for (const line of formatTable(["ID", "CREATED", "SIZE", "CONSISTENCY"], rows)) printLine(line);
  const lineage = backups.findLast(({ head }) => head !== null)?.head?.lineage;
  const earlier = backups.filter(({ head }) => head !== null && head.lineage !== lineage);
  if (earlier.length === 0) return;
  printLine(
    "These backups do not expire, because the volume was later created again or promoted by " +
      `force: ${earlier.map(({ id }) => id).join(", ")}`,
  );
}

async function informAgent(options: PlaceOptions, change: BackupRecord): Promise<void> {
  if (options.from !== undefined) return;
  // A machine that has only the configuration file has no agent to inform.
  await new BackupRecordFile(openConfig(options).paths.state, "backup", options.volume)
    .update(change).catch(() => {});
}

async function verify(repository: Repository, options: PlaceOptions): Promise<void> {
  const { volume } = options;
  const { backups, objects, damaged } = await repository.verify();
  await informAgent(options, { verifiedAt: Date.now(), damaged });
  printLine(
    `volume ${volume}: checked ${count(backups, "backup")} with ${count(objects, "object")}`,
  );
  if (damaged.length === 0) return printLine("All backups are intact.");
  throw new CommandError(
    `these backups are damaged: ${damaged.join(", ")}. To make an intact one, run ` +
      `"bascule backup run ${volume}"`,
  );
}
