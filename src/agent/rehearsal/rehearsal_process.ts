/** Runs the process that performs a rehearsal, and removes whatever that process leaves. */
import { errorMessage } from "../../base/errors.ts";
import { formatDuration } from "../../base/format.ts";
import type { RehearsalPlan, RehearsalSource } from "../../config/constraints/rehearsal_plan.ts";
import type { Config } from "../../config/types.ts";
import { destroyCgroup, makeCgroup } from "../../os/process/cgroup.ts";
import { runJob } from "../../resource/process/job.ts";
import type { RehearsalResult } from "../../status/rehearsal_status.ts";

/** The order of the job, which `src/admin/rehearsal/job.ts` carries out. */
export interface RehearsalOrder {
  readonly config: Config;
  readonly node: string;
  readonly group: string;
  readonly source: RehearsalSource;
  readonly plan: RehearsalPlan;
  /** The name of the snapshot to take. The agent deletes it. */
  readonly snapshot: string;
  /** The directory of the sandbox's cgroup. */
  readonly cgroup: string;
}

interface Supervision {
  readonly cgroupName: string;
  readonly timeout: number;
  readonly signal: AbortSignal;
  readonly onStep: (text: string) => void;
}

/** Resolves when the rehearsed services have exited. Never rejects. */
export async function superviseRehearsal(
  order: Omit<RehearsalOrder, "cgroup">,
  { cgroupName, timeout, signal, onStep }: Supervision,
): Promise<RehearsalResult> {
  try {
    signal.throwIfAborted();
    if (Deno.uid() !== 0) throw new Error("the agent does not run as root");
    await using cleanup = new AsyncDisposableStack();
    const cgroup = makeCgroup(cgroupName).directory;
    cleanup.defer(() => destroyCgroup(cgroup));
    const supervision = { timeout, signal, onProgress: (step: string) => void onStep(step) };
    const end = await runJob<RehearsalResult, string>(
      "rehearsal",
      { ...order, cgroup },
      supervision,
    );
    if (end.how === "finished") return end.result;
    if (end.how === "killed") {
      return { outcome: "interrupted", reason: `its process ${end.reason}` };
    }
    if (end.how === "failed") throw new Error(`its process ${end.reason}`);
    throw new Error(`it did not finish within ${formatDuration(timeout)} (timeout)`);
  } catch (error) {
    if (signal.aborted) return { outcome: "interrupted", reason: String(signal.reason) };
    return { outcome: "impossible", reason: errorMessage(error) };
  }
}
