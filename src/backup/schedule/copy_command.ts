/** Runs one scheduled backup, off-site update, restore test or check, and ends it if it hangs. */
import { formatDuration } from "../../base/format.ts";
import type { Config } from "../../config/types.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import { runJob } from "../../resource/process/job.ts";
import type { CopyKind } from "../../snapshot/names.ts";

/** A verification shows no progress, and may take this many milliseconds. */
const VERIFY_TIMEOUT_MS = 86_400_000;
/** Milliseconds for a cancelled attempt to exit, which releases the destination's lock. */
const EXIT_TIMEOUT_MS = 5000;

/** One attempt. `src/backup/jobs/agent_job.ts` carries it out. */
export interface CopyOrder {
  /** The agent's configuration, which may differ from the file. */
  readonly config: Config;
  readonly node: string;
  readonly volume: string;
  readonly task: CopyKind | "test" | "check";
  /** The attempt counts as hung after this many milliseconds without progress. */
  readonly patience: number;
}

/** What an attempt reports while it runs. */
export type CopyProgress = "working" | "verifying";

/** How an attempt has ended. It is `busy` if it could not begin yet, which is not a failure. */
export interface CopyResult {
  readonly outcome: "done" | "busy" | "wrong-key" | "failed" | "hung";
  /** The result or the error, for people. */
  readonly text: string;
}

/** Never rejects, and does not wait for a hung process that the kernel cannot kill yet. */
export async function runCopy(order: CopyOrder, signal: AbortSignal): Promise<CopyResult> {
  const { patience } = order;
  let limit = patience;
  const end = await runJob<CopyResult, CopyProgress>("copy", order, {
    timeout: limit,
    signal,
    onProgress: (progress) => limit = patience + (progress === "verifying" ? VERIFY_TIMEOUT_MS : 0),
  });
  switch (end.how) {
    case "finished":
      return end.result;
    case "late":
      return { outcome: "hung", text: `there was no progress for ${formatDuration(limit)}` };
    case "aborted":
      await waitAtMost(EXIT_TIMEOUT_MS, end.gone);
      return { outcome: "failed", text: String(signal.reason) };
    default:
      return { outcome: "failed", text: `its process ${end.reason}` };
  }
}
