/** Determines what a group that is down is waiting for, as far as the local node knows. */
import {
  knownGroup,
  nodeReports,
  ownerLostSince,
  type ReadonlyGroup,
  type ReadonlyState,
} from "../../cluster/queries.ts";
import { primaryGroupName } from "../../config/constraints/shared.ts";
import type { Span } from "../../protocol/outage_timing.ts";
import type { PhaseKind } from "./types.ts";

/** A span whose duration is not known yet. */
export type Label = Omit<Span, "ms" | "kind"> & { readonly kind: PhaseKind };

/** What the group waits for, and what has become of a remote owner. */
export interface Wait {
  readonly label: Label;
  /** When the owner was last heard, if it has fallen silent. */
  readonly silentSince?: number;
  /** The epoch of an owner that is silent or has lost its lease. */
  readonly lostEpoch?: number;
}

/** @param servedIn the epoch in which the group last served */
export function waitOf(state: ReadonlyState, group: ReadonlyGroup, servedIn: number): Wait {
  if (group.phase !== "idle") {
    return { label: { kind: waitAsOwner(state, group), epoch: group.epoch } };
  }
  const record = knownGroup(state, group);
  if (!record?.owner) return { label: waitForOwner(state, group) };
  const { owner, epoch } = record;
  const peer = state.membership.peers.get(owner.node);
  // The local node has not released the group, because its stop was not clean.
  if (peer === undefined) return { label: { kind: "lease", epoch } };
  const isRestarted = peer.incarnation > owner.incarnation;
  const heardAt = (isRestarted ? peer.formerHeard : peer.lastHeard) ?? state.now;
  const silence = (isRestarted || peer.liveness !== "alive") && { silentSince: heardAt };
  if (ownerLostSince(state, group, record) !== null) {
    return { label: waitForOwner(state, group), ...silence, lostEpoch: epoch };
  }
  if (silence) return { label: { kind: "detection" }, ...silence, lostEpoch: epoch };
  const resyncs = nodeReports(state, owner.node, "volumesOnly", group);
  const kind = epoch === servedIn ? "stop" : resyncs ? "resync" : "start";
  return { label: { kind, epoch, peer: owner.node } };
}

/** Applies only while no resource is starting or stopping. */
function waitAsOwner(state: ReadonlyState, group: ReadonlyGroup): PhaseKind {
  if (group.phase === "taken") return "vote";
  if (group.phase === "releasing") return "release";
  if (group.phase === "stopping") return "agent";
  if (group.lease.frozenSince !== null) return "lease";
  if (state.maintenance) return "maintenance";
  return group.volumeSubset === null ? "agent" : "resync";
}

function waitForOwner(state: ReadonlyState, group: ReadonlyGroup): Label {
  if (state.maintenance) return { kind: "maintenance" };
  if (state.quorumSince === null) {
    return { kind: state.config.cluster.quorum === "fencing" ? "fencing" : "quorum" };
  }
  const { action, why: { rule, known } } = group.placement.decision;
  switch (rule) {
    case "awaits-fence":
      return { kind: "fencing" };
    case "quorum-new":
      return { kind: "quorum" };
    case "after":
      return { kind: "dependency", subject: String(known.after) };
    case "awaits-primary":
      return { kind: "dependency", subject: primaryGroupName(String(known.volume)) };
    case "awaits-room":
      return { kind: "dependency" };
    case "after-you":
    case "no-quorum":
    case "other-takes":
    case "unread":
      return { kind: "vote" };
    default:
      return { kind: action === "wait" ? "candidate" : "vote" };
  }
}
