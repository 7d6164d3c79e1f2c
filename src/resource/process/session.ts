/**
 * Starts programs through the launcher or setsid(1), so that each leads its own session and process
 * group. Deno could create the group itself, but it must fork to do so, which blocks a process as large
 * as the agent for five milliseconds.
 */

import { leadsGroup, removeOomProtection } from "../../os/process/process.ts";
import { spawnLauncher, spawnOrdinary } from "../../os/process/scheduling.ts";
import { pause } from "../../os/process/timers.ts";
import { inTurn } from "../../os/process/turns.ts";
import { findProgram, locateProgram } from "./program.ts";
import { runningMs } from "../../os/process/running_time.ts";

/**
 * The initial and the maximum interval, in milliseconds, for polling whether a program leads its
 * process group. The interval doubles, because an agent with real-time priority could otherwise
 * starve the program on a slow single processor.
 */
const LEAD_INTERVALS = { first: 1, most: 64 } as const;
/**
 * Milliseconds for a program to become the leader of its process group, which is slow on a busy
 * machine.
 */
const LEAD_TIMEOUT_MS = 30_000;

/** The path of setsid(1), or null if it is not installed. */
export const SETSID = (() => {
  try {
    return findProgram("setsid", Deno.env.get("PATH") ?? "");
  } catch {
    // This runs when the module is loaded. Without setsid, the runtime creates the session.
    return null;
  }
})();

/**
 * Starts a program, and resolves when it leads its process group. Rejects if the program does not
 * exist, which setsid(1) could report only as an exit code.
 *
 * @param leader given the program's file, returns the command that creates the session and executes
 * it
 * @param isLauncher whether that command is the launcher
 */
export async function startSession(
  leader: (file: string) => readonly string[],
  program: string,
  args: readonly string[],
  options: Omit<Deno.CommandOptions, "args">,
  isLauncher = false,
): Promise<Deno.ChildProcess> {
  const path = options.env?.["PATH"] ?? Deno.env.get("PATH") ?? "";
  const file = await locateProgram(program, path, options.cwd?.toString());
  const [setsid = "", ...before] = leader(program.includes("/") ? program : file);
  const spawn = isLauncher ? spawnLauncher : spawnOrdinary;
  const command = { ...options, args: [...before, program, ...args] };
  const process = await inTurn(() => spawn(setsid, command));
  removeOomProtection(process.pid);
  const limit = runningMs() + LEAD_TIMEOUT_MS;
  for (let interval: number = LEAD_INTERVALS.first; !leadsGroup(process.pid);) {
    if (runningMs() > limit) {
      process.kill("SIGKILL");
      throw new Error(
        `${setsid} did not create a process group within ${LEAD_TIMEOUT_MS / 1000} s`,
      );
    }
    await pause(interval);
    interval = Math.min(2 * interval, LEAD_INTERVALS.most);
  }
  return process;
}
