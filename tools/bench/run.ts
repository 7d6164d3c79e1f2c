/** Starts a benchmark with its settings, in private namespaces if it needs several hosts. */
import { errorMessage } from "../../src/base/errors.ts";
import { printError } from "../../src/cli/base/output.ts";
import { enterPrivateNamespaces, insidePrivateNamespaces } from "../../src/demo/namespaces.ts";

/**
 * Parses the settings and runs the measurement, or prints the usage if they are invalid. Returns
 * the exit code.
 */
export async function runWith<Settings>(
  settings: () => Settings,
  usage: string,
  measure: (how: Settings) => Promise<number>,
): Promise<number> {
  let how: Settings;
  try {
    how = settings();
  } catch (error) {
    printError(`${errorMessage(error)}\n${usage}`);
    return 2;
  }
  return await measure(how);
}

/**
 * Runs `measure` in private namespaces, which are removed when this process exits. Returns the exit
 * code.
 */
export async function inNamespaces(measure: () => Promise<number>): Promise<number> {
  if (insidePrivateNamespaces()) return await measure();
  const self = [Deno.execPath(), "run", "-A", "--quiet", Deno.mainModule, ...Deno.args];
  const inside = await enterPrivateNamespaces(self);
  if ("code" in inside) return inside.code;
  printError(`this benchmark requires network namespaces: ${inside.refused}`);
  return 1;
}

/** Parses the value of an option. Throws a TypeError unless it is a positive integer. */
export function wholeNumber(name: string, text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1) throw new TypeError(`--${name} ${text}`);
  return value;
}
