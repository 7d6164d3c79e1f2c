/**
 * Starts programs through the launcher or setsid(1), so that each leads its own session and process
 * group. Deno could create the group itself, but it must fork to do so, which blocks a process as large
 * as the agent for five milliseconds.
 */

import { endAsAnyOther, leadsGroup } from "../../os/process/process.ts";
import { spawnLauncher, spawnOrdinary } from "../../os/process/scheduling.ts";
import { pause } from "../../os/process/timers.ts";
import { inTurn } from "../../os/process/turns.ts";
import { findProgram, locateProgram } from "./program.ts";
import { runningMs } from "../../os/process/running_time.ts";

/**
 * After how many milliseconds it is looked whether a program leads its group already: first, and at most,
 * as they double. The agent may run in real time: on a slow machine with one processor the program would
 * never get there between looks that stay as short as the first.
 */
const LEAD_INTERVALS = { first: 1, most: 64 } as const;
/** How long that may take, in milliseconds: long where many want the processor. */
const LEAD_PATIENCE = 30_000;

/** Path of setsid(1); null: this system has none. */
export const SETSID = (() => {
  try {
    return findProgram("setsid", Deno.env.get("PATH") ?? "");
  } catch {
    return null;
  }
})();

/**
 * Starts a program, and resolves when it leads its group. Rejects when there is no such program, as setsid(1)
 * itself could only say by an exit code.
 *
 * @param leader the command that makes the session and becomes the program, given the file of that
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
  endAsAnyOther(process.pid);
  const limit = runningMs() + LEAD_PATIENCE;
  for (let interval: number = LEAD_INTERVALS.first; !leadsGroup(process.pid);) {
    if (runningMs() > limit) {
      process.kill("SIGKILL");
      throw new Error(`${setsid} did not create a process group within ${LEAD_PATIENCE / 1000} s`);
    }
    await pause(interval);
    interval = Math.min(2 * interval, LEAD_INTERVALS.most);
  }
  return process;
}
