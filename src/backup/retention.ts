/**
 * Decides which backups are kept. The rules count backups, and periods that have a backup, in the order
 * in which the backups were made. They never compare a time with the present, so neither a wrong clock
 * nor a long pause in the backups makes any backup expire.
 *
 * An intruder can add any number of backups with any date to an append-only receiver. Their time of
 * arrival counts instead, and some days are kept by default, so that they displace one day at a time.
 */
import type { Listed } from "./folder.ts";
import type { BackupHead } from "./manifest.ts";

const DAY = 86_400_000;
/** The default of `keepDaily` in a repository with an append-only receiver. */
const GUARDED_DAYS = 7;

/** How many backups, days, weeks and months are kept. */
export interface Retention {
  readonly keep: number;
  readonly keepDaily?: number | undefined;
  readonly keepWeekly?: number | undefined;
  readonly keepMonthly?: number | undefined;
}

/** A backup with the reasons to keep it. It expires if there are none. */
export interface JudgedBackup extends Listed {
  readonly reasons: string[];
}

/** Periods are in UTC, so that both nodes agree. Weeks begin on Monday. */
const RULES: readonly [keyof Retention, string, (at: number, id: number) => number][] = [
  ["keep", "recent", (_, id) => id],
  ["keepDaily", "daily", (at) => Math.floor(at / DAY)],
  ["keepWeekly", "weekly", (at) => Math.floor((at / DAY + 3) / 7)],
  [
    "keepMonthly",
    "monthly",
    (at) => 12 * new Date(at).getUTCFullYear() + new Date(at).getUTCMonth(),
  ],
];

/** Judges the backups, the oldest first. Those for which `isOwn` is false never expire. */
export function judgeBackups(
  backups: readonly Listed[],
  damaged: readonly number[],
  retention: Retention,
  isOwn: (head: BackupHead) => boolean,
): JudgedBackup[] {
  const judged = backups.map((backup) => ({
    ...backup,
    reasons: backup.pinned ? ["pinned"] : [],
  }));
  const isOther = ({ head }: Listed) => head !== null && !isOwn(head);
  for (const { reasons } of judged.filter(isOther)) reasons.push("other history");
  const newestFirst = judged.filter((each) => !isOther(each)).reverse();
  const isGuarded = backups.some(({ receivedAt }) => receivedAt !== undefined);
  const counts = { ...retention, keepDaily: retention.keepDaily ?? (isGuarded ? GUARDED_DAYS : 0) };
  for (const [setting, reason, periodOf] of RULES) {
    const [covered, attempted] = [new Set<number>(), new Set<number>()];
    for (const { id, head, receivedAt, reasons } of newestFirst) {
      if (covered.size >= (counts[setting] ?? 0)) break;
      if (head === null && setting !== "keep") continue;
      const period = periodOf(receivedAt ?? head?.snapshot.at ?? 0, id);
      // A damaged backup may be salvaged, but it does not take the place of an intact one.
      const periods = head === null || damaged.includes(id) ? attempted : covered;
      if (!covered.has(period) && !periods.has(period)) reasons.push(reason);
      periods.add(period);
    }
  }
  return judged;
}

/** The ids of the backups that no rule keeps. */
export function expiredIds(judged: readonly JudgedBackup[]): number[] {
  return judged.filter(({ reasons }) => reasons.length === 0).map(({ id }) => id);
}
