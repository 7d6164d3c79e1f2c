/** Determines how an agent must restart to apply pushed changes. */
import type { ChangeSubject } from "./change.ts";
import type { Config, GroupConfig } from "../types.ts";
import { keepsVolumes } from "./resource_changes.ts";

/** Whether the restarted agent may be unable to adopt the running group after this change. */
function preventsAdoption({ kind, section, key }: ChangeSubject): boolean {
  return section === "groups" &&
    (kind === "removed" || key === "resources" || key === "candidates");
}

/** How an agent must restart for these changes. The push and the status both advise this. */
export function restartKind(
  quorum: string,
  changes: readonly ChangeSubject[],
): "in-place" | "switchover" {
  return quorum !== "majority" || changes.some(preventsAdoption) ? "switchover" : "in-place";
}

/** Whether an agent that restarts with `next` can adopt a group that it runs. */
export function survivesRestart(
  config: GroupConfig,
  node: string,
  running: Config,
  next: Config,
): boolean {
  const after = next.groups.find(({ name }) => name === config.name);
  if (!after?.candidates.includes(node) || !keepsVolumes(config.resources, after.resources)) {
    return false;
  }
  const placeIn = ({ volumes }: Config, volume: string) => {
    const { device, replicas = [] } = volumes.find(({ name }) => name === volume) ?? {};
    const { disk, metaDisk } = replicas.find((replica) => replica.node === node) ?? {};
    return JSON.stringify([device, disk, metaDisk]);
  };
  return config.resources.every((each) =>
    each.kind !== "volume" && each.kind !== "attachment" ||
    placeIn(running, each.volume) === placeIn(next, each.volume)
  );
}
