/** Measures how much work processes have done (proc_pid_stat(5) and proc_pid_io(5)). */
import { readKernelFile } from "./kernel_file.ts";
import { inSlices } from "./turns.ts";

/** The milliseconds of a clock tick, which is the same on both architectures. */
const TICK = 10;

/** The totals of some processes, including their threads and the children that they have awaited. */
export interface Effort {
  readonly processorMs: number;
  /** The bytes that were read from storage or written to it. */
  readonly storageBytes: number;
}

/** A process that has exited adds nothing. */
export async function effortOf(pids: Iterable<number>): Promise<Effort> {
  let [processorMs, storageBytes] = [0, 0];
  await inSlices(pids, (pid) => {
    const stat = readKernelFile(`/proc/${pid}/stat`) ?? "";
    // These are utime, stime, cutime and cstime. The name before them may contain spaces.
    for (const ticks of stat.slice(stat.lastIndexOf(")") + 2).split(" ").slice(11, 15)) {
      processorMs += TICK * Number(ticks);
    }
    const io = readKernelFile(`/proc/${pid}/io`) ?? "";
    for (const [, bytes] of io.matchAll(/^(?:read|write)_bytes: (\d+)/gm)) {
      storageBytes += Number(bytes);
    }
  });
  return { processorMs, storageBytes };
}
