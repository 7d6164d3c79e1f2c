/**
 * Keeps the agent responsive when memory is low. The kernel then evicts the pages of executables
 * and reads them again on demand. An agent that provides the disk for the processes that hold the
 * memory could stall for minutes.
 *
 * @module
 */
import { errnoName } from "../errno.ts";
import { IS_X86_64, lastErrno, libc } from "../libc.ts";

const SYS_MLOCK2 = IS_X86_64 ? 325 : 284;
const MLOCK_ONFAULT = 1;
/**
 * The agent's protection from the OOM killer, as in config/bascule.service. Only essential system
 * processes are protected more.
 */
const OOM_SCORE_ADJUST = -900;

/**
 * Locks the pages of the executable and its libraries in memory as they are used. The heap is
 * excluded, because V8 frees pages with madvise(2), which fails for locked pages. Returns null, or
 * the name of the errno.
 */
export function lockProgramText(): string | null {
  const maps = Deno.readTextFileSync("/proc/self/maps");
  for (const [, from = "", to = ""] of maps.matchAll(/^(\w+)-(\w+) r-.p \S+ \S+ \d+ +\//gm)) {
    const [start, end] = [parseInt(from, 16), parseInt(to, 16)];
    if (libc.syscall(SYS_MLOCK2, start, end - start, MLOCK_ONFAULT, 0, 0, 0) < 0) {
      return errnoName(lastErrno());
    }
  }
  return null;
}

/**
 * Makes the OOM killer prefer other processes, unless an adjustment is already set. Returns false
 * if that is not permitted.
 */
export function protectFromOomKiller(): boolean {
  const file = "/proc/self/oom_score_adj";
  try {
    if (Number(Deno.readTextFileSync(file)) === 0) {
      Deno.writeTextFileSync(file, String(OOM_SCORE_ADJUST));
    }
    return true;
  } catch {
    return false;
  }
}
