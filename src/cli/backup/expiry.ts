/** The commands `backup expire`, `prune`, `pin` and `unpin`. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { integer } from "@optique/core/valueparser";
import { timeOf } from "../../api/snapshots.ts";
import {
  byCount,
  byRetention,
  deleteApproved,
  type Judge,
  previewDeletion,
  refuseUntrustedRules,
  setPin,
} from "../../backup/jobs/expiry.ts";
import { chosenId } from "../../backup/jobs/latest.ts";
import { type PlaceOptions, settingsOf, withRepository } from "../../backup/jobs/place.ts";
import { expiredIds, type JudgedBackup } from "../../backup/retention.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { type Command, defineCommand } from "../base/command.ts";
import { groupOption } from "../base/options.ts";
import { formatTable, printLine } from "../base/output.ts";
import { confirm } from "../base/terminal.ts";
import { listBackups } from "./list.ts";
import { backupId, placeOptions } from "./options.ts";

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
      return await deleteByHand(options, byRetention(retention));
    },
  ),
  defineCommand(
    "prune",
    message`Make room in the repository: keep only the newest and the pinned backups, regardless of their history and of the configured retention. Unlike "restic prune", it deletes backups. To apply the retention, use "bascule backup expire".`,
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
        byCount(options.keep),
      ),
  ),
  defineCommand(
    "pin",
    message`Keep a backup until it is unpinned.`,
    object({ ...placeOptions, id: backupId, group: groupOption }),
    async (options) => setPin({ ...options, id: await chosenId(options) }, true),
  ),
  defineCommand(
    "unpin",
    message`Let a pinned backup expire again.`,
    object({ ...placeOptions, id: backupId, group: groupOption }),
    async (options) => setPin({ ...options, id: await chosenId(options) }, false),
  ),
];

async function deleteByHand(
  options: PlaceOptions & { readonly dryRun: boolean; readonly yes: boolean },
  judge: Judge,
): Promise<number> {
  // Close the repository before asking for confirmation, because the receiver ends an idle session.
  const judged = await previewDeletion(options, judge);
  if (options.dryRun) {
    const rows = judged.map(({ id, head, reasons }) => [
      String(id),
      head === null ? "-" : timeOf(head.snapshot),
      reasons.length > 0 ? `keep (${reasons.join(", ")})` : "DELETE",
    ]);
    for (const line of formatTable(["ID", "CREATED", "ACTION"], rows)) printLine(line);
    return EXIT.done;
  }
  const approved = expiredIds(judged);
  const what = approved.length > 0 ? `backups ${approved.join(", ")}` : "the unused backup data";
  confirm(`DELETE ${what} of volume ${options.volume}${originText(judged)}?`, options.yes);
  return await withRepository(options, "repair", async (repository) => {
    await deleteApproved(repository, options, judge, approved);
    await listBackups(repository, options);
  });
}

/** States whose backups have expired. */
function originText(judged: readonly JudgedBackup[]): string {
  const newest = judged.findLast(({ head }) => head !== null)?.head;
  const expired = judged.filter(({ head, reasons }) => head !== null && reasons.length === 0);
  if (expired.length === 0) return "";
  const clusters = [...new Set(expired.map(({ head }) => head!.cluster))].join(" and ");
  const others = expired.filter(({ head }) => head!.lineage !== newest!.lineage).map(({ id }) =>
    id
  );
  return ` of cluster ${clusters}` +
    (others.length > 0 ? `, including ${others.join(", ")} from another history` : "");
}
