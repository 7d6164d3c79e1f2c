/** Asks programs that only some distributions have. */
import { hasErrorCode } from "../../../base/errors.ts";
import { ignoreMissing } from "../../../os/best_effort.ts";
import { runToEnd } from "../../../os/process/run_program.ts";

const TIMEOUT_MS = 20_000;

/** The output of a program, or "" if it is missing or fails. Rejects if it hangs or cannot start. */
export type Query = (program: string, ...args: string[]) => Promise<string>;

/** Runs a program on this machine. */
export const query: Query = async (...command) => {
  const result = await runToEnd(command, TIMEOUT_MS, { LC_ALL: "C" }).catch((error) => {
    // An ordinary user may be unable to execute an administrator's tool, or to search PATH.
    if (!hasErrorCode(error, "EACCES", "EPERM")) return ignoreMissing(error);
  });
  if (result?.outcome === "timed-out") {
    throw new Error(`${command[0]} did not finish within ${TIMEOUT_MS / 1000} s`);
  }
  return result?.outcome === "succeeded" ? result.stdout : "";
};
