/**
 * Builds the command line with which this program starts a copy of itself as a child process.
 *
 * @module
 */

/**
 * The command line that runs this program, without arguments.
 *
 * @param entry the module to run if the program runs from its sources. Deno resolves all imports
 * of that module at startup, including the dynamic ones.
 */
export function selfCommand(entry = Deno.mainModule): string[] {
  const runtime = Deno.execPath();
  // The compiled executable contains its runtime. A separately installed runtime is named deno.
  if (!runtime.endsWith("/deno")) return [runtime];
  return [runtime, "run", "-A", "--quiet", entry];
}
