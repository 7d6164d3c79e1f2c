/** Finds the owners of the files on a group's mounts. */
import { runCommand } from "../process/child.ts";
import { namesOf } from "./account_names.ts";
import type { Accounts } from "./profile_types.ts";

/**
 * A volume may have millions of files, but its owners appear near the top, as those of home directories
 * and mailboxes do. The search therefore proceeds level by level, and ends after 1 MiB of names. It
 * runs in child processes, because the agent must not wait for a device that it serves itself.
 */
const SEARCH = `for depth in 0 1 2 3 4; do
  find "$@" -xdev -mindepth $depth -maxdepth $depth -print0 || [ $? -lt 128 ] || break
done | head -c 1048576 | xargs -0 stat -c '%u %g' | sort -u`;

/** Rejects if the signal is aborted. */
export async function ownersIn(mounts: readonly string[], signal: AbortSignal): Promise<Accounts> {
  const pairs: number[][] = [];
  await runCommand({
    command: ["sh", "-c", SEARCH, "sh", ...mounts],
    environment: {},
    awaitsOutput: true,
    onLine: (line, from) => void (from === "stdout" && pairs.push(line.split(" ").map(Number))),
  }, signal);
  return {
    users: await namesOf("passwd", pairs.map(([uid]) => uid!)),
    groups: await namesOf("group", pairs.map(([, gid]) => gid!)),
  };
}
