/** Measures how much work processes have done (proc_pid_stat(5) and proc_pid_io(5)). */
import { namesIn } from "../best_effort.ts";
import { readKernelFile } from "./kernel_file.ts";
import { inSlices } from "./turns.ts";

/** The milliseconds of a clock tick, which is the same on both architectures. */
const TICK = 10;

/** The totals of one process, including its threads and the children that it has awaited. */
export interface Effort {
  readonly processorMs: number;
  /** The bytes that were read from storage or written to it. */
  readonly storageBytes: number;
  /** Whether a thread is in the state D. Neither total grows during a long fsync(2). */
  readonly waitsForDisk: boolean;
  readonly parent: number;
}

/** The efforts of some processes at one moment, by their pids. */
export type Efforts = ReadonlyMap<number, Effort>;

/** Omits the processes that have exited. Resolves to null if the kernel withholds a counter. */
export async function effortsOf(pids: Iterable<number>): Promise<Efforts | null> {
  const efforts = new Map<number, Effort>();
  try {
    await inSlices(pids, (pid) => {
      const effort = totalsOf(pid);
      if (effort !== null) efforts.set(pid, effort);
    });
    // The state of a process is only that of its main thread.
    await inSlices(threadsOf([...efforts.keys()]), ({ pid, thread }) => {
      if (efforts.get(pid)!.waitsForDisk || fieldsOf(`${pid}/task/${thread}`)?.[0] !== "D") return;
      efforts.set(pid, { ...efforts.get(pid)!, waitsForDisk: true });
    });
    return efforts;
  } catch {
    return null; // Only root may read the counters of other users.
  }
}

function totalsOf(pid: number): Effort | null {
  const io = readKernelFile(`/proc/${pid}/io`);
  const fields = fieldsOf(`${pid}`);
  if (fields === undefined) return null;
  if (io === undefined) throw new Error("the kernel does not count the I/O of processes");
  const sum = (numbers: readonly string[]) => numbers.reduce((all, one) => all + Number(one), 0);
  return {
    // These are utime, stime, cutime and cstime.
    processorMs: TICK * sum(fields.slice(11, 15)),
    storageBytes: sum(io.match(/(?<=^(?:read|write)_bytes: )\d+/gm) ?? []),
    waitsForDisk: false,
    parent: Number(fields[1]),
  };
}

function* threadsOf(pids: readonly number[]): Generator<{ pid: number; thread: string }> {
  for (const pid of pids) {
    for (const thread of namesIn(`/proc/${pid}/task`)) yield { pid, thread };
  }
}

/** The fields of a task's status after its name, which may contain spaces. */
function fieldsOf(task: string): string[] | undefined {
  const stat = readKernelFile(`/proc/${task}/stat`);
  return stat?.slice(stat.lastIndexOf(")") + 2).split(" ");
}
