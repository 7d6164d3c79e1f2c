/** Recognizes a second copy of a running service by its program. */
import { basename } from "node:path";
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { readFromProcess } from "../../os/process/process.ts";
import { withinUnstalled } from "../systemd/stalls.ts";
import { gatedUnitOf } from "../systemd/start_gate.ts";
import { hasSystemd, showParts, showUnit } from "../systemd/systemctl.ts";
import { unitProcesses } from "../systemd/unit_processes.ts";
import { isGenericProgram } from "../process/generic_programs.ts";
import { serviceProcesses } from "../process/marked.ts";

/** The programs that the services among these resources are running now. */
export async function servicePrograms(
  resources: readonly ResourceConfig[],
  instance: string | undefined,
): Promise<Set<string | null>> {
  const programs = new Set<string | null>();
  for (const resource of resources.filter(runsPrograms)) {
    const marked = instance === undefined ? [] : await serviceProcesses(resource.id, instance);
    for (const pid of [...marked.map(({ pid }) => pid), ...await unitPids(resource)]) {
      programs.add(await programRunBy(pid));
    }
  }
  programs.delete(null);
  return programs;
}

/**
 * The executable of a process, or null if it has exited. The name of an interpreter or a common
 * tool is followed by that of its script or operand.
 */
export async function programRunBy(pid: number): Promise<string | null> {
  const link = await Deno.readLink(`/proc/${pid}/exe`).catch(() => null);
  // A package upgrade replaces the executable of a running process.
  const program = link?.replace(/ \(deleted\)$/, "") ?? null;
  if (program === null || !isGenericProgram(program)) return program;
  const words = (await readFromProcess(pid, "cmdline")).split("\0");
  // A daemon that has changed its title has only one word.
  const script = words.slice(1).find((word) => /^[^-]/.test(word)) ?? words[0]!;
  const isInline = /^-\w*[ce]$/.test(words[words.indexOf(script) - 1] ?? "");
  return `${program} ${isInline ? script : basename(script)}`;
}

async function unitPids(resource: ResourceConfig): Promise<number[]> {
  const unit = gatedUnitOf(resource);
  if (unit === undefined || !hasSystemd()) return [];
  return await withinUnstalled(resource.monitorTimeout, async (signal) => {
    const state = await showUnit(unit, signal);
    // Without cgroup v2, only the main processes are known.
    return [state, ...await showParts(state, signal)]
      .flatMap((each) => [Number(each.MainPID), ...unitProcesses(each).map(({ pid }) => pid)]);
  });
}
