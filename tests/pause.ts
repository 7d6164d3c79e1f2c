/** Pauses a process at a known moment. */

const PATIENCE_MS = 60_000;

/**
 * Sends SIGSTOP, and returns when all threads have stopped. The kernel delivers the signal to one
 * thread, and the others can still answer requests until that thread is scheduled.
 */
export function pauseProcess(pid: number): void {
  Deno.kill(pid, "SIGSTOP");
  for (const deadline = Date.now() + PATIENCE_MS; !allStopped(pid);) {
    if (Date.now() > deadline) throw new Error(`process ${pid} does not stop`);
  }
}

/** See proc_pid_stat(5). */
function allStopped(pid: number): boolean {
  return [...Deno.readDirSync(`/proc/${pid}/task`)].every(({ name }) => {
    try {
      const stat = Deno.readTextFileSync(`/proc/${pid}/task/${name}/stat`);
      return stat.slice(stat.lastIndexOf(")") + 2).startsWith("T");
    } catch {
      // The thread has just exited, so the next attempt does not list it.
      return false;
    }
  });
}
