/**
 * Reads a user-supplied command with a timeout, such as `alert` or `fence`, written as `{ command =
 * ["/usr/sbin/…"], timeout = "30s" }`.
 */
import type { Problems } from "../syntax/problem.ts";
import {
  array,
  duration,
  type Field,
  type Reader,
  readTable,
  table as tableReader,
  text,
} from "../syntax/schema.ts";
import type { BoundedCommand } from "../types.ts";

/**
 * Creates the reader. `timeout` is the default in milliseconds, and `example` is a TOML command for
 * error messages.
 */
export function boundedCommand(timeout: number, example: string): Reader<BoundedCommand> {
  return (value, problems) => {
    const body = tableReader(value, problems);
    if (body === undefined) return undefined;
    return readTable(body, problems, (reader) => {
      const command = reader.required("command", array(text, 1, "arguments"), example);
      if (command !== undefined) requireAbsolute(command, problems);
      const longest = reader.optional("timeout", duration(100))?.value ?? timeout;
      return command === undefined ? undefined : { command: command.value, timeout: longest };
    });
  };
}

/** Reports an error unless the program of a command is an absolute path. */
export function requireAbsolute(command: Field<readonly string[]>, problems: Problems): void {
  const program = command.value[0];
  if (program !== undefined && !program.startsWith("/")) {
    problems.error(
      command.at,
      `${JSON.stringify(program)} is not an absolute path; start it with /, so that the ` +
        "command does not depend on the agent's PATH or working directory",
    );
  }
}
