/** Finds the processes of a resource that this agent runs, whatever its kind. */
import { cgroupDirectory, pidsBelow } from "../os/process/cgroup.ts";
import { identityOf, type ProcessIdentity } from "../os/process/process.ts";
import type { GroupGuard } from "./guard/group_guard.ts";
import { type Origin, serviceProcesses } from "./process/marked.ts";

/** The agent and the guard under which a group's resources were started. */
export interface Starter {
  readonly instance: string;
  readonly guard: Pick<GroupGuard, "cgroupsOf"> | undefined;
}

/** Those that its commands have started, and those in the cgroups of its units and containers. */
export async function processesOf(
  id: string,
  { instance, guard }: Starter,
  origin: Origin = "any",
): Promise<ProcessIdentity[]> {
  const started = await serviceProcesses(id, instance, origin);
  const directories = (guard?.cgroupsOf(id) ?? []).flatMap((name) => cgroupDirectory(name) ?? []);
  return [...started, ...directories.flatMap(pidsBelow).flatMap((pid) => identityOf(pid) ?? [])];
}
