/**
 * Detects two machines that use one node name, as after a clone or a restore. A newer agent process
 * of a node is accepted immediately if the previous one has ended. If the previous process is still
 * sending heartbeats, the newer one is on another machine, and the machine that was serving
 * continues.
 */
import type { Frame, Heartbeat } from "../protocol/messages.ts";
import { type ClusterState, note } from "./state/cluster_state.ts";
import type { Peer } from "./state/peer_state.ts";

/** A run is over when it was silent for so many times keepalive and a later one is heard. */
const SILENT = 1.5;

/**
 * Whether a later run is another machine's, as far as can be seen: the present one has been heard until now.
 * Where that went on beside the later one, only its silence for deadtime ends it.
 */
export function rejectSecondMachine(
  state: ClusterState,
  peer: Peer,
  { incarnation }: Frame,
): boolean {
  const { now, timing: { keepalive, deadtime } } = state;
  const { lastHeard, heartbeat } = peer;
  if (heartbeat === null || lastHeard === null || heartbeat.phase === "stopping") return false;
  // Another one than was refused before may be the next run of the machine that goes on.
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
    note(state, "error", "two-machines", text, known, { node: peer.node });
  }
  return true;
}

/** The present run is heard: is a later one's beside it? What was on its way when it ended proves nothing. */
export function heardBeside({ now, timing: { keepalive } }: ClusterState, peer: Peer): void {
  const { second } = peer;
  if (second !== null && now - second.since >= SILENT * keepalive) second.proven = true;
}

/** Whoever is refused for another machine under its name would never learn why. */
export function sayOtherSelf(state: ClusterState, { node }: Peer, { heard }: Heartbeat): void {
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
      // What waited in the sockets during a pause comes in one moment, and may be about the run before.
      earlier.told = true;
      const text =
        `${node} rejects this agent of ${self.node}, because another machine was already ` +
        `running as ${self.node}. Stop the agent on the machine that logged this message, or ` +
        "give that machine its own node name";
      note(state, "error", "earlier-run", text, known, { node });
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
  note(state, "error", "later-run", text, known, { node });
}

/** Forgets a rejected agent process, because a newer process of the peer has been accepted. */
export function forgetSecondMachine(peer: Peer): void {
  peer.second = null;
}
