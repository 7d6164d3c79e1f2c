/**
 * Determines which client interfaces of this node have a fault. Each node judges only itself and
 * states the result in its heartbeats, so that all nodes rank the candidates of a group alike.
 */
import {
  type ClientInterface,
  describeFaults,
  disconnections,
  type InterfaceFault,
  type StatedNetwork,
} from "../protocol/client_network.ts";
import { type ClusterState, note } from "../state/cluster_state.ts";
import { isAlive, type Peer } from "../state/peer_state.ts";
import { reachOf } from "./calm.ts";

/** The ports of a switch that has rebooted may begin to forward this many milliseconds apart. */
export function recoveryTime({ timing }: ClusterState): number {
  return 10_000 + timing.deadtime;
}

/** Returns the part of the next heartbeat about this node's networks. */
export function statedNetwork(state: ClusterState): StatedNetwork {
  const hears: Record<string, (boolean | null)[]> = {};
  for (const peer of reachablePeers(state)) {
    hears[peer.node] = peer.links.map((_, link) => isHeard(state, peer, link));
  }
  const faults = state.network.faults.get(state.self.node) ?? [];
  return faults.length === 0 ? { hears } : { hears, faults };
}

/** Stores the faults that a peer reports, and remembers when it has recovered from one. */
export function hearNetwork({ network, now }: ClusterState, { node, heartbeat }: Peer): void {
  const [before, faults] = [network.faults.get(node) ?? [], heartbeat?.network?.faults ?? []];
  for (const group of before.flatMap(({ groups }) => groups)) {
    if (disconnections(faults, [group]).length < disconnections(before, [group]).length) {
      network.recoveredAt.set(`${node} ${group}`, now);
    }
  }
  network.faults.set(node, faults);
}

/** Judges every client interface of this node, and logs the changes. */
export function driveInterfaces(state: ClusterState): void {
  const { network: { interfaces, outages, faults }, self: { node } } = state;
  for (const name of outages.keys()) {
    if (!interfaces.some((each) => each.name === name)) outages.delete(name);
  }
  const found: InterfaceFault[] = [];
  for (const each of interfaces) {
    const { name, links, groups } = each;
    const before = outages.get(name)?.fault;
    const fault = judge(state, each);
    if (fault !== undefined) found.push({ name, links, groups, fault });
    if (fault === before) continue;
    state.urgent = true;
    if (fault === undefined) {
      const text = `Interface ${name} of ${node} no longer shows a fault`;
      note(state, "info", "interface-up", text, { interface: name }, { node });
    } else if (fault !== "silent") {
      const text = `Node ${node} ${describeFaults(found.slice(-1))}, so clients cannot reach it`;
      note(state, "warning", "interface-down", text, { interface: name }, { node });
    }
  }
  faults.set(node, found);
}

function judge(state: ClusterState, own: ClientInterface): InterfaceFault["fault"] | undefined {
  const { network: { outages }, now, timing: { deadtime, keepalive } } = state;
  const isSilent = exchangesNothing(state, own);
  if (own.hasCarrier && !isSilent) return void outages.delete(own.name);
  // Links are declared down one deadtime after they have failed.
  const since = isSilent ? now - deadtime : now;
  const outage = outages.get(own.name) ??
    { fault: "silent", since, silentSince: null, sharedAt: -Infinity };
  outages.set(own.name, outage);
  outage.silentSince = isSilent ? outage.silentSince ?? now : null;
  if (!othersCommunicate(state, own)) outage.sharedAt = now;
  if (!own.hasCarrier) return outage.fault = "no-carrier";
  // When a whole network fails, the other nodes need a moment to notice and report it.
  const isAlone = now - outage.silentSince! >= Math.max(1000, 3 * keepalive - deadtime / 2) &&
    now - outage.sharedAt >= recoveryTime(state);
  // The verdict outlasts its evidence, or the loss of the witness would invite the groups back.
  const isIsolated = (isAlone || outage.fault === "isolated") && !pingsBetter(state, own);
  return outage.fault = isIsolated ? "isolated" : "silent";
}

function reachablePeers({ membership }: ClusterState): Peer[] {
  return [...membership.peers.values()].filter(isAlive);
}

/** A link is compared with the peer's other links, so that a dying peer is not taken for a cut. */
function isHeard({ timing }: ClusterState, peer: Peer, link: number): boolean | null {
  const heardAt = peer.links[link]?.lastHeard;
  if (heardAt === undefined) return null;
  const lag = peer.lastHeard! - (heardAt ?? -Infinity);
  if (lag < timing.deadtime / 2) return true;
  return Math.min(lag, peer.lastHeard! - peer.aliveSince) < timing.deadtime ? null : false;
}

function reportsHearing(peer: Peer | undefined, sender: string, link: number): boolean | null {
  return peer && isAlive(peer) ? peer.heartbeat?.network?.hears[sender]?.[link] ?? null : null;
}

/** Whether the interface should exchange heartbeats with some peer, but does so with none. */
function exchangesNothing(state: ClusterState, { links }: ClientInterface): boolean {
  let isMissing = false;
  for (const link of links) {
    for (const peer of reachablePeers(state)) {
      const works = reportsHearing(peer, state.self.node, link) !== false &&
        isHeard(state, peer, link);
      if (works) return false;
      const isExplained = state.network.faults.get(peer.node)
        ?.some(({ fault, links }) => fault === "no-carrier" && links.includes(link));
      isMissing ||= works === false && !isExplained;
    }
  }
  return isMissing;
}

/** Whether two other nodes exchange heartbeats on the network of the interface. */
function othersCommunicate(state: ClusterState, { links }: ClientInterface): boolean {
  const peers = [...state.membership.peers.values()];
  return links.some((link) =>
    peers.some((one) =>
      peers.some((other) =>
        reportsHearing(one, other.node, link) && reportsHearing(other, one.node, link) !== false
      )
    )
  );
}

/** If only this node reaches the gateway, the other nodes are the ones that are cut off. */
function pingsBetter(state: ClusterState, { groups }: ClientInterface): boolean {
  return groups.some((name) => {
    const { ping = [], candidates = [] } = state.groups.get(name)?.config ?? {};
    const others = reachablePeers(state).filter(({ node }) => candidates.includes(node))
      .map(({ heartbeat }) => reachOf(ping, heartbeat?.reach ?? {}) ?? 0);
    return (reachOf(ping, state.reach) ?? 0) > Math.max(0, ...others);
  });
}
