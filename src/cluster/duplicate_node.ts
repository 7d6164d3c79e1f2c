/**
 * Detects two machines that use one node name, as after a clone or a restore. A newer agent process
 * of a node is accepted immediately if the previous one has ended. If the previous process is still
 * sending heartbeats, the newer one is on another machine, and the machine that was serving
 * continues.
 */
import type { Frame, Heartbeat } from "../protocol/messages.ts";
import { type ClusterState, logEvent } from "./state/cluster_state.ts";
import type { Peer } from "./state/peer_state.ts";

/**
 * A newer agent process replaces the current one once that has been silent for this multiple of
 * `keepalive`.
 */
const SILENT = 1.5;

/**
 * Whether to reject a higher incarnation as a possible second machine, because the current one is
 * still sending. Once both have been seen running together, the current one must be silent for a
 * full `deadtime`.
 */
export function rejectSecondMachine(
  state: ClusterState,
  peer: Peer,
  { incarnation }: Frame,
): boolean {
  const { now, timing: { keepalive, deadtime } } = state;
  const { lastHeard, heartbeat } = peer;
  if (heartbeat === null || lastHeard === null || heartbeat.phase === "stopping") return false;
  // Judge each new incarnation separately, because it may be a restart of the original machine.
  if (peer.second?.incarnation !== incarnation) {
    peer.second = { incarnation, since: now, proven: false, told: false };
  }
  const { second } = peer;
  const { proven } = second;
  if (now - lastHeard >= (proven ? deadtime : SILENT * keepalive)) return false;
  state.membership.counters.secondMachine++;
  if (proven && !second.told) {
    second.told = true;
    const text = `Two machines are running as node ${peer.node}; one is probably a clone. ` +
      `${state.self.node} accepts the first and rejects the heartbeats of the second. Stop the ` +
      "agent on the clone, or give the clone its own node name";
    const known = { run: peer.incarnation, later: incarnation };
    logEvent(state, "error", "two-machines", text, known, { node: peer.node });
  }
  return true;
}

/**
 * Confirms a second machine if the current agent process is still sending well after a newer one
 * appeared. Earlier frames may merely have been in transit.
 */
export function confirmSecondMachine(
  { now, timing: { keepalive } }: ClusterState,
  peer: Peer,
): void {
  const { second } = peer;
  if (second !== null && now - second.since >= SILENT * keepalive) second.proven = true;
}

/**
 * Logs an error if a peer's heartbeat shows that it accepts a different agent under this node's
 * name. This agent would otherwise never learn why it is ignored.
 */
export function logDuplicateSelf(state: ClusterState, { node }: Peer, { heard }: Heartbeat): void {
  const { self, membership, now, startedAt, timing } = state;
  const other = heard[self.node];
  if (other === undefined || other.incarnation === self.incarnation) return;
  const known = { run: self.incarnation, heard: other.incarnation };
  if (other.incarnation < self.incarnation) {
    const { earlierSelf: earlier } = membership;
    if (now - startedAt < timing.deadtime) return;
    if (earlier?.incarnation !== other.incarnation) {
      membership.earlierSelf = { ...other, since: now, told: false };
    } else if (!earlier.told && other.seq > earlier.seq && now - earlier.since >= timing.deadtime) {
      // The evidence must span `deadtime`, because frames that queued up during a pause arrive
      // together and may refer to this node's previous process.
      earlier.told = true;
      const text =
        `${node} rejects this agent of ${self.node}, because another machine was already ` +
        `running as ${self.node}. Stop the agent on the machine that logged this message, or ` +
        "give that machine its own node name";
      logEvent(state, "error", "earlier-run", text, known, { node });
    }
    return;
  }
  if (other.incarnation <= membership.laterSelf) return;
  membership.laterSelf = other.incarnation;
  const text =
    `${node} rejects the agent on ${self.node}, because it has seen a newer agent process with ` +
    `that node name. Either a second machine is running as ${self.node}, or the clock of ` +
    `${self.node} was set back and its state directory was lost. In the second case, stop the ` +
    `agent on ${self.node}, write ${other.incarnation} to the file "incarnation" in its state ` +
    "directory, and start the agent";
  logEvent(state, "error", "later-run", text, known, { node });
}

/** Forgets a rejected agent process, because a newer process of the peer has been accepted. */
export function forgetSecondMachine(peer: Peer): void {
  peer.second = null;
}
