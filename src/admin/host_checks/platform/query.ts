/** Asks programs that only some distributions have. */

const TIMEOUT_MS = 20_000;

/** The output of a program, or "" if it is missing, fails or hangs. */
export type Query = (program: string, ...args: string[]) => Promise<string>;

/** Runs a program on this machine. */
export const query: Query = async (program, ...args) => {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  try {
    const options = { args, env: { LC_ALL: "C" }, stdin: "null", signal } as const;
    const { success, stdout } = await new Deno.Command(program, options).output();
    return success ? new TextDecoder().decode(stdout) : "";
  } catch {
    return "";
  }
};
