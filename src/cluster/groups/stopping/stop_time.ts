/** The time that a node needs to stop its groups. */
import { stopTimeOf } from "../../../config/constraints/resource_times.ts";
import type { ReadonlyGroup } from "../../state/group_state.ts";

/** The milliseconds that these groups may take to stop, one resource after another. */
export function totalStopTime(groups: Iterable<ReadonlyGroup>): number {
  let total = 0;
  for (const { config, usedVolumes } of groups) {
    for (const resource of config.resources) total += stopTimeOf(resource, usedVolumes);
  }
  return total;
}
