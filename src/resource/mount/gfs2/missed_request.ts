/**
 * Answers a mount or an unmount that the kernel may have announced while no agent was listening. The
 * kernel neither repeats a uevent nor shows that it is waiting. It keeps an answer that comes too early,
 * and uses it for the unmount. Either way, it releases a lockspace that the agent has not stopped.
 */
import { readKernelFile } from "../../../os/process/kernel_file.ts";
import {
  allPids,
  identityOf,
  isRunning,
  type ProcessIdentity,
  statOf,
} from "../../../os/process/process.ts";
import { pause } from "../../../os/process/timers.ts";
import { acknowledge } from "./dlm.ts";

/** The wait for a release that the kernel has been allowed to begin. */
const WAIT = { attempts: 30, pauseMs: 100 } as const;

/** The answer for one lockspace. The end of the thread `dlm_recoverd` shows that its release has begun. */
export class MissedRequest {
  /** Set to have the answer given by the next `isReleased`. */
  isDue = false;
  #threads: readonly ProcessIdentity[] = [];

  /**
   * Whether the kernel is releasing the lockspace because of the answer. A stop or a start of the
   * lockspace would then wait for a thread that has exited.
   *
   * @param isLeaving whether this agent process has received the uevent of the unmount
   */
  async isReleased(isLeaving: boolean): Promise<boolean> {
    const answers = this.isDue && !isLeaving;
    this.isDue = false;
    if (answers) this.#threads = recoveryThreads();
    if (this.#threads.length === 0) return false;
    if (answers) await acknowledge(true);
    const attempts = answers || isLeaving ? WAIT.attempts : 0;
    for (let left = attempts; left > 0 && this.#threads.some(isRunning); left--) {
      await pause(WAIT.pauseMs);
    }
    return !this.#threads.some(isRunning);
  }
}

function recoveryThreads(): ProcessIdentity[] {
  return allPids()
    .filter((pid) => readKernelFile(`/proc/${pid}/comm`) === "dlm_recoverd\n")
    .flatMap((pid) => statOf(pid)?.isKernelThread && identityOf(pid) || []);
}
