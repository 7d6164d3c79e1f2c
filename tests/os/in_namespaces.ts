/** Runs a program with its own network, mounts and processes. */
import assert from "node:assert/strict";
import { ran } from "../shell.ts";

/** Runs a shell script and then a program in private namespaces, and returns what the program prints. */
export async function inNamespaces(dir: string, script: string, program: string): Promise<unknown> {
  const [code, output, errors] = await ran([
    ...["timeout", "-sKILL", "60", "unshare", "-nmpf", "--kill-child", "--mount-proc"],
    ...["sh", "-ec", `${script}; "$@"`, "-", Deno.execPath(), "eval", "--quiet", program],
  ], { cwd: dir });
  assert.equal(code, 0, errors);
  return JSON.parse(output);
}

/** A command that succeeds where such namespaces can be created. */
export const PRIVILEGE = "unshare -nmpf --mount-proc true";
