/**
 * Provides dist/bascule for tests of the whole program. The executable is built if it is missing or
 * older than its sources, and is built only once even if several test files request it
 * concurrently.
 *
 * @module
 */
import { compile } from "../tools/compile/compile.ts";

const ROOT = new URL("../", import.meta.url).pathname.replace(/\/$/, "");
const SOURCES = ["src", "config", "main.ts", "deno.json", "deno.lock", "tools/compile"];

/** When `path` or anything in it last changed, in milliseconds since the epoch; 0 if it is missing. */
function lastChange(path: string): number {
  let info: Deno.FileInfo;
  try {
    info = Deno.statSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return 0;
    throw error;
  }
  let newest = info.mtime?.getTime() ?? 0;
  if (info.isDirectory) {
    for (const entry of Deno.readDirSync(path)) {
      newest = Math.max(newest, lastChange(`${path}/${entry.name}`));
    }
  }
  return newest;
}

async function buildIfOld(): Promise<string> {
  const executable = `${ROOT}/dist/bascule`;
  await Deno.mkdir(`${ROOT}/dist`, { recursive: true });
  // The kernel releases the lock when its holder exits, so a killed test run cannot block others.
  const lock = await Deno.open(`${ROOT}/dist/.lock`, { create: true, write: true });
  try {
    await lock.lock(true);
    const changed = Math.max(...SOURCES.map((source) => lastChange(`${ROOT}/${source}`)));
    if (lastChange(executable) >= changed) return executable;
    await compile({ root: ROOT, entry: `${ROOT}/main.ts`, output: executable, say: () => {} });
    // Use the sources' timestamp from before the build, so that an edit during the build causes
    // another one. Add a millisecond, because the conversion to seconds may round down.
    await Deno.utime(executable, (changed + 1) / 1000, (changed + 1) / 1000);
    return executable;
  } finally {
    lock.close();
  }
}

let built: Promise<string> | undefined;

/**
 * Returns the path of an executable that is built from the current sources.
 *
 * @throws with the compiler's message if the build fails
 */
export function basculeExecutable(): Promise<string> {
  built ??= buildIfOld();
  return built;
}
