/** The programs that create the namespaces of a restore test. */
import { isBusyBox, systemPath } from "../../resource/process/busybox.ts";
import { locateProgram } from "../../resource/process/program.ts";

/**
 * Returns why the namespaces cannot be created, with the fix, or null. BusyBox's setpriv and
 * unshare cannot kill their children when the test is killed.
 */
export async function whyNoEnclosure(): Promise<string | null> {
  const missing = [];
  for (const program of ["setpriv", "unshare", "nsenter", "mount"]) {
    const path = await locateProgram(program, systemPath()).catch(() => null);
    if (path === null || await isBusyBox(path)) missing.push(program);
  }
  if (missing.length === 0) return null;
  return `the test requires ${missing.join(", ")} from util-linux. Install util-linux`;
}
