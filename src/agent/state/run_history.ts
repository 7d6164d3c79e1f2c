/** The file in the runtime directory by which an agent detects that it is in a crash loop. */
import type { RunHistory } from "../../cluster/groups/withdrawal.ts";
import { bootId } from "../../os/clock.ts";

const FILE = "runs";

/** Returns what the previous run of this boot left, or null if it ended in order. */
export function readRunHistory(directory: string): RunHistory | null {
  try {
    const { boot, startedAt, crashes, withdrawnUntil } = JSON.parse(
      Deno.readTextFileSync(`${directory}/${FILE}`),
    );
    const history = { startedAt, crashes, withdrawnUntil };
    return boot === bootId() && Object.values(history).every(Number.isFinite) ? history : null;
  } catch {
    return null;
  }
}

/** Stores the history for the next run. Null removes it. */
export function writeRunHistory(directory: string, history: RunHistory | null): void {
  const path = `${directory}/${FILE}`;
  try {
    if (history === null) Deno.removeSync(path);
    else Deno.writeTextFileSync(path, JSON.stringify({ boot: bootId(), ...history }));
  } catch {
    // A full runtime directory must not stop the agent. Only the count of crashes is lost.
  }
}
