/** Determines the node and addresses of the other replica after a configuration push. */
import type { Config, ReplicaConfig, VolumeConfig } from "../../config/types.ts";
import { addressesOf } from "../../dataplane/control/handle.ts";

/**
 * The replica beside that of `node`; null: it is as before. A node listens at its former addresses until its
 * agent is restarted, and at the pushed ones afterwards: so both count, and no restart parts the replicas.
 * Another node counts only where the pushed configuration `runs`, as it is not heard before.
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
