/** Runs the external programs that builds and benchmarks need. */

/**
 * Runs a program and returns its standard output.
 *
 * @throws with its output if it fails, or with the Debian package `from` if it is missing
 */
export async function outputOf(
  [program = "", ...args]: readonly string[],
  from: string,
  options: Pick<Deno.CommandOptions, "cwd" | "env"> = {},
): Promise<string> {
  let result: Deno.CommandOutput;
  try {
    result = await new Deno.Command(program, { args, stdin: "null", ...options }).output();
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new Error(`${program} is not installed. On Debian, run "apt install ${from}"`);
  }
  const decoder = new TextDecoder();
  if (result.success) return decoder.decode(result.stdout);
  // Linters report on standard output.
  const output = decoder.decode(result.stdout) + decoder.decode(result.stderr);
  throw new Error(`${program} failed: ${output.trim()}`);
}
