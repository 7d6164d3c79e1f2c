/** Creates the guard of a group, if the agent can have one. */
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { GroupConfig } from "../../config/types.ts";
import { GroupGuard, type GuardOptions } from "../../resource/guard/group_guard.ts";
import { launcherProgram } from "../../resource/process/launcher.ts";
import { inTurn } from "../../os/process/turns.ts";
import type { GroupRunner } from "../../resource/runner/group_runner.ts";

/** The guard of a group; undefined if the agent runs without the launcher, which contains the guard. */
export function guardOf(
  { name: group, resources }: GroupConfig,
  options: Omit<GuardOptions, "group" | "program">,
): GroupGuard | undefined {
  const program = launcherProgram();
  if (program !== null) return new GroupGuard({ group, program, ...options });
  if (resources.some(runsPrograms)) {
    const text = `Group ${group} has no guard because the agent was started without the ` +
      "launcher. Its programs would keep running if the agent died. Use the package or the " +
      "standalone executable";
    options.note({ level: "info", rule: "guard-absent", text, known: {} });
  }
  return undefined;
}

/** Starts the guard ahead of a likely start of the group. */
export function prepareGuard(
  config: GroupConfig,
  runner: GroupRunner,
  guard?: GroupGuard,
): Promise<void> {
  const needsCgroup = config.resources.some(({ kind }) => kind === "process");
  return inTurn(() => runner.isIdle ? guard?.prepare(needsCgroup) : undefined);
}
