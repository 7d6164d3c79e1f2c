/**
 * Measures the processor time of a test process with a cgroup of its own. The kernel's figure for the
 * children of the runner includes only processes that their parents have waited for, which omits
 * daemons and everything below a killed process.
 *
 * @module
 */
import { readTextOrEmpty } from "../../src/os/best_effort.ts";
import {
  destroyCgroup,
  isPopulated,
  makeCgroup,
  removeCgroup,
} from "../../src/os/process/cgroup.ts";
import { pause } from "../../src/os/process/timers.ts";

/** How long interrupted tests may take to clean up, in milliseconds. */
const GRACE = 15_000;

/** A measured time. It is partial if it omits daemons and killed processes. */
export interface ProcessorTime {
  readonly seconds: number;
  readonly isPartial: boolean;
}

/** The wording in logs and summaries, which `compare_times.ts` reads. */
export function timeText({ seconds, isPartial }: ProcessorTime): string {
  const omission = isPartial ? ", without daemons and killed processes" : "";
  return `${seconds.toFixed(1)} s of processor time${omission}`;
}

/** The sum of several times. */
export function totalOf(times: readonly ProcessorTime[]): ProcessorTime {
  const seconds = times.reduce((sum, { seconds }) => sum + seconds, 0);
  return { seconds, isPartial: times.some(({ isPartial }) => isPartial) };
}

let accounted = 0;

/** The processor time of the children that have ended since the last call (proc_pid_stat(5)). */
function secondsOfChildren(): number {
  const fields = Deno.readTextFileSync("/proc/self/stat").split(") ").at(-1)!.split(" ");
  const before = accounted;
  accounted = (Number(fields[13]) + Number(fields[14])) / 100;
  return accounted - before;
}

/** The directory of a new cgroup, or null if there can be none that leaves the tests unaffected. */
function newCgroup(): string | null {
  try {
    // The agent would take a name that begins with "bascule-" for the cgroup of a resource group.
    const { directory } = makeCgroup(`test-job-${crypto.randomUUID().slice(0, 8)}`);
    // The controller would give every job the same share, and could deny it real-time priority.
    if (!/\bcpu\b/.test(readTextOrEmpty(`${directory}/cgroup.controllers`))) return directory;
    removeCgroup(directory);
  } catch {
    // The runner lacks the privilege, or the machine lacks cgroup v2.
  }
  return null;
}

/** Measures one command with all its descendants. */
export class ProcessorMeter implements AsyncDisposable {
  readonly #cgroup: string | null;

  constructor(cgroup = newCgroup()) {
    this.#cgroup = cgroup;
  }

  /** The prefix for the command. It keeps the process id. */
  get wrapper(): string[] {
    if (this.#cgroup === null) return [];
    return ["sh", "-c", '{ echo $$ >"$0/cgroup.procs"; } 2>/dev/null; exec "$@"', this.#cgroup];
  }

  /** Must be called as soon as the command has ended, or a partial time goes to the next command. */
  read(): ProcessorTime {
    const partial = { seconds: secondsOfChildren(), isPartial: true };
    const statistics = this.#cgroup === null ? "" : readTextOrEmpty(`${this.#cgroup}/cpu.stat`);
    // The usage is 0 if the command was not allowed to enter the cgroup.
    const microseconds = Number(/^usage_usec (\d+)/m.exec(statistics)?.[1] ?? 0);
    return microseconds > 0 ? { seconds: microseconds / 1e6, isPartial: false } : partial;
  }

  /** Kills what remains of an interrupted command, including its daemons, and removes the cgroup. */
  async killRemains(grace = GRACE): Promise<void> {
    if (this.#cgroup === null) return;
    const deadline = performance.now() + grace;
    while (isPopulated(this.#cgroup) && performance.now() < deadline) await pause(50);
    await destroyCgroup(this.#cgroup);
  }

  /** Removes the cgroup. A process that is still cleaning up continues in the runner's cgroup. */
  async [Symbol.asyncDispose](): Promise<void> {
    // A process that is exiting cannot be moved, and keeps the cgroup in use for a moment.
    for (let left = 100; left > 0 && this.#cgroup !== null && !removeCgroup(this.#cgroup); left--) {
      await pause(50);
    }
  }
}
