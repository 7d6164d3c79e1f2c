/** Recognizes a second copy of a running service by its program. */
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { withinUnstalled } from "../systemd/stalls.ts";
import { gatedUnitOf } from "../systemd/start_gate.ts";
import { hasSystemd, showParts, showUnit } from "../systemd/systemctl.ts";
import { unitProcesses } from "../systemd/unit_processes.ts";
import { programKey, programOf } from "../profile/programs.ts";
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

/** Identifies the program of a process, or is null if the process has exited. */
export async function programRunBy(pid: number): Promise<string | null> {
  const program = await programOf(pid);
  return program && programKey(program);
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
