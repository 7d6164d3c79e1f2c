/**
 * Reads the settings for starting a program: its arguments, environment and user.
 *
 * @module
 */

import { absolutePath, array, fail, type Reader, table, text } from "../syntax/schema.ts";

/** Reads a program and its arguments as an array. They are run without a shell. */
export const argv: Reader<readonly string[]> = (value, problems) => {
  if (value.kind === "string") {
    // Quote only the program, because this error is logged and arguments or variables may be
    // passwords.
    const [first = "", ...rest] = value.value.trim().split(/\s+/);
    const program = JSON.stringify(first.includes("=") ? "PROGRAM" : first);
    const example = rest.length === 0 ? `[${program}]` : `[${program}, "ARGUMENT", …]`;
    return fail(
      value,
      `a command must be an array, because it is not run by a shell; write ${example}`,
      problems,
    );
  }
  const words = array(text, 1, "words")(value, problems);
  return words?.[0] === ""
    ? fail(value, "the program name is empty; specify a program", problems)
    : words;
};

/** Environment variables by name. */
export const variables: Reader<Readonly<Record<string, string>>> = (value, problems) => {
  const body = table(value, problems);
  if (body === undefined) return undefined;
  const result: [string, string][] = [];
  for (const [name, entry] of body.entries) {
    const content = text(entry.value, problems);
    if (!/^[A-Za-z_][A-Za-z0-9_]*$/.test(name)) {
      problems.error(
        entry.at,
        `${JSON.stringify(name)} is not a valid variable name; use letters, digits and underscores`,
      );
    } else if (content !== undefined) result.push([name, content]);
  }
  return Object.fromEntries(result);
};

/**
 * The paths of the files that hold some of the values that `names` would read.
 *
 * @param direct the values that the same resource sets in the configuration
 */
export function valueFiles(
  names: Reader<Readonly<Record<string, string>>>,
  direct: Readonly<Record<string, string>> = {},
): Reader<Readonly<Record<string, string>>> {
  return (value, problems) => {
    if (value.kind !== "table") {
      const example = '{ NAME = "/etc/bascule/NAME" }';
      return fail(value, `each value needs a file of its own; write ${example}`, problems);
    }
    for (const [name, entry] of value.entries) {
      // The value is not quoted, because it may be the password itself.
      if (entry.value.kind !== "string" || !entry.value.value.startsWith("/")) {
        return fail(entry.value, `${name} needs the absolute path of a file`, problems);
      }
      absolutePath(entry.value, problems);
      if (!Object.hasOwn(direct, name)) continue;
      problems.error(entry.at, `${name} has both a value and a file; remove one of them`);
    }
    return names(value, problems);
  };
}

/**
 * Reads a user name or id. Only the node that runs the program can check whether the user exists.
 */
export const userName: Reader<string> = (value, problems) => {
  const name = text(value, problems);
  if (name === undefined || /^([A-Za-z_][A-Za-z0-9._-]{0,31}|\d{1,10})$/.test(name)) return name;
  return fail(
    value,
    `${JSON.stringify(name)} is not a valid user; write a name or a number`,
    problems,
  );
};
