/**
 * Determines which client interfaces of this node have a fault. Each node judges only itself and
 * states the result in its heartbeats, so that all nodes rank the candidates of a group alike.
 */
import {
  type ClientInterface,
  describeFaults,
  disconnections,
  type InterfaceFault,
  PING_MISSES,
  type StatedNetwork,
} from "../../../protocol/client_network.ts";
import {
  type ClusterState,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import { createOutage } from "../../state/network_state.ts";
import { isAlive, type Peer, type ReadonlyPeer } from "../../state/peer_state.ts";
import { reachOf } from "./node_stability.ts";

/** The ports of a switch that has rebooted may begin to forward this many milliseconds apart. */
export function recoveryTime({ timing }: ReadonlyState): number {
  return 10_000 + timing.deadtime;
}

/** Returns the part of the next heartbeat about this node's networks. */
export function statedNetwork(state: ReadonlyState): StatedNetwork {
  const hears: Record<string, (boolean | null)[]> = {};
  for (const peer of reachablePeers(state)) {
    hears[peer.node] = peer.links.map((_, link) => isHeard(state, peer, link));
  }
  const faults = state.network.faults.get(state.self.node) ?? [];
  const followsUsers = state.config.volumes.some(({ shared }) => shared);
  return { hears, ...(faults.length > 0 && { faults }), ...(followsUsers && { followsUsers }) };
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
    const { fault: before, isLogged } = outages.get(name) ?? {};
    const fault = judge(state, each);
    if (fault !== undefined) found.push({ name, links, groups, fault });
    if (fault === before) continue;
    requestHeartbeat(state);
    if (fault === undefined) {
      if (!isLogged) continue;
      const text = `Interface ${name} of ${node} no longer shows a fault`;
      logEvent(state, "info", "interface-up", text, { interface: name }, { node });
    } else if (fault !== "silent") {
      outages.get(name)!.isLogged = true;
      const text = `Node ${node} ${describeFaults(found.slice(-1))}, so clients cannot reach it`;
      logEvent(state, "warning", "interface-down", text, { interface: name }, { node });
    }
  }
  faults.set(node, found);
}

/** Whether an interface is silent, and the evidence that would make it isolated is still due. */
export function awaitsDiagnosis(state: ReadonlyState, own: ClientInterface): boolean {
  const outage = state.network.outages.get(own.name);
  if (outage?.fault !== "silent") return false;
  const pings = comparePings(state, own);
  if (pings === "better" || pings === "worse") return pings === "worse";
  const silence = state.now - outage.silentSince!;
  return pings === "equal" && silence < (PING_MISSES + 1) * state.config.cluster.pingInterval ||
    othersCommunicate(state, own);
}

/** Whether an interface has exchanged heartbeats with any peer since the given time. */
export function hasWorkedSince(state: ReadonlyState, own: ClientInterface, since: number): boolean {
  return reachablePeers(state).some((peer) =>
    own.links.some((link) =>
      (peer.links[link]?.lastHeard ?? -Infinity) >= since &&
      reportsHearing(peer, state.self.node, link)
    )
  );
}

function judge(state: ClusterState, own: ClientInterface): InterfaceFault["fault"] | undefined {
  const { network: { outages }, now, timing: { deadtime, keepalive } } = state;
  const isSilent = exchangesNothing(state, own);
  if (own.hasCarrier && !isSilent) return void outages.delete(own.name);
  // Links are declared down one deadtime after they have failed.
  const outage = outages.get(own.name) ?? createOutage(now - deadtime);
  outages.set(own.name, outage);
  const pings = comparePings(state, own);
  outage.silentSince = isSilent ? outage.silentSince ?? now : null;
  outage.pingsWorseSince = pings === "worse" ? outage.pingsWorseSince ?? now : null;
  if (!othersCommunicate(state, own)) outage.sharedAt = now;
  if (!own.hasCarrier) {
    // Silence proves nothing, so it does not count toward the length of a flap.
    if (outage.fault === "silent") outage.since = now;
    outage.isAlone = false;
    return outage.fault = "no-carrier";
  }
  // When a whole network fails, the other nodes need a moment to notice and report it.
  const isAlone = now - outage.silentSince! >= Math.max(1000, 3 * keepalive - deadtime / 2) &&
    now - outage.sharedAt >= recoveryTime(state);
  // The diagnosis outlasts its evidence, or the loss of the witness would invite the groups back.
  outage.isAlone = (isAlone || outage.isAlone) && pings !== "better";
  const isUnanswered = now - (outage.pingsWorseSince ?? now) >= state.config.cluster.pingSettle;
  return outage.fault = outage.isAlone || isUnanswered ? "isolated" : "silent";
}

function reachablePeers({ membership }: ReadonlyState): ReadonlyPeer[] {
  return [...membership.peers.values()].filter(isAlive);
}

/** A link is compared with the peer's other links, so that a dying peer is not taken for a cut. */
function isHeard({ timing }: ReadonlyState, peer: ReadonlyPeer, link: number): boolean | null {
  const heardAt = peer.links[link]?.lastHeard;
  if (heardAt === undefined) return null;
  const lag = peer.lastHeard! - (heardAt ?? -Infinity);
  if (lag < timing.deadtime / 2) return true;
  return Math.min(lag, peer.lastHeard! - peer.aliveSince) < timing.deadtime ? null : false;
}

function reportsHearing(
  peer: ReadonlyPeer | undefined,
  sender: string,
  link: number,
): boolean | null {
  return peer && isAlive(peer) ? peer.heartbeat?.network?.hears[sender]?.[link] ?? null : null;
}

/** Whether the interface should exchange heartbeats with some peer, but does so with none. */
function exchangesNothing(state: ReadonlyState, { links }: ClientInterface): boolean {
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
function othersCommunicate(state: ReadonlyState, { links }: ClientInterface): boolean {
  const peers = [...state.membership.peers.values()];
  return links.some((link) =>
    peers.some((one) =>
      peers.some((other) =>
        reportsHearing(one, other.node, link) && reportsHearing(other, one.node, link) !== false
      )
    )
  );
}

/**
 * Compares this node's ping results with those of the other candidates, because a gateway shows which
 * side of a cut has the clients. `worse`: only they reach a target. Null: there are no targets.
 */
function comparePings(
  state: ReadonlyState,
  { groups }: ClientInterface,
): "better" | "worse" | "equal" | null {
  const results = groups.flatMap((name) => {
    const { ping: all = [], candidates = [], resources = [] } = state.groups.get(name)?.config ??
      {};
    // The active node reaches the group's own addresses even without a network.
    const ping = all.filter((to) => !resources.some((it) => it.kind === "ip" && it.address === to));
    if (ping.length === 0) return [];
    const others = reachablePeers(state).filter(({ node }) => candidates.includes(node))
      .map(({ heartbeat }) => reachOf(ping, heartbeat?.reach ?? {}) ?? 0);
    return [{ own: reachOf(ping, state.reach), best: Math.max(0, ...others) }];
  });
  if (results.some(({ own, best }) => (own ?? 0) > best)) return "better";
  if (results.some(({ own, best }) => own === 0 && best > 0)) return "worse";
  return results.length > 0 ? "equal" : null;
}
