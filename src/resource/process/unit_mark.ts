/** The file by which the units that the cluster runs are recognized. */
import { existsSync } from "node:fs";

/** The directory of units and drop-ins that last until the next boot. */
export const RUNTIME_UNITS = "/run/systemd/system";

/** Drop-ins apply in the order of their names, so this one overrides those of the administrator. */
export function dropInPath(unit: string): string {
  return `${RUNTIME_UNITS}/${unit}.d/zz-bascule.conf`;
}

/** Whether the cluster has started a unit, and has not stopped it since. */
export function hasDropIn(unit: string): boolean {
  return existsSync(dropInPath(unit));
}

/** Whether a cgroup with these components lies in that of a group, or in a unit that the cluster runs. */
export function isClusterCgroup(names: readonly string[]): boolean {
  return names.some((name) => /^bascule-.+-[0-9a-f]{12}$/.test(name) || hasDropIn(name));
}
