/**
 * Quorum mode `survivor`: two nodes that decided alone can reach each other again. Their records
 * may have diverged, in which case one record continues as a whole and the other is dropped.
 * `claims.ts` prefers the node that served the clients. A replica with diverged writes is kept
 * until an administrator discards it.
 *
 * @module
 */
import { compareBallots, sameBallot } from "../../protocol/ballot.ts";
import type { GroupRecord, Heartbeat, Proposal, RegisterName } from "../../protocol/messages.ts";
import {
  type ClusterState,
  isClusterRecord,
  logEvent,
  type ReadonlyState,
} from "../state/cluster_state.ts";
import { isServing } from "../state/group_state.ts";
import type { Peer } from "../state/peer_state.ts";
import { decidesApart } from "../state/quorum_policy.ts";
import type { AcceptedValue } from "../state/register_state.ts";
import { takerOf, weighClaims } from "./claims.ts";

type Side = NonNullable<AcceptedValue>;

/** Whether the promises show two records between which the nodes' claims cannot decide yet. */
export function awaitsClaims(
  state: ReadonlyState,
  register: RegisterName,
  counted: readonly AcceptedValue[],
): boolean {
  return decidesApart(state.config) &&
    byClaims(state, register, counted) === "undecided";
}

/** The side of the earlier epoch, if it has the better claim; null: the order of the records decides. */
function byClaims(
  state: ReadonlyState,
  register: RegisterName,
  counted: readonly AcceptedValue[],
): Side | "undecided" | null {
  const group = state.groups.get(register.slice("group:".length));
  const [one, other] = counted;
  if (register === "cluster" || !group || !one || !other) return null;
  const recordOf = ({ proposal }: Side) => proposal.value as GroupRecord;
  const [earlier, later] = recordOf(one).epoch < recordOf(other).epoch
    ? [one, other]
    : [other, one];
  const outcome = weighClaims(state, group, recordOf(earlier), recordOf(later));
  return outcome === "earlier" ? earlier : outcome === "later" ? null : outcome;
}

/**
 * Returns the record that both voters must adopt when their records differ, or null if they agree
 * or the mode is not `survivor`. If the records have diverged, its version exceeds both, so that
 * each node treats it as new.
 */
export function mergeRecords(
  state: ClusterState,
  register: RegisterName,
  counted: readonly AcceptedValue[],
): Proposal | null {
  if (!decidesApart(state.config) || counted.length < 2) return null;
  const sides = counted.filter((found) => found !== null);
  // The ballots decide about a third voter, so a node that has decided alone cancels its admission.
  const hasThirdVoter = sides.some(({ proposal: { value } }) =>
    isClusterRecord(value) && value.voters.length > 2
  );
  if (sides.length === 0 || hasThirdVoter) return null;
  const claimed = byClaims(state, register, counted);
  const best = claimed !== null && claimed !== "undecided"
    ? claimed
    : sides.reduce((one, other) => compareSides(state, one, other) >= 0 ? one : other);
  if (counted.every((found) => sameBallot(found?.ballot, best.ballot))) return null;
  const { value } = best.proposal;
  const others = sides.filter((side) => side !== best).map(({ proposal }) => proposal.value);
  const newest = others.reduce((most, { version }) => Math.max(most, version), 0);
  if (best === claimed) logEarlierEpochWins(state, register, value as GroupRecord);
  // No new version is needed if the losing record has a lower version or is identical.
  if (newest < value.version || others.every((other) => isSame(other, value))) {
    return withoutTakes(best.proposal);
  }
  logEvent(
    state,
    "info",
    "reunion",
    `The cluster state (${register}) diverged between the two nodes, and one version was chosen`,
    {
      version: value.version,
      other: newest,
      by: best.ballot.node,
    },
    register === "cluster" ? {} : { group: register.slice("group:".length) },
  );
  return { value: { ...value, version: newest + 1 } };
}

function logEarlierEpochWins(
  state: ClusterState,
  register: RegisterName,
  record: GroupRecord,
): void {
  const group = register.slice("group:".length);
  const node = takerOf(state, record);
  const text = `Group ${group} stays on ${node}, because the other node acknowledged no write or ` +
    "did not finish starting during the partition";
  logEvent(state, "info", "reunion", text, { epoch: record.epoch }, { group, node });
}

/** Compares two values deeply, ignoring the order of their keys. */
function isSame(one: unknown, other: unknown): boolean {
  if (typeof one !== "object" || typeof other !== "object" || one === null || other === null) {
    return one === other;
  }
  const keys = Object.keys(one);
  return keys.length === Object.keys(other).length &&
    keys.every((key) =>
      Object.hasOwn(other, key) &&
      isSame((one as Record<string, unknown>)[key], (other as Record<string, unknown>)[key])
    );
}

/**
 * Removes `takes`, which referred to a lease from before the partition and no longer matters once
 * the nodes can reach each other.
 */
function withoutTakes({ value }: Proposal): Proposal {
  return { value };
}

/**
 * Compares two diverged records; the greater one wins. The higher epoch wins first. Within an
 * epoch, the record that the owner wrote wins, even a release, because only the owner knows which
 * replicas lack writes. The version and then the ballot break ties. Two owners never use the same
 * epoch (see `groups/record/record_changes.ts`).
 */
function compareSides(state: ReadonlyState, one: Side, other: Side): number {
  const a = one.proposal.value;
  const b = other.proposal.value;
  if (!isClusterRecord(a) && !isClusterRecord(b)) {
    if (a.epoch !== b.epoch) return a.epoch - b.epoch;
    const owner = takerOf(state, a.owner === null ? b : a);
    const byOwner = Number(one.ballot.node === owner) - Number(other.ballot.node === owner);
    if (byOwner !== 0) return byOwner;
  }
  return a.version - b.version || compareBallots(one.ballot, other.ballot);
}

/**
 * Logs a split brain if the peer is serving a group that this node also serves. Their data may have
 * diverged.
 */
export function logSplitBrain(state: ClusterState, peer: Peer, { asks }: Heartbeat): void {
  if (!decidesApart(state.config)) return;
  for (const group of state.groups.values()) {
    const { name } = group.config;
    const epoch = asks[name];
    if (epoch === undefined || !isServing(group) || group.phase === "taken") continue;
    const key = `${peer.node} ${peer.incarnation} ${epoch} ${group.epoch}`;
    if (group.loggedSplitBrain === key) continue;
    group.loggedSplitBrain = key;
    const [volume] = group.volumes;
    const ways = volume === undefined
      ? "One node is now stopping the group"
      : "One node is now stopping the group and keeps its data. If both nodes have written, " +
        `compare them with "bascule volume status ${volume.name}". Then run "bascule volume ` +
        `discard ${volume.name}" on the node whose changes you want to DISCARD`;
    const text =
      `SPLIT BRAIN: group ${name} is running on both ${state.self.node} and ${peer.node}, ` +
      `because the nodes could not reach each other. ${ways}`;
    logEvent(state, "error", "split-brain", text, { epoch: group.epoch, other: epoch }, {
      group: name,
    });
  }
}
