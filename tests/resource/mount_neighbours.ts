/** Processes that use a mount, or the directory underneath it, during a test. */
import assert from "node:assert/strict";
import { eventually, lives } from "./fixtures.ts";

/**
 * Runs a command in the background during `body`. The command is ready once its process name is
 * `name`.
 */
export async function beside(
  command: readonly string[],
  name: string,
  body: (pid: number) => Promise<void>,
): Promise<void> {
  const [program = "", ...args] = command;
  const child = new Deno.Command(program, { args, stdin: "null", stdout: "null" }).spawn();
  const isReady = async () => {
    assert.ok(lives(child.pid), "it ended");
    return (await Deno.readTextFile(`/proc/${child.pid}/comm`)).trim() === name;
  };
  try {
    await eventually("it is ready", isReady);
    await body(child.pid);
  } finally {
    if (lives(child.pid)) child.kill("SIGKILL");
    await child.status;
  }
}

/** A command that keeps this directory as its working directory. */
export function sitting(directory: string): string[] {
  return ["sh", "-c", 'cd "$1"; exec sleep 300', "sh", directory];
}
