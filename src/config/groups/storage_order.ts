/** Warns of a service that would start before its group's file system is mounted. */
import { providesStorage, runsPrograms } from "../constraints/kind_traits.ts";
import type { Problems } from "../syntax/problem.ts";
import type { Field } from "../syntax/schema.ts";
import type { MountResource, ResourceConfig } from "../types.ts";
import { isBind } from "./bind_mounts.ts";

/** These kinds often prepare a start, for example by blocking a port or activating LVM. */
const SCRIPTS: readonly ResourceConfig["kind"][] = ["command", "ocf", "heartbeat"];

/** Checks the order of one group's resources. */
export function checkStorageOrder(
  { value: resources, at }: Field<readonly ResourceConfig[]>,
  problems: Problems,
): void {
  for (const [index, service] of resources.entries()) {
    if (!runsPrograms(service) || providesStorage(service)) continue;
    const mount = resources.findLast((each, nth) =>
      nth > index && each.kind === "mount" && comesTooLate(each, service, resources.slice(nth))
    );
    if (mount === undefined) continue;
    problems.hazard(
      at,
      { kind: "early-service", subject: service.id },
      `${service.id} starts before ${mount.id}, so any files that it opens there are the node's ` +
        `own and are not replicated; list ${service.id} after ${mount.id}`,
    );
  }
}

/** An earlier program is plausible if it may provide the device, or if the mount has another user. */
function comesTooLate(
  mount: MountResource,
  { kind }: ResourceConfig,
  later: readonly ResourceConfig[],
): boolean {
  const isUnused = !later.some(runsPrograms);
  if (SCRIPTS.includes(kind)) return isUnused && mount.volume !== undefined;
  return isUnused || mount.volume !== undefined || isBind(mount);
}
