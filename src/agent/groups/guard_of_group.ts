/** Whether a group gets a guard. */
import type { GroupConfig } from "../../config/types.ts";
import { GroupGuard, type GuardOptions } from "../../resource/guard/group_guard.ts";
import { guardProgram } from "../../resource/guard/guard_process.ts";
import { runsPrograms } from "../../resource/guard/guarded_start.ts";

/** The guard of a group; undefined if the agent runs without the launcher, which contains the guard. */
export function guardOf(
  { name: group, resources }: GroupConfig,
  options: Omit<GuardOptions, "group" | "program">,
): GroupGuard | undefined {
  const program = guardProgram();
  if (program !== null) return new GroupGuard({ group, program, ...options });
  if (resources.some(runsPrograms)) {
    const text =
      `${group} has no guard, and would outlive this agent, which runs without the launcher`;
    options.note({ level: "info", rule: "guard-absent", text, known: {} });
  }
  return undefined;
}
