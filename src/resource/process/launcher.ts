/** Finds the launcher (src/native/launcher.c), which starts programs and guards for the agent. */

/** The last bytes of an executable that begins with the launcher. */
const MAGIC = "bascule-file-01\0";
/**
 * Even in a forked child, this path refers to the agent's running executable, regardless of any
 * upgrade since.
 */
const SELF = "/proc/self/exe";

let found: string | null | undefined;

/** The path of the launcher, or null if this program runs without it. */
export function launcherProgram(): string | null {
  if (found !== undefined) return found;
  try {
    using file = Deno.openSync(SELF);
    const last = new Uint8Array(MAGIC.length);
    file.seekSync(-last.length, Deno.SeekMode.End);
    file.readSync(last);
    return found = new TextDecoder().decode(last) === MAGIC ? SELF : null;
  } catch {
    // Every caller can work without the launcher, and the next call tries again.
    return null;
  }
}
