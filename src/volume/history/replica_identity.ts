/**
 * Determines which node a replica belongs to. Cloning a server or copying a disk leaves two
 * replicas with the same identity, which the cluster state cannot tell apart. Each replica
 * therefore belongs to the node that created it, and its data is not trusted on any other node.
 *
 * Replicas from older versions record no node and belong to the first node that opens them. If two
 * nodes then have the same replica, the cluster decides which keeps it
 * (`cluster/ownership/copied_disks.ts`).
 */

import type { VolumeContext } from "../context.ts";
import type { Superblock } from "../disk/superblock.ts";
import type { VolumeInit } from "../types.ts";

/**
 * Returns an error message if the replica belongs to another node, and otherwise null. An owner
 * that is no longer configured for the volume is ignored, because it was renamed or its disk was
 * moved here.
 */
export function foreignReplicaError(
  { node: owner }: Pick<Superblock, "node">,
  { name, node, peers }: Pick<VolumeInit, "name" | "node" | "peers">,
): string | null {
  if (owner === undefined || owner === node || owner !== "" && !peers.includes(owner)) return null;
  const [whose, other] = owner === ""
    ? [
      "the same replica as another node, and it is unknown which disk is the copy",
      "the other node",
    ]
    : [`a copy of the replica of ${owner}, which may be out of date`, owner];
  return `the disk of ${node} holds ${whose}, so it is not used. To keep the data of ` +
    `${other} and overwrite the blocks that differ on ${node}, run "bascule volume create ` +
    `${name} --keep-data" on ${node}`;
}

/**
 * Records that the replica belongs to `node`, then stops using the disk and drops all queued tasks.
 */
export function disown(context: VolumeContext, node: string): void {
  const { init, superblock } = context;
  superblock.update({ node }, () => {
    const reason = foreignReplicaError({ node }, init) ??
      `the disk of ${init.node} is a copy of another replica`;
    context.logEvent("error", "copied-replica", reason, { node });
    context.abandonDisk(reason, "disk-unusable");
  });
}
