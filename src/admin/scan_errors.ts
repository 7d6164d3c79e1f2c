/** Handles the errors of a scan of `/proc`, which must continue with the other processes. */
import { hasErrorCode } from "../base/errors.ts";
import { reasonOf } from "../os/disk/file_errors.ts";

/** Returns a handler for `.catch`. A process may exit, or close a file, at any time. */
export function warnUnlessGone(pid: number, warnings: Set<string>): (error: unknown) => undefined {
  return (error) => {
    if (hasErrorCode(error, "ENOENT", "ESRCH")) return;
    warnings.add(
      `the files of process ${pid} could not be examined (${reasonOf(error)}), so the result ` +
        "may be incomplete",
    );
  };
}
