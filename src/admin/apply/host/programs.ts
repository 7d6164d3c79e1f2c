/** Runs the system's programs for a step. */
import { selfCommand } from "../../../os/process/self.ts";
import { shellLine } from "../../../base/quote.ts";
import { CommandError } from "../../../base/exit.ts";

/** Runs a program without input. Throws a {@link CommandError} with its messages if it fails. */
export async function runProgram(...command: string[]): Promise<void> {
  const { success, stderr } = await new Deno.Command("env", { args: command, stdin: "null" })
    .output();
  if (success) return;
  const text = new TextDecoder().decode(stderr).trim();
  throw new CommandError(`"${shellLine(...command)}" failed: ${text}`);
}

/** Whether this program is one executable file, and not a script that Deno runs. */
export function isStandalone(): boolean {
  return selfCommand().length === 1;
}

/** Makes the changes on the file system of a path durable. BusyBox has only the short option. */
export function syncFileSystem(path: string): Promise<void> {
  return runProgram("sync", "-f", path);
}
