/** Limits a command by how long it is blocked, so that a busy machine does not make it fail. */

import { isRunnable } from "../../os/process/process.ts";
import { pause } from "../../os/process/timers.ts";
import { Child } from "../process/child.ts";

/** A command is given up when it was blocked at this many consecutive samples. */
const SAMPLES = 20;

/**
 * Runs a command for as long as one of its processes is computing or waiting for a processor.
 * Rejects if all of them were blocked for `patience` milliseconds.
 */
export async function runUntilBlocked(
  command: readonly string[],
  onLine: (line: string) => void,
  patience = 5_000,
): Promise<void> {
  let lines = 0;
  const child = await Child.spawn({
    command,
    environment: {},
    onLine(line) {
      lines++;
      onLine(line);
    },
  });
  const ended = new AbortController();
  void child.exited.then(() => ended.abort());
  for (let blocked = 0; blocked < SAMPLES;) {
    const before = lines;
    await pause(patience / SAMPLES, ended.signal);
    if (ended.signal.aborted) return await child.outputEnded();
    blocked = lines > before || child.members().some(isRunnable) ? 0 : blocked + 1;
  }
  await child.kill();
  throw new Error(
    `${command[0]} was blocked for ${patience / 1000} s, probably by an unresponsive file system`,
  );
}
