/**
 * Confirms that the processes which a search has found really use a file system. A search reads the
 * path and the device of a link at different times, and its pids may have been reused since.
 */
import { descriptorInfo, type HeldFile, holdFile } from "../../os/process/held_file.ts";
import { isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { pause, waitAtMost } from "../../os/process/timers.ts";

/** How long a process that keeps opening and closing its files is observed, in milliseconds. */
const OBSERVATION = { total: 200, interval: 10 } as const;
/** A link that gives no answer for this many milliseconds belongs to a blocked process. */
const BLOCKED_MS = 1_000;

/** Whether a link in /proc leads to the file system now. It rejects if the link is gone. */
export type LinkTest = (link: string) => Promise<boolean>;

/** Tests whether a file was opened through one of these mounts, without accessing the file. */
export function isThrough(mountIds: ReadonlySet<string>): LinkTest {
  return async (link) => {
    if (link.includes("/fd/")) return mountIds.has((await descriptorInfo(link)).mountId);
    return await leadsTo(link, ({ mountId }) => mountIds.has(mountId));
  };
}

/** Tests whether a file reports one of these device numbers. */
export function isOnDevice(devices: readonly (number | null | undefined)[]): LinkTest {
  return (link) => leadsTo(link, async (file) => devices.includes((await file.stat()).dev));
}

async function leadsTo(
  link: string,
  test: (file: HeldFile) => boolean | Promise<boolean>,
): Promise<boolean> {
  await using file = await holdFile(link);
  return file !== null && await test(file);
}

/** Returns the suspects that have a link among `links` that passes the test. */
export async function confirmedUsers<T extends ProcessIdentity>(
  suspects: readonly T[],
  links: Iterable<string>,
  test: LinkTest,
): Promise<T[]> {
  const linksOf = Map.groupBy(links, pidOfLink);
  const results = new Map<T, boolean>();
  const users = () => suspects.filter((each) => results.get(each) !== false && isRunning(each));
  const end = runningMs() + OBSERVATION.total;
  for (let left = suspects;; await pause(OBSERVATION.interval)) {
    for (const suspect of left) {
      const isUser = await anyPasses(linksOf.get(suspect.pid) ?? [], test);
      // Each further test could block another thread, so the search must suffice for the rest.
      if (isUser === undefined) return users();
      results.set(suspect, isUser);
    }
    left = left.filter((each) => !results.get(each) && isRunning(each));
    if (left.length === 0 || runningMs() >= end) return users();
  }
}

/** Returns undefined if a test is blocked. */
async function anyPasses(links: readonly string[], test: LinkTest): Promise<boolean | undefined> {
  for (const link of links) {
    const result = await waitAtMost(BLOCKED_MS, test(link).catch(() => false));
    if (result !== false) return result;
  }
  return false;
}

/** The process to which a link in /proc belongs. */
export function pidOfLink(link: string): number {
  return Number(link.split("/")[2]);
}
