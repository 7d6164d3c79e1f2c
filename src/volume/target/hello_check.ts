/** Checks a HELLO against the local state to decide whether that Primary may replicate. */
import type { ControlMessage } from "../../wire/link_frames.ts";
import type { VolumeContext } from "../context.ts";
import { hasDiverged, wroteAlone } from "../history/own_writes.ts";
import { BOTH_PRIMARY, FORCED_APART } from "../split_brain_messages.ts";
import { disconnectedText } from "../disconnect_reason.ts";

/** The first message of a Primary in each session. */
export type Hello = Extract<ControlMessage, { type: "HELLO" }>;

/**
 * Whether the Primary has a different lineage, and no operator has allowed the local data to be
 * discarded.
 */
export function hasOtherLineage(
  { superblock }: VolumeContext,
  { lineage, volume, replicaId }: Hello,
): boolean {
  const own = superblock.value;
  return volume === own.volume && replicaId !== own.replicaId && own.lineage !== "" &&
    lineage !== own.lineage && own.discard !== true;
}

/** Handles a Primary that is larger than the local replica. */
export interface SmallerReplica {
  /**
   * Starts growing to the Primary's `size`. Returns the reason for declining the session for now.
   */
  handleLargerPrimary(size: number): string;
}

/** Returns the reason for declining this Primary, or null if it may replicate. */
export function declineReason(
  context: VolumeContext,
  hello: Hello,
  smaller: SmallerReplica,
): string | null {
  const { init, superblock, failure, role, takingEpoch, node, peerNode } = context;
  const own = superblock.value;
  const newestEpoch = Math.max(own.epoch, context.knownEpoch);
  if (failure !== null) return `the disk of ${node} has failed: ${failure}`;
  if (hello.volume !== init.name) {
    return `${peerNode} replicates volume ${hello.volume}, but ${node} expects volume ` +
      `${init.name}. Correct the configuration file`;
  }
  if (hello.replicaId === own.replicaId) {
    return `the replicas on ${node} and ${peerNode} have the same id, so one disk is a copy of ` +
      "the other";
  }
  if (context.disconnection.byOperator) return disconnectedText(init);
  if (own.lineage !== "" && hello.lineage !== own.lineage) {
    if (role === "Primary") return BOTH_PRIMARY;
    return own.discard === true ? null : FORCED_APART;
  }
  if (hello.epoch < newestEpoch) {
    return `${peerNode} is Primary of the outdated epoch ${hello.epoch}, and the cluster has ` +
      `reached epoch ${newestEpoch}`;
  }
  if (hello.epoch < takingEpoch) {
    return `${node} is taking over from ${peerNode} (epoch ${takingEpoch} replaces epoch ` +
      `${hello.epoch})`;
  }
  // A later epoch ends the role of this replica, but the reunion may still let the earlier one continue.
  if (init.survivor && hello.epoch > newestEpoch && hasDiverged(own, hello.generations)) {
    return `both ${node} and ${peerNode} were Primary, and the cluster has not confirmed epoch ` +
      `${hello.epoch} yet`;
  }
  if (role === "Primary" && hello.epoch <= context.epoch) {
    return `${node} is itself Primary (epoch ${context.epoch})`;
  }
  // A smaller Primary is accepted. It will grow too, and the additional blocks are zero on both
  // replicas.
  return hello.size > context.layout.size ? smaller.handleLargerPrimary(hello.size) : null;
}

/** Returns the fields of WELCOME that specify whether this replica may be overwritten. */
export function consentOf(context: VolumeContext): { discard: boolean; givesWay?: boolean } {
  const givesWay = context.disconnection.givesWay && !wroteAlone(context);
  return { discard: context.superblock.value.discard === true, ...(givesWay && { givesWay }) };
}
