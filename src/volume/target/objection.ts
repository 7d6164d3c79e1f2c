/** Whether a replica lets a Primary write to it: what HELLO says, against what stands here. */
import type { ControlMessage } from "../../wire/link_frames.ts";
import type { VolumeContext } from "../context.ts";
import { hasDiverged, wroteAlone } from "../history/own_writes.ts";

/** A Primary's first frame. */
export type Hello = Extract<ControlMessage, { type: "HELLO" }>;

/** Whether it is a Primary of another history, and nobody said that ours may go. */
export function isParted(
  { superblock }: VolumeContext,
  { lineage, volume, replicaId }: Hello,
): boolean {
  const own = superblock.value;
  return volume === own.volume && replicaId !== own.replicaId && own.lineage !== "" &&
    lineage !== own.lineage && own.discard !== true;
}

/** What a replica does that is smaller than its Primary. */
export interface SmallerReplica {
  /** A Primary of so many bytes, more than this replica holds, is there: why it has to come again. */
  outgrown(size: number): string;
}

/** Why this Primary is not served; null if it is. */
export function objectionTo(
  context: VolumeContext,
  hello: Hello,
  smaller: SmallerReplica,
): string | null {
  const { init, superblock, failure, role, takingEpoch } = context;
  const own = superblock.value;
  const newestEpoch = Math.max(own.epoch, context.knownEpoch);
  if (failure !== null) return `the disk has failed: ${failure}`;
  if (hello.volume !== init.name) {
    return `its volume is ${hello.volume}, ours ${init.name}; correct the configuration`;
  }
  if (hello.replicaId === own.replicaId) {
    return "it has our replica id: one of the disks is a copy";
  }
  if (context.parting.disconnected) return "an operator disconnected the replica";
  if (own.lineage !== "" && hello.lineage !== own.lineage) {
    return own.discard === true && role === "Secondary"
      ? null
      : `its lineage is ${hello.lineage}, ours ${own.lineage}: the data have parted`;
  }
  if (hello.epoch < newestEpoch) {
    return `its epoch ${hello.epoch} is past, epoch ${newestEpoch} is chosen`;
  }
  if (hello.epoch < takingEpoch) {
    return `its epoch ${hello.epoch} is about to end: the replica is being taken for ${takingEpoch}`;
  }
  // A later epoch ends the role of this replica, but the reunion may still let the earlier one continue.
  if (init.survivor && hello.epoch > newestEpoch && hasDiverged(own, hello.generations)) {
    return `both replicas were Primary, and the cluster has not confirmed epoch ${hello.epoch} yet`;
  }
  if (role === "Primary" && hello.epoch <= context.epoch) {
    return `we are Primary of epoch ${context.epoch}`;
  }
  // One that is smaller than the replica serves it as it is, and grows next: what is new is zero on both.
  return hello.size > context.layout.size ? smaller.outgrown(hello.size) : null;
}

/** What WELCOME reports about the permission to overwrite this replica. */
export function consentOf(context: VolumeContext): { discard: boolean; givesWay?: boolean } {
  const givesWay = context.parting.givesWay && !wroteAlone(context);
  return { discard: context.superblock.value.discard === true, ...(givesWay && { givesWay }) };
}
