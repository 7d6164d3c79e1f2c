/** Reads the scheduling of another process. */
import { namesIn, readTextOrEmpty } from "../../src/os/best_effort.ts";

/** Returns a field of proc_pid_stat(5) by its number, which must be at least 3. */
export function statField(path: string, field: number): number {
  const stat = readTextOrEmpty(`/proc/${path}/stat`);
  return Number(stat.slice(stat.lastIndexOf(")") + 2).split(" ")[field - 3]);
}

/** The different real-time priorities of a process's threads, such as "0 10". 0 is ordinary. */
export function prioritiesOf(pid: number): string {
  const all = namesIn(`/proc/${pid}/task`).map((thread) => statField(`${pid}/task/${thread}`, 40));
  return [...new Set(all.filter(Number.isFinite))].sort((a, b) => a - b).join(" ");
}
