/** Runs the system's programs for a step. */
import { selfCommand } from "../../../os/process/self.ts";
import { shellLine } from "../../../base/quote.ts";
import { CommandError } from "../../../base/exit.ts";
import { formatDuration } from "../../../base/format.ts";
import { runToEnd } from "../../../os/process/run_program.ts";

/** This exceeds the sender's wait, so that a slow mkfs can finish before `apply` is run again. */
const TIMEOUT_MS = 3_600_000;

/** Runs a program without input. Throws a {@link CommandError} with its messages if it fails. */
export async function runProgram(...command: string[]): Promise<void> {
  const { outcome, stderr } = await runToEnd(["env", ...command], TIMEOUT_MS);
  if (outcome === "succeeded") return;
  const text = outcome === "timed-out"
    ? `it did not finish within ${formatDuration(TIMEOUT_MS)}`
    : stderr.trim();
  throw new CommandError(`"${shellLine(...command)}" failed: ${text}`);
}

/** Whether this program is one executable file, and not a script that Deno runs. */
export function isStandalone(): boolean {
  return selfCommand().length === 1;
}

/** Makes the changes on the file system of a path durable. BusyBox has only the short option. */
export function syncFileSystem(path: string): Promise<void> {
  return runProgram("sync", "-f", path);
}
