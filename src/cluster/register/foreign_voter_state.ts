/**
 * Detects voters that remember a cluster which the other nodes do not know. Either a machine kept
 * its state from another cluster, or most voters lost their state, for example by being
 * reinstalled. Replicas that still hold data indicate which case applies, and an administrator must
 * resolve it.
 *
 * @module
 */
import type { ReplicaHealth } from "../../protocol/messages.ts";
import { knownCluster, type ReadonlyState } from "../state/cluster_state.ts";
import { isAlive } from "../state/peer_state.ts";
import { needsMajority } from "../state/quorum_policy.ts";
import { ownVotersVersion } from "./own_voter.ts";

/** The nodes that have a cluster state (`remember`) and the nodes that have none (`blank`). */
export interface ForeignVoterState {
  readonly remember: readonly string[];
  readonly blank: readonly string[];
  /**
   * The replica with the highest epoch on the blank nodes, or null if none of their replicas was
   * ever used.
   */
  readonly kept: { readonly node: string; readonly volume: string } | null;
  /** The blank nodes that have a replica that is unreadable or a copy. */
  readonly unread: readonly string[];
}

/**
 * Detects that at least half of the nodes have no cluster state while others have one. Returns null
 * while a node is unreachable or a majority has its state, because the cluster may then recover
 * automatically.
 */
export function foreignVoterState(state: ReadonlyState): ForeignVoterState | null {
  const { timing, allHeardAt, now, config: { nodes } } = state;
  if (!needsMajority(state.config) || knownCluster(state) !== null) return null;
  if (allHeardAt === null || now - allHeardAt < 2 * timing.deadtime) return null;
  const versions = nodes.map(({ name }) => ({ name, version: statedVersion(state, name) }));
  if (versions.some(({ version }) => version === null)) return null;
  const remember = versions.filter(({ version }) => version! > 0).map(({ name }) => name);
  const blank = versions.filter(({ version }) => version === 0).map(({ name }) => name);
  if (remember.length === 0 || blank.length < remember.length) return null;
  const unread = blank.filter((node) =>
    state.config.volumes.some(({ name, replicas }) =>
      replicas.some((replica) => replica.node === node) &&
      (replicasOf(state, node)[name]?.replicaId ?? "") === ""
    )
  );
  return { remember, blank, kept: keptBy(state, blank), unread };
}

function replicasOf(state: ReadonlyState, node: string): Readonly<Record<string, ReplicaHealth>> {
  return node === state.self.node
    ? Object.fromEntries(state.replicas)
    : state.membership.peers.get(node)?.heartbeat?.replicas ?? {};
}

function keptBy(state: ReadonlyState, nodes: readonly string[]): ForeignVoterState["kept"] {
  const found = nodes.flatMap((node) => {
    return Object.entries(replicasOf(state, node)).map(([volume, { epoch }]) => ({
      node,
      volume,
      epoch,
    }));
  });
  const [newest] = found.filter(({ epoch }) => epoch > 0).sort((a, b) => b.epoch - a.epoch);
  return newest ?? null;
}

/** Returns the instructions for the administrator. */
export function remedyOf({ remember, blank, kept, unread }: ForeignVoterState): string {
  const has = remember.length === 1 ? "has" : "have";
  const [who, others] = [remember.join(", "), blank.join(", ")];
  if (kept !== null) {
    const its = blank.length === 1
      ? "has lost its cluster state but kept its"
      : "have lost their cluster state but kept their";
    return `${others} ${its} data; only ${who} still ${has} the cluster state. To continue ` +
      `with the data on ${kept.node}, run "bascule volume promote ${kept.volume} ` +
      `--force" on ${kept.node}`;
  }
  const state = `${who} ${has} the state of a cluster that is unknown to ${others}`;
  // Do not advise discarding the voter state yet, because it may be the only record of which
  // replica is newest.
  if (unread.length > 0) {
    return `${state}, and a replica cannot be opened on ${
      unread.join(", ")
    }. Run "bascule status" ` +
      `on ${unread.join(", ")} for the reason, and fix that problem first`;
  }
  return `${state}. On ${who}, stop the agent, move voter.log and voter.mark out of the state ` +
    "directory, and start the agent again";
}

/**
 * Returns a message that names the nodes for which a new cluster is waiting, or null. All nodes
 * must be reachable once, because a missing node could hold a cluster state that the others have
 * lost.
 */
export function formationProblem(state: ReadonlyState): string | null {
  if (knownCluster(state) !== null) return null;
  const versions = state.config.nodes.map(({ name }) =>
    [name, statedVersion(state, name)] as const
  );
  const missing = versions.filter(([, version]) => version === null).map(([name]) => name);
  if (missing.length === 0 || versions.some(([, version]) => version !== null && version > 0)) {
    return null;
  }
  const have = missing.length === 1 ? "has" : "have";
  return `${missing.join(", ")} ${have} not been reachable yet. A new cluster can only form when ` +
    "all of its nodes are online at the same time";
}

/**
 * For a node without a quorum, returns a message if a reachable node has no voter state and the
 * voters that could admit it are unreachable. Returns null otherwise.
 */
export function admissionProblem(state: ReadonlyState): string | null {
  const { nodes } = state.config;
  const stating = (version: number | null) =>
    nodes.map(({ name }) => name).filter((name) => statedVersion(state, name) === version);
  const [blank, away] = [stating(0), stating(null)];
  const remember = nodes.length - blank.length - away.length;
  if (!needsMajority(state.config) || [remember, blank.length, away.length].includes(0)) {
    return null;
  }
  const has = blank.length === 1 ? "has" : "have";
  return `${
    blank.join(", ")
  } ${has} a new or lost cluster state and cannot vote until admitted by ` +
    `a majority of the other voters. Bring ${away.join(", ")} back online`;
}

function statedVersion(state: ReadonlyState, node: string): number | null {
  if (node === state.self.node) return ownVotersVersion(state);
  const peer = state.membership.peers.get(node);
  return peer && isAlive(peer) ? peer.heartbeat?.votersVersion ?? null : null;
}
