/**
 * Builds the command line with which this program starts a copy of itself as a child process.
 *
 * @module
 */

/** The command line that runs this very program, without arguments. */
export function selfCommand(): string[] {
  const runtime = Deno.execPath();
  // The one-file executable is its own runtime; a Deno from a package is called deno.
  if (!runtime.endsWith("/deno")) return [runtime];
  return [runtime, "run", "-A", "--quiet", Deno.mainModule];
}
