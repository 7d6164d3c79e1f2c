/**
 * Quorum mode `survivor`: what each node reports about the epoch in which it ran a group alone, and
 * which of two such epochs continues when the nodes can reach each other again.
 *
 * A claim is only an input to a proposal. The outcome is the record that both voters accept, so the
 * nodes agree even if their claims change or arrive late.
 */
import type { Claim, GroupHints } from "../../protocol/group_hints.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import type { ReadonlyState } from "../state/cluster_state.ts";
import { isServing, type ReadonlyGroup } from "../state/group_state.ts";
import { isAlive, isMutuallyReachable, type ReadonlyPeer } from "../state/peer_state.ts";
import { decidesApart } from "../state/quorum_policy.ts";
import { acceptedGroup } from "./own_voter.ts";

/** For so many deadtimes after a peer's return, a reunion waits for volumes to freeze or to open. */
const PATIENCE = 2;

/** The node that took the group in the record's epoch, see `nextEpoch` in `groups/record/record_changes.ts`. */
export function takerOf({ config: { nodes } }: ReadonlyState, record: GroupRecord): string {
  return record.owner?.node ?? nodes[record.epoch % 2]!.name;
}

/** The claims for the next heartbeat, and the own epochs that a reunion has discarded. */
export function statedClaims(state: ReadonlyState): Pick<GroupHints, "claims" | "lostEpochs"> {
  if (!decidesApart(state.config)) return {};
  const claims: Record<string, Claim> = {};
  const lostEpochs: Record<string, number> = {};
  for (const [name, group] of state.groups) {
    const record = acceptedGroup(state.acceptor, group.register);
    const claim = ownClaim(state, group);
    if (claim !== undefined) claims[name] = claim;
    else if (record !== null && record.epoch < group.epoch) lostEpochs[name] = group.epoch;
  }
  return { claims, ...(Object.keys(lostEpochs).length > 0 && { lostEpochs }) };
}

/** Undefined: the record that the own voter holds is of another node's epoch. */
function ownClaim(state: ReadonlyState, group: ReadonlyGroup): Claim | undefined {
  const record = acceptedGroup(state.acceptor, group.register);
  if (record === null || takerOf(state, record) !== state.self.node) return undefined;
  const { epoch, volumes } = record;
  const reports = group.volumes.map(({ name }) => state.replicas.get(name));
  // A claim counts only if this node can continue with its replicas: otherwise the group would run nowhere.
  const isUsable = group.volumes.every(({ name }, index) => {
    const report = reports[index];
    const members = volumes[name];
    return report !== undefined && members !== undefined && report.epoch <= epoch &&
      report.disk !== "Diskless" && report.disk !== "Inconsistent" &&
      members.upToDate.includes(report.replicaId) &&
      [report.generation, report.pending].includes(members.generation);
  });
  const wrote = isUsable && reports.some((report) => report!.wroteAlone);
  const mayWrite = isServing(group) && group.lease.frozenSince === null ||
    reports.some((report) => report === undefined || report.role === "Primary" && !report.frozen);
  return {
    epoch,
    ...(wrote && { wrote }),
    ...(!wrote && mayWrite && reports.length > 0 && { pending: true }),
    ...(isUsable && isServing(group) && group.servedIn === epoch && { served: true }),
  };
}

/**
 * Whether a peer that has just returned may win the group although it does not serve it at the moment. The
 * group freezes until the outcome, because a write during the reunion would be on the losing side.
 */
export function isContested(
  state: ReadonlyState,
  group: ReadonlyGroup,
  peer: ReadonlyPeer,
): boolean {
  const claim = peer.heartbeat?.claims?.[group.config.name];
  return claim !== undefined && group.volumes.length > 0 && hasJustReturned(state, peer) &&
    (claim.wrote === true || claim.epoch > group.epoch);
}

function hasJustReturned({ now, timing }: ReadonlyState, peer: ReadonlyPeer): boolean {
  return isAlive(peer) && now - peer.aliveSince < PATIENCE * timing.deadtime;
}

/**
 * Which of two records of different epochs continues; `undecided`: a claim is still to come. The later epoch
 * does, unless the earlier one has the better claim: acknowledged writes count first, then a completed start.
 */
export function weighClaims(
  state: ReadonlyState,
  group: ReadonlyGroup,
  earlier: GroupRecord,
  later: GroupRecord,
): "earlier" | "later" | "undecided" {
  const takers = [takerOf(state, earlier), takerOf(state, later)];
  const others = takers.filter((node) => node !== state.self.node);
  const peer = others.length === 1 ? state.membership.peers.get(others[0]!) : undefined;
  if (peer === undefined || !mayContinue(group, earlier, later)) return "later";
  const { heartbeat } = peer;
  // A peer without claims never yields to an earlier epoch, so both nodes would keep serving.
  if (heartbeat !== null && heartbeat.claims === undefined) return "later";
  // The promise may have overtaken the first heartbeat after the partition.
  if (!isMutuallyReachable(peer, state.timing)) return "undecided";
  const [first, second] = [earlier, later].map(({ epoch }, index) => {
    const claim = takers[index] === peer.node
      ? heartbeat?.claims?.[group.config.name]
      : ownClaim(state, group);
    return claim?.epoch === epoch ? claim : undefined;
  });
  const isFinal = (claim?: Claim) => claim !== undefined && !claim.pending;
  const waits = !isFinal(first) || rank(first) > 0 && !isFinal(second);
  if (waits && hasJustReturned(state, peer)) return "undecided";
  return rank(first) > rank(second) ? "earlier" : "later";
}

/** Whether the records allow the earlier epoch to continue. An operator's decision in the later one stands. */
function mayContinue(
  { volumes }: ReadonlyGroup,
  earlier: GroupRecord,
  later: GroupRecord,
): boolean {
  if (earlier.lineage !== later.lineage) return false;
  if (volumes.length === 0) return earlier.owner !== null && !later.stopped;
  // A replica that still shares its generation with the peer may already follow the later epoch.
  return volumes.every(({ name }) => earlier.volumes[name]?.upToDate.length === 1);
}

function rank(claim: Claim | undefined): number {
  return (claim?.wrote ? 2 : 0) + (claim?.served ? 1 : 0);
}
