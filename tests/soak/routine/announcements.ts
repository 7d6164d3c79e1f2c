/** Decides whether an announcement of the administrator excuses an incident. Times are in milliseconds. */

/** The services that clients use. */
export const SERVICES = ["database", "web", "dns"] as const;

/**
 * What an announcement can cover, besides the services:
 *
 * - `mount`: programs that use the mounted files may be ended, because the file system is unmounted.
 * - `replication`: the replicas may reconnect, but both must stay in the in-sync set.
 * - `redundancy`: a replica may leave the in-sync set.
 * - `adoption`: the agent of the active node restarts in place, so I/O pauses until it has its group.
 */
export type Subject = typeof SERVICES[number] | "mount" | "replication" | "redundancy" | "adoption";

/** Something that went wrong between two times. */
export interface Incident {
  readonly text: string;
  /** An announcement of any of these subjects excuses the incident. */
  readonly excuses: readonly Subject[];
  readonly from: number;
  readonly until: number;
}

/** One announced interruption. While it lasts, `until` is infinite and `from` may still increase. */
export interface Announcement {
  readonly subjects: readonly Subject[];
  from: number;
  until: number;
}

/** Returns "pending" if the only announcements that could excuse the incident have not ended yet. */
export function judge(
  { excuses, from, until }: Incident,
  announcements: readonly Announcement[],
): "excused" | "pending" | "unannounced" {
  const covering = announcements.filter((each) =>
    each.from <= until && from <= each.until && each.subjects.some((it) => excuses.includes(it))
  );
  if (covering.length === 0) return "unannounced";
  return covering.some((each) => each.until < Infinity) ? "excused" : "pending";
}
