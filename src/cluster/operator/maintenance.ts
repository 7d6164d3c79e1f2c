/** Whether maintenance may end. */
import { acceptedCluster } from "../register/own_voter.ts";
import { needsRead } from "../register/proposer.ts";
import { type ClusterState, knownGroup } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import { isAlive, type Peer } from "../state/peer_state.ts";

/**
 * In maintenance a group outlives its agent, so the end of a lease does not prove that the group has
 * stopped. Every owner must therefore be heard after the command was given. Null: all of them were.
 */
export function objectionToEnd(state: ClusterState, { at }: PendingCommand): Progress | null {
  const { now, self, timing: { deadtime } } = state;
  // The peer has been fenced, or has stopped cleanly. The known record may not show that yet.
  if (state.fencing.lent || acceptedCluster(state.acceptor)?.solo === self.node) return null;
  const silent = new Map<Peer, string[]>();
  for (const [name, group] of state.groups) {
    // A register that cannot be read must not keep the cluster in maintenance.
    if (needsRead(state.registers.get(group.register)!) && now - at < 2 * deadtime) {
      return "waiting";
    }
    const peer = state.membership.peers.get(knownGroup(state, group)?.owner?.node ?? "");
    if (peer === undefined || (peer.lastHeard ?? -Infinity) > at) continue;
    silent.set(peer, [...silent.get(peer) ?? [], name]);
  }
  if (silent.size === 0) return null;
  if ([...silent.keys()].some(isAlive) || now - state.startedAt < deadtime) return "waiting";
  const owners = [...silent].map(([{ node }, names]) =>
    `${node} is unreachable and may still be running ${names.join(", ")}`
  );
  const nodes = [...silent.keys()].map(({ node }) => node).join(" and ");
  const error = `maintenance is still on: ${owners.join("; ")}. Ending maintenance now could ` +
    `start a second copy on another node. Start the agent on ${nodes}, or restore the network, ` +
    `and run "bascule maintenance off" again. If you have verified that the services are not ` +
    `running on ${nodes}, run "bascule maintenance off --force"`;
  return { done: true, error };
}
