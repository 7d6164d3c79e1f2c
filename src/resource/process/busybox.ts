/** Recognizes BusyBox's programs, which have fewer options than those of GNU and util-linux. */
import { basename } from "node:path";
import { launcherProgram } from "./launcher.ts";
import { locateProgram } from "./program.ts";

/** The PATH of this process, and the directories that an ordinary user's PATH omits. */
export function systemPath(): string {
  return `${Deno.env.get("PATH") ?? "/usr/bin:/bin"}:/usr/sbin:/sbin`;
}

/**
 * Whether a program is a link to BusyBox, or to Alpine's set-user-ID wrapper for it. The result is
 * not cached, because installing a package replaces the link.
 */
export async function isBusyBox(program: string): Promise<boolean> {
  try {
    const file = await Deno.realPath(await locateProgram(program, systemPath()));
    if (/^(busybox|bbsuid)\b/.test(basename(file))) return true;
    const own = await Deno.stat(file);
    if (own.nlink === 1) return false;
    const busybox = await Deno.stat(await locateProgram("busybox", systemPath()));
    return own.dev === busybox.dev && own.ino === busybox.ino;
  } catch {
    // A stop asks this too. If the file cannot be examined, running it reports the reason.
    return false;
  }
}

/** Returns the launcher if it has to do the work of a program (src/native/fallbacks.h), or null. */
export async function fallbackFor(program: string): Promise<string | null> {
  const launcher = launcherProgram();
  return launcher !== null && await isBusyBox(program) ? launcher : null;
}
