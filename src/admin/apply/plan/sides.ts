/** The disks of a volume, as the planner sees them. */
import type { VolumeConfig } from "../../../config/types.ts";
import type { ReplicaFacts } from "../facts.ts";
import type { DiskAction, Step } from "../steps.ts";
import { type Situation, step } from "./situation.ts";

/** The disk of a volume on one node. */
export type Side = ReplicaFacts & { readonly node: string; readonly path: string };

/** The disks of a volume on the nodes that are not skipped. */
export function sidesOf(situation: Situation, { name, replicas }: VolumeConfig): Side[] {
  return replicas.flatMap(({ node, disk: path }) => {
    const facts = situation.host(node)?.replicas.find(({ volume }) => volume === name);
    return facts === undefined ? [] : [{ ...facts, node, path }];
  });
}

/** How a replica has been used, or what a disk without a replica holds. */
export function stateOf({ disk }: Side) {
  return disk.holds === "replica" ? disk.use : disk.holds;
}

/** Whether a replica has served the volume, or a node has a trace of it. Otherwise it is new. */
export function isKnown(situation: Situation, volume: VolumeConfig): boolean {
  return sidesOf(situation, volume).some((side) => stateOf(side) === "served") ||
    situation.hosts.some(({ remembers }) => remembers.includes(volume.name)) ||
    situation.statuses.flatMap(({ volumes }) => volumes)
      .some(({ name, upToDate }) => name === volume.name && upToDate.length > 0);
}

/** Creates a step that writes to a disk. */
export function diskStep({ node, volume, path }: Side, action: DiskAction): Step {
  return step(node, { action, volume, disk: path });
}
