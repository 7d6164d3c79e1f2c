/** Checks whether maintenance mode may end. */
import { isInstance } from "../../config/constraints/instances.ts";
import { providesVolume } from "../../config/constraints/kind_traits.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { isUnleased } from "../groups/lease/lease_enforcement.ts";
import { acceptedCluster } from "../register/own_voter.ts";
import { needsRead } from "../register/proposer.ts";
import { remnantsOn } from "../register/remnants.ts";
import {
  type ClusterState,
  knownCluster,
  knownGroup,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import type { DeepReadonly } from "../state/deep_readonly.ts";
import type { Group } from "../state/group_state.ts";
import { isAlive, isMutuallyReachable, type ReadonlyPeer } from "../state/peer_state.ts";
import { expectsFence } from "../voters/fencing.ts";

/**
 * In maintenance mode a group outlives its agent, and an owner may never learn that the mode has
 * ended. Every owner must therefore confirm first that it enforces its leases again. Returns null
 * when all of them have, and every other node that may have a stray copy is able to search for it.
 */
export function confirmEndWithOwners(
  state: ClusterState,
  pending: PendingCommand,
): Progress | null {
  const { now, self, timing, membership: { peers } } = state;
  const { at } = pending;
  // The peer has been fenced, or has stopped cleanly. The known record may not show that yet.
  if (state.fencing.lent || acceptedCluster(state.acceptor)?.solo === self.node) return null;
  // A register that cannot be read must not keep the cluster in maintenance.
  const isUnread = ({ register }: Group) => needsRead(state.registers.get(register)!);
  if ([...state.groups.values()].some(isUnread) && now - at < 2 * timing.deadtime) return "waiting";
  const owned = groupsByOwner(state);
  const owners = [...peers.values()].filter(({ node }) => owned.has(node));
  const suspects = new Map([...unsearchedGroups(state), ...owned]);
  const asked = [...peers.values()].filter(({ node }) => suspects.has(node));
  const silent = asked.filter((peer) => !isMutuallyReachable(peer, timing));
  if (silent.length > 0) {
    if (now - state.startedAt < timing.deadtime || expectsFence(state)) return "waiting";
    return refusal(state, pending, unreachableText(state, silent, suspects));
  }
  // The request stops services, so it is not made if the command is about to be refused.
  if (asked.some(({ answeredAt }) => answeredAt <= at)) return "waiting";
  if (!pending.endsMaintenance) requestHeartbeat(state);
  pending.endsMaintenance = true;
  const awaited = owners.filter((peer) => !hasConfirmed(state, peer)).map(({ node }) => node);
  if (owned.has(self.node) && isUnleased(state)) awaited.push(self.node);
  if (awaited.length === 0) return null;
  if (now < pending.deadline) return "waiting";
  const nodes = awaited.join(" and ");
  const text = `services may still be running unmonitored on ${nodes}. Check "bascule status" ` +
    `on ${nodes}, and run "bascule maintenance off" again`;
  return refusal(state, pending, text);
}

function hasConfirmed(state: ReadonlyState, { heartbeat }: ReadonlyPeer): boolean {
  return heartbeat !== null && !heartbeat.unleased &&
    (heartbeat.known["cluster"]?.version ?? 0) >= knownCluster(state)!.version;
}

function refusal(
  state: ReadonlyState,
  { proposed }: DeepReadonly<PendingCommand>,
  reason: string,
): Progress {
  if (!proposed) return { done: true, error: `maintenance mode is still on: ${reason}` };
  // A change that was proposed may yet be chosen, so it cannot be reported as refused.
  const register = state.registers.get("cluster")!;
  if (register.attempt !== null || needsRead(register)) return "waiting";
  return { done: true, error: `the end of maintenance mode is not confirmed: ${reason}` };
}

function unreachableText(
  { self }: ReadonlyState,
  silent: readonly ReadonlyPeer[],
  owned: ReadonlyMap<string, readonly string[]>,
): string {
  const owners = silent.map((peer) => {
    const why = isAlive(peer) ? `receives no heartbeats from ${self.node}` : "is unreachable";
    return `${peer.node} ${why} and may still be running ${owned.get(peer.node)!.join(", ")}`;
  });
  const nodes = silent.map(({ node }) => node).join(" and ");
  return `${owners.join("; ")}. Ending maintenance mode now could ` +
    `start a second copy on another node. Start the agent on ${nodes}, or restore the network, ` +
    'and run "bascule maintenance off" again. If you have verified that the services are not ' +
    `running on ${nodes}, run "bascule maintenance off --force"`;
}

/**
 * The groups that an administrator may have started on each peer, unless the peer's agent ended before
 * maintenance mode began or has searched its machine at its shutdown.
 */
export function unsearchedGroups(state: ReadonlyState): Map<string, string[]> {
  const found = new Map<string, string[]>();
  const version = knownCluster(state)?.version ?? Infinity;
  for (const { node, heartbeat } of state.membership.peers.values()) {
    // A running agent also omits `unleased` while it enforces its leases for a request.
    const knowsMode = (heartbeat?.known["cluster"]?.version ?? 0) >= version;
    if (heartbeat && !heartbeat.unleased && (heartbeat.phase === "stopping" || !knowsMode)) {
      continue;
    }
    const possible = state.config.groups.filter(({ name, candidates, resources }) =>
      candidates.includes(node) && !isInstance(name) &&
      resources.some(({ kind }) => !providesVolume(kind))
    ).map(({ name }) => name);
    const names = new Set([...possible, ...remnantsOn(state, node).map(({ group }) => group)]);
    if (names.size > 0) found.set(node, [...names]);
  }
  return found;
}

function groupsByOwner(state: ReadonlyState): Map<string, string[]> {
  const owned = new Map<string, string[]>();
  for (const [name, record] of recordsOfGroups(state)) {
    // No other node would start a second copy of an instance.
    if (isInstance(name) && state.groups.has(name)) continue;
    const node = record?.owner?.node;
    if (node !== undefined) owned.set(node, [...owned.get(node) ?? [], name]);
  }
  return owned;
}

/**
 * Includes the owners of groups that only an earlier configuration has, because an unreachable node
 * may still be running it.
 */
function recordsOfGroups(state: ReadonlyState): Map<string, GroupRecord | null> {
  const records = new Map<string, GroupRecord | null>();
  for (const [name, group] of state.groups) records.set(name, knownGroup(state, group));
  for (const [register, { proposal }] of state.acceptor.accepted) {
    const name = register.slice("group:".length);
    if (register === "cluster" || records.has(name)) continue;
    records.set(name, proposal.value as GroupRecord);
  }
  return records;
}
