/** The commands `backup expire`, `prune`, `pin` and `unpin`, and the expiry after each backup. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { integer } from "@optique/core/valueparser";
import type { Repository } from "../repository.ts";
import { expiredIds, type Retention, type Verdict } from "../retention.ts";
import { lastOwn } from "../series.ts";
import { judgeWithSets } from "../sets.ts";
import { againstExpiry } from "../../status/expiry.ts";
import type { StatusDocument } from "../../status/types.ts";
import { askAgent } from "../../api/runtime_directory.ts";
import { openConfig } from "../../cli/base/options.ts";
import { groupOption } from "../../api/snapshot_sets.ts";
import { selectBackups } from "./sets.ts";
import { type Command, defineCommand } from "../../cli/base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { formatTable, printError, printLine } from "../../cli/base/output.ts";
import { confirm } from "../../cli/operate/manual_override.ts";
import { timeOf } from "../../api/snapshots.ts";
import { listBackups } from "../../cli/backup/list.ts";
import { NoReplicaError, requireOwn, requireOwnName } from "./ownership.ts";
import { type Knowledge, NoIdentityError } from "./memory.ts";
import {
  backupId,
  informAgent,
  type PlaceOptions,
  placeOptions,
  settingsOf,
  withRepository,
} from "./place.ts";

const COUNT = integer({ metavar: "COUNT", min: 1 });
const keep = option("--keep", COUNT, {
  description: message`The number of backups to keep, not counting damaged ones.`,
});
const approval = {
  dryRun: option("--dry-run", {
    description: message`Show which backups would be kept and why, and delete nothing.`,
  }),
  yes: option("--yes", { description: message`Do not ask for confirmation.` }),
};

/** The commands that delete backups, or protect them from deletion. */
export const expiryCommands: readonly Command[] = [
  defineCommand(
    "expire",
    message`Delete the backups that the configured retention does not keep, as after each backup. The options override single rules.`,
    object({
      ...placeOptions,
      keep: optional(keep),
      keepDaily: optional(option("--keep-daily", COUNT, {
        description: message`Also keep the last backup of this many days.`,
      })),
      keepWeekly: optional(option("--keep-weekly", COUNT, {
        description: message`Also keep the last backup of this many weeks.`,
      })),
      keepMonthly: optional(option("--keep-monthly", COUNT, {
        description: message`Also keep the last backup of this many months.`,
      })),
      ...approval,
    }),
    async (options) => {
      const set = options.from === undefined ? settingsOf(options) : undefined;
      const {
        keep = set?.keep,
        keepDaily = set?.keepDaily,
        keepWeekly = set?.keepWeekly,
        keepMonthly = set?.keepMonthly,
      } = options;
      if (keep === undefined) throw new CommandError("--from requires --keep COUNT", EXIT.usage);
      const retention = { keep, keepDaily, keepWeekly, keepMonthly };
      if (set !== undefined && !options.dryRun) await refuseUntrustedRules(options);
      return await deleteByHand(options, async (repository, known) => {
        const series = known && {
          cluster: known.cluster,
          lineage: lastOwn(await repository.list(), known.history)?.head.lineage,
        };
        return await judgeHistory(repository, retention, false, series);
      });
    },
  ),
  defineCommand(
    "prune",
    message`Make room in the repository: keep only the newest and the pinned backups, regardless of their history and of the configured retention.`,
    object({
      ...placeOptions,
      keep,
      noLock: option("--no-lock", {
        description:
          message`Store no lock in an S3 bucket that is too full for one. No backup may start until the command has finished, so run "bascule backup cancel" first.`,
      }),
      ...approval,
    }),
    (options) =>
      deleteByHand(
        options,
        async (repository) =>
          judgeWithSets(await repository.list(), await repository.damaged(), {
            keep: options.keep,
            keepDaily: 0,
          }, () => true),
      ),
  ),
  defineCommand(
    "pin",
    message`Keep a backup until it is unpinned.`,
    object({ ...placeOptions, id: backupId, group: groupOption }),
    (options) => setPin(options, true),
  ),
  defineCommand(
    "unpin",
    message`Let a pinned backup expire again.`,
    object({ ...placeOptions, id: backupId, group: groupOption }),
    (options) => setPin(options, false),
  ),
];

/** Applies the retention after a new backup. On an append-only server, that is the server's job. */
export async function expireBackups(
  repository: Repository,
  retention: Retention,
  isCompleteSet = false,
  series?: Series,
): Promise<void> {
  if (repository.features?.appendOnly) return;
  await deleteBackups(
    repository,
    expiredIds(await judgeHistory(repository, retention, isCompleteSet, series)),
  );
}

/** Without a local agent, only the administrator's confirmation guards against a mistake. */
async function refuseUntrustedRules(options: PlaceOptions): Promise<void> {
  const { paths, hash } = openConfig(options);
  const status = await askAgent(paths.runtime, "GET", "/v1/status").catch(() => null);
  const why = status && againstExpiry(status as StatusDocument, hash);
  if (why) throw new CommandError(`no backups were deleted, because ${why}`);
}

/** Throws unless the repository is the cluster's. With `--from`, the administrator has chosen it. */
async function ownHistory(
  options: PlaceOptions,
  repository: Repository,
): Promise<Knowledge | undefined> {
  if (options.from !== undefined) return undefined;
  try {
    return await requireOwn(options, repository);
  } catch (error) {
    if (error instanceof NoReplicaError) return void await requireOwnName(options, repository);
    if (!(error instanceof NoIdentityError)) throw error;
    throw new CommandError(
      `nothing was changed, because the owner of the repository cannot be checked: ` +
        `${error.message}\nTo skip this check, specify the repository with --from`,
    );
  }
}

/** A clone of the disks continues the same series, so only the cluster's name tells it apart. */
interface Series {
  readonly cluster: string;
  readonly lineage: string | undefined;
}

/** Only the backups of one series can expire. The default is the series of the newest backup. */
async function judgeHistory(
  repository: Repository,
  retention: Retention,
  isCompleteSet: boolean,
  series?: Series,
): Promise<Verdict[]> {
  const [backups, damaged] = [await repository.list(), await repository.damaged()];
  const own = series ?? backups.findLast(({ head }) => head !== null)?.head;
  return judgeWithSets(
    backups,
    damaged,
    retention,
    ({ cluster, lineage }) => cluster === own?.cluster && lineage === own.lineage,
    isCompleteSet,
  );
}

async function deleteByHand(
  options: PlaceOptions & { readonly dryRun: boolean; readonly yes: boolean },
  judge: (repository: Repository, known?: Knowledge) => Promise<Verdict[]>,
): Promise<number> {
  // Close the repository before asking for confirmation, because the receiver ends an idle session.
  let verdicts: Verdict[] = [];
  await withRepository(options, "list", async (repository) => {
    verdicts = await judge(repository, await ownHistory(options, repository));
  });
  if (options.dryRun) {
    const rows = verdicts.map(({ id, head, reasons }) => [
      String(id),
      head === null ? "-" : timeOf(head.snapshot),
      reasons.length > 0 ? `keep (${reasons.join(", ")})` : "DELETE",
    ]);
    for (const line of formatTable(["ID", "CREATED", "ACTION"], rows)) printLine(line);
    return EXIT.done;
  }
  const approved = expiredIds(verdicts);
  const what = approved.length > 0 ? `backups ${approved.join(", ")}` : "the unused backup data";
  confirm(`DELETE ${what} of volume ${options.volume}${originText(verdicts)}?`, options.yes);
  return await withRepository(options, "repair", async (repository) => {
    const expired = expiredIds(await judge(repository, await ownHistory(options, repository)));
    await deleteBackups(repository, expired.filter((id) => approved.includes(id)));
    await informAgent(options, { damaged: await repository.damaged() });
    await listBackups(repository, options);
  });
}

/** States whose backups have expired. */
function originText(verdicts: readonly Verdict[]): string {
  const newest = verdicts.findLast(({ head }) => head !== null)?.head;
  const expired = verdicts.filter(({ head, reasons }) => head !== null && reasons.length === 0);
  if (expired.length === 0) return "";
  const clusters = [...new Set(expired.map(({ head }) => head!.cluster))].join(" and ");
  const others = expired.filter(({ head }) => head!.lineage !== newest!.lineage).map(({ id }) =>
    id
  );
  return ` of cluster ${clusters}` +
    (others.length > 0 ? `, including ${others.join(", ")} from another history` : "");
}

async function deleteBackups(repository: Repository, ids: readonly number[]): Promise<void> {
  const spared = await repository.delete(ids);
  if (spared.length === 0) return;
  const until = repository.features === null
    ? "until bascule is upgraded on the backup server"
    : "while they are in use";
  printError(`These expired backups are kept ${until}: ${spared.join(", ")}`);
}

async function setPin(
  options: PlaceOptions & { readonly id: number; readonly group: boolean },
  pinned: boolean,
): Promise<number> {
  for (const each of await selectBackups(options)) {
    await withRepository(each, "read", async (repository) => {
      if (!pinned) await ownHistory(each, repository);
      await repository.pin(each.id, pinned);
      printLine(`volume ${each.volume}: ${pinned ? "pinned" : "unpinned"} backup ${each.id}`);
    });
  }
  return EXIT.done;
}
