/** Determines why a group left a node, from what the cluster core knows while the group is down. */
import {
  factsOf,
  gatherFacts,
  knownGroup,
  ownerLostSince,
  type ReadonlyGroup,
  type ReadonlyState,
  riskOf,
  whyLessConnected,
} from "../../cluster/queries.ts";
import type { NodeIncarnation } from "../../protocol/messages.ts";
import { failureText } from "../../protocol/wording.ts";
import type { MoveKind } from "./types.ts";

/** The agent that last served a group, and the epoch in which it did. */
export interface Tenure extends NodeIncarnation {
  readonly epoch: number;
}

/** An explanation of a move. Of two explanations, the one with more weight is reported. */
export interface Cause {
  readonly kind: MoveKind;
  readonly text: string;
  readonly weight: number;
  /** Clients may have lost the group before it stopped. */
  readonly isNetwork?: boolean;
}

/** The weight of a failure that explains a move completely. */
export const CERTAIN = 5;

/**
 * Returns the best explanation that the present state offers. Evidence disappears over time, for
 * example when a crashed node returns, so the caller asks repeatedly and keeps the best answer.
 */
export function causeNow(state: ReadonlyState, group: ReadonlyGroup, from: Tenure): Cause {
  const failover = (weight: number, text: string): Cause => ({ kind: "failover", text, weight });
  const planned = (weight: number, text: string): Cause => ({ kind: "switchover", text, weight });
  const network = (weight: number, text: string) => ({
    ...failover(weight, text),
    isNetwork: true,
  });
  const { node } = from;
  const record = knownGroup(state, group);
  const facts = gatherFacts(state, group);
  const before = factsOf(facts, node);
  const peer = state.membership.peers.get(node);
  const disk = group.volumes.find(({ name }) => before?.replicas[name]?.disk === "Diskless");
  const diskText = disk && `the disk of volume ${disk.name} on ${node} failed`;
  const to = record?.owner?.node ?? node;
  const lost = (to === node ? group.config.candidates : [to])
    .map((other) => whyLessConnected(facts, node, other)).find(Boolean);
  if (before?.alive && before.failed) {
    return failover(CERTAIN, `it failed on ${node}: ${failureText(before.failed)}`);
  }
  if (isSeized(state, group, from)) {
    if (peer !== undefined && peer.liveness !== "alive") {
      return failover(CERTAIN, `${node} stopped responding`);
    }
    if (peer !== undefined && peer.incarnation > from.incarnation) {
      return failover(CERTAIN, `the agent on ${node} restarted`);
    }
    if (lost && !diskText) return network(4, lost);
    return diskText ? failover(CERTAIN, diskText) : failover(4, `${node} lost its lease`);
  }
  if (before?.standby) return planned(3, `${node} is in standby mode`);
  if ((peer === undefined ? state.phase : peer.heartbeat?.phase) === "stopping") {
    return planned(3, `the agent on ${node} was stopped`);
  }
  if (to !== node && record?.wanted === to) return planned(3, "an administrator requested it");
  if (diskText) return failover(2, diskText);
  if (lost && to !== node) return network(3, lost);
  if (before?.rating.failed) return failover(2, `check ${before.rating.failed} failed on ${node}`);
  if ((factsOf(facts, to)?.rating.penalty ?? 0) < (before?.rating.penalty ?? 0)) {
    return failover(2, `a check failed on ${node}`);
  }
  if (to === node) return planned(0, `${node} released it`);
  if ((factsOf(facts, to)?.reaches ?? 0) > (before?.reaches ?? Infinity)) {
    return network(2, `${to} reaches more ping targets`);
  }
  if (riskOf(facts, node) > riskOf(facts, to)) return planned(2, `${node} is on battery`);
  return group.config.prefer[0] === to
    ? planned(1, `${to} is its preferred node`)
    : planned(0, `${node} released it`);
}

/** Whether the group is being taken from its owner, who has not released it. */
function isSeized(state: ReadonlyState, group: ReadonlyGroup, from: Tenure): boolean {
  if (
    from.node === state.self.node && (group.lease.frozenSince !== null || group.isStoppingByForce)
  ) {
    return true;
  }
  // An accepted failover proposal counts even if this voter's own lease timer has not expired yet.
  const { takes, value } = state.acceptor.accepted.get(group.register)?.proposal ?? {};
  if (takes?.epoch === from.epoch && value && "owner" in value && value.owner !== null) return true;
  // A voluntary release also ends the lease. Do not mistake it for a failure while it is accepted
  // but not yet known to be committed.
  if (value && "owner" in value && (value.owner === null || value.epoch > from.epoch)) return false;
  const record = knownGroup(state, group);
  return from.node !== state.self.node && record?.epoch === from.epoch && record.owner !== null &&
    ownerLostSince(state, group, record) !== null;
}
