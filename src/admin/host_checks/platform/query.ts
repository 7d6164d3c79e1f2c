/** Asks programs that only some distributions have. */
import { runToEnd } from "../../../os/process/run_program.ts";

const TIMEOUT_MS = 20_000;

/** The output of a program, or "" if it is missing, fails or hangs. */
export type Query = (program: string, ...args: string[]) => Promise<string>;

/** Runs a program on this machine. */
export const query: Query = async (...command) => {
  const result = await runToEnd(command, TIMEOUT_MS, { LC_ALL: "C" }).catch(() => null);
  return result?.outcome === "succeeded" ? result.stdout : "";
};
