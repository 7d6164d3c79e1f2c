/** Determines the node and addresses of the other replica after a configuration push. */
import type { Config, ReplicaConfig, VolumeConfig } from "../../config/types.ts";
import { addressesOf } from "../../dataplane/control/handle.ts";

/**
 * Returns the new settings of the peer of `node`, or null if they are unchanged. The peer listens
 * at its old addresses until its agent restarts, and at the pushed ones afterwards. Both sets are
 * returned, so that a restart never separates the replicas. A different peer node is accepted only
 * once the pushed configuration `runs`, because its heartbeats are ignored until then.
 */
export function movedPeer(
  volume: VolumeConfig,
  pushed: Config,
  node: string,
  runs: boolean,
): ReplicaConfig | null {
  const [before, after] = [volume, pushed.volumes.find(({ name }) => name === volume.name)]
    .map((each) => each?.replicas.find((replica) => replica.node !== node));
  if (before === undefined || after === undefined) return null;
  if (before.node !== after.node) return runs ? after : null;
  const all = new Map(
    [after, before].flatMap(addressesOf).map((each) => [`${each.host} ${each.port}`, each]),
  );
  const addresses = [...all.values()];
  if (JSON.stringify(addresses) === JSON.stringify(addressesOf(before))) return null;
  return { ...after, more: addresses.slice(1) };
}
