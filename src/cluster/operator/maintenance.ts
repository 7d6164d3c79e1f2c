/** Checks whether maintenance mode may end. */
import type { GroupRecord } from "../protocol/messages.ts";
import { acceptedCluster } from "../register/own_voter.ts";
import { needsRead } from "../register/proposer.ts";
import { type ClusterState, knownGroup } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import type { Group } from "../state/group_state.ts";
import { isAlive, type Peer } from "../state/peer_state.ts";
import { isInstance } from "../../config/ties/instances.ts";

/**
 * In maintenance a group outlives its agent, so the end of a lease does not prove that the group has
 * stopped. Every owner must therefore be heard after the command was given. Null: all of them were.
 */
export function objectionToEnd(state: ClusterState, { at }: PendingCommand): Progress | null {
  const { now, self, timing: { deadtime } } = state;
  // The peer has been fenced, or has stopped cleanly. The known record may not show that yet.
  if (state.fencing.lent || acceptedCluster(state.acceptor)?.solo === self.node) return null;
  const silent = new Map<Peer, string[]>();
  // A register that cannot be read must not keep the cluster in maintenance.
  const isUnread = ({ register }: Group) => needsRead(state.registers.get(register)!);
  if ([...state.groups.values()].some(isUnread) && now - at < 2 * deadtime) return "waiting";
  for (const [name, record] of recordsOfGroups(state)) {
    // No other node would start a second copy of an instance.
    if (isInstance(name) && state.groups.has(name)) continue;
    const peer = state.membership.peers.get(record?.owner?.node ?? "");
    if (peer === undefined || (peer.lastHeard ?? -Infinity) > at) continue;
    silent.set(peer, [...silent.get(peer) ?? [], name]);
  }
  if (silent.size === 0) return null;
  if ([...silent.keys()].some(isAlive) || now - state.startedAt < deadtime) return "waiting";
  const owners = [...silent].map(([{ node }, names]) =>
    `${node} is unreachable and may still be running ${names.join(", ")}`
  );
  const nodes = [...silent.keys()].map(({ node }) => node).join(" and ");
  const error =
    `maintenance mode is still on: ${owners.join("; ")}. Ending maintenance mode now could ` +
    `start a second copy on another node. Start the agent on ${nodes}, or restore the network, ` +
    'and run "bascule maintenance off" again. If you have verified that the services are not ' +
    `running on ${nodes}, run "bascule maintenance off --force"`;
  return { done: true, error };
}

/** Also those of groups that only an earlier file names, because a silent node may still run that. */
function recordsOfGroups(state: ClusterState): Map<string, GroupRecord | null> {
  const records = new Map<string, GroupRecord | null>();
  for (const [name, group] of state.groups) records.set(name, knownGroup(state, group));
  for (const [register, { proposal }] of state.acceptor.accepted) {
    const name = register.slice("group:".length);
    if (register === "cluster" || records.has(name)) continue;
    records.set(name, proposal.value as GroupRecord);
  }
  return records;
}
