/** Derives from the cluster state what this node's requests to an endpoint can prove. */
import {
  isAlive,
  knownGroup,
  reachOf,
  type ReadonlyGroup,
  type ReadonlyPeer,
  type ReadonlyState,
  runsAt,
} from "../../cluster/queries.ts";
import { disconnections } from "../../protocol/client_network.ts";
import type { GroupConfig } from "../../config/types.ts";
import type { Evidence, Vantage } from "../../status/endpoints/result_queue.ts";

/** The milliseconds, in addition to deadtime, that ping targets or fencing need to settle a doubt. */
const SETTLED_WITHIN = 30_000;

/** Whether a node must be on the network of the group's clients. Any other node may lack a route. */
export function isOnClientNetwork({ candidates, resources }: GroupConfig, node: string): boolean {
  return candidates.includes(node) && resources.some(({ kind }) => kind === "ip");
}

/**
 * Returns null if this node makes no requests. A request from the active node does not cross the
 * network, so it is only the last resort.
 */
export function vantageOf(
  state: ReadonlyState,
  group: ReadonlyGroup,
  isObserved: boolean,
): Vantage | null {
  const faults = state.network.faults.get(state.self.node) ?? [];
  if (knownGroup(state, group)?.stopped) return null;
  const isConnected = disconnections(faults, [group.config.name]).length === 0;
  if (group.phase === "idle") return isConnected ? "remote" : null;
  if (!isConnected) return "disconnected";
  if (isObserved) return null;
  return faults.some(({ groups }) => groups.includes(group.config.name)) ? "uncertain" : "local";
}

/** Whether the cluster has no reason to expect an outage. */
export function isSteady(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const node = runsAt(state, group);
  return node === state.self.node || state.membership.peers.get(node ?? "")?.liveness === "alive";
}

/** The epoch in which another node is running the group, or null if none is. */
export function remoteEpoch(state: ReadonlyState, group: ReadonlyGroup): number | null {
  const node = runsAt(state, group);
  return node === null || node === state.self.node ? null : knownGroup(state, group)!.epoch;
}

/** Returns what is known about the cause if a request gets no answer now. */
export function evidenceOf(state: ReadonlyState, group: ReadonlyGroup): Evidence {
  const { now, timing: { keepalive, deadtime } } = state;
  const isRecent = (at: number) => now - at < 2 * keepalive;
  const peers = [...state.membership.peers.values()].filter(isAlive);
  const active = peers.find(({ node }) => node === knownGroup(state, group)?.owner?.node);
  const heardAt = Math.max(...peers.map((peer) => exchangedAt(state, group, peer)));
  const hasQuorum = state.quorumSince !== null;
  return {
    connectedAt: isRecent(heardAt) && !pingsWorse(state, group, active) ? heardAt : null,
    // A node that is cut off loses its peers one by one, and may lose the active node first.
    blamesActive: active === undefined
      ? hasQuorum && peers.every(({ lastHeard }) => isRecent(lastHeard!))
      : disconnections(state.network.faults.get(active.node), [group.config.name]).length > 0,
    hasQuorum,
    patience: deadtime + SETTLED_WITHIN,
  };
}

/** When heartbeats last passed between this node and a peer on the way that the requests take. */
function exchangedAt(
  { network, self }: ReadonlyState,
  { config }: ReadonlyGroup,
  peer: ReadonlyPeer,
): number {
  const hears = peer.heartbeat?.network?.hears[self.node];
  const times = peer.links.map(({ lastHeard }, link) =>
    hears === undefined || hears[link] ? lastHeard ?? -Infinity : -Infinity
  );
  const own = network.interfaces.filter(({ groups }) => groups.includes(config.name));
  // A witness does not know which of its links shares that way, so all of them must work.
  const used = times.filter((_, link) => peer.links[link]!.lastHeard !== null);
  if (own.length === 0) return Math.min(peer.lastHeard!, ...used);
  const linked = own.filter(({ links }) => links.length > 0)
    .map(({ links }) => Math.max(...links.map((link) => times[link] ?? -Infinity)));
  return Math.min(peer.lastHeard!, ...linked);
}

function pingsWorse(
  { reach }: ReadonlyState,
  { config: { ping } }: ReadonlyGroup,
  active?: ReadonlyPeer,
): boolean {
  return (reachOf(ping, reach) ?? Infinity) < (reachOf(ping, active?.heartbeat?.reach ?? {}) ?? 0);
}
