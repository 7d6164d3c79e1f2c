/**
 * Prepares a replica for a proposed failover to its node. If a survivor or a forced promotion
 * decides without the previous active node, that node may be alive and writing to this replica. A
 * resync from it would leave inconsistent data that is recorded as the only good copy.
 *
 * The replica is therefore notified before the proposal. It disconnects any Primary of an earlier
 * epoch, and reports whether it is already inconsistent. If the failover does not happen, it
 * accepts the previous Primary again after a timeout.
 */

import type { VolumeContext } from "../context.ts";
import type { TargetLink } from "../target/target_link.ts";
import type { ReplicaCommand } from "../types.ts";

/**
 * Durably stores the generation of a record that is about to be proposed, then replies with
 * `minted`.
 */
export function storePendingGeneration(
  context: VolumeContext,
  target: TargetLink,
  { generation, epoch }: Extract<ReplicaCommand, { type: "mint" }>,
  done: () => void,
): void {
  const { superblock, role, io, init, now } = context;
  if (epoch !== undefined && role === "Secondary") {
    if (superblock.value.inconsistent || superblock.value.changed !== undefined) {
      io.sendToCluster({ type: "minted", generation, unfit: true });
      return done();
    }
    context.taking = { epoch, until: now + init.timeout };
    if (generation !== superblock.value.generations.current) context.rejoinsWith = generation;
    target.closeIfOlderThan(epoch);
  }
  const minted = (): void => {
    context.changed = true;
    io.sendToCluster({ type: "minted", generation });
    done();
  };
  if (superblock.durable.generations.current === generation) minted();
  else superblock.update({ pending: generation }, minted);
}
