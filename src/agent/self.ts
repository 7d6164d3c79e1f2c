/**
 * Builds the command line with which this program starts a copy of itself as a child process.
 *
 * @module
 */

/** The command line that runs this program, without arguments. */
export function selfCommand(): string[] {
  const runtime = Deno.execPath();
  // The compiled executable contains its runtime. A separately installed runtime is named deno.
  if (!runtime.endsWith("/deno")) return [runtime];
  return [runtime, "run", "-A", "--quiet", Deno.mainModule];
}
