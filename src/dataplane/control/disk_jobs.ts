/**
 * Opens and closes disks for the threads that volumes share. One Worker normally does all of these jobs
 * in turn. If a disk hangs or is locked, another Worker is started for the remaining jobs.
 */
import type { DiskJob, DiskResult } from "./messages.ts";
import { Thread } from "./thread.ts";

/** Another Worker starts if jobs are waiting and none has begun for this many milliseconds. */
const STALL_TIMEOUT_MS = 1000;
/** Additional Workers end if no job has begun for this many milliseconds. */
const SURPLUS = 30_000;

type DiskThread = Thread<DiskJob, DiskResult>;

/** The queue of jobs and its Workers. */
export class DiskJobs {
  readonly #moduleUrl: string | undefined;
  readonly #waiting: { job: DiskJob; resolve(result: DiskResult): void }[] = [];
  readonly #idle: DiskThread[] = [];
  readonly #busy = new Set<DiskThread>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isClosed = false;

  constructor(moduleUrl?: string) {
    this.#moduleUrl = moduleUrl;
    this.#idle.push(new Thread("disks", moduleUrl));
  }

  /** Queues a job. The promise stays pending for as long as the job's own disk hangs. */
  run(job: DiskJob): Promise<DiskResult> {
    return new Promise((resolve) => {
      if (this.#waiting.push({ job, resolve }) === 1) this.#next();
    });
  }

  /** Ends all Workers. */
  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    for (const thread of [...this.#idle, ...this.#busy]) thread.end();
  }

  #next(): void {
    if (this.#isClosed) return;
    while (this.#waiting.length > 0 && this.#idle.length > 0) {
      const [{ job, resolve }, thread] = [this.#waiting.shift()!, this.#idle.pop()!];
      this.#busy.add(thread);
      thread.onMessage = (result) => {
        this.#busy.delete(thread);
        // A Worker catches the errors of its jobs, so it can only crash while it loads.
        if (thread.isLoaded) this.#idle.push(thread);
        resolve(result);
        this.#next();
      };
      thread.post(job);
    }
    clearTimeout(this.#timer);
    this.#timer = this.#waiting.length > 0
      ? setTimeout(() => this.#reinforce(), STALL_TIMEOUT_MS)
      : setTimeout(() => this.#idle.splice(1).forEach((thread) => thread.end()), SURPLUS);
  }

  #reinforce(): void {
    // If a Worker is still loading, the machine is busy, and another one would only add to that.
    if (this.#busy.values().every(({ isLoaded }) => isLoaded)) {
      this.#idle.push(new Thread("disks", this.#moduleUrl));
    }
    this.#next();
  }
}
