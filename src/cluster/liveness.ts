/**
 * Membership: which nodes are alive, as seen from this node.
 *
 * A peer is alive while any link delivers fresh frames from its newest agent process. It is late
 * after `warntime` and dead after `deadtime`. Frames arrive over several links and may be lost,
 * duplicated, delayed or replayed, so each agent process has a window of sequence numbers and each
 * number is processed once. A process counts only after one of its frames has echoed this agent's
 * incarnation, so frames recorded before this agent started cannot make a peer appear alive.
 */
import type { Frame, Heartbeat } from "../protocol/messages.ts";
import type { HeartbeatTimes } from "../protocol/timing.ts";
import {
  confirmSecondMachine,
  forgetSecondMachine,
  logDuplicateSelf,
  rejectSecondMachine,
} from "./duplicate_node.ts";
import { type ClusterState, logEvent, requestHeartbeat } from "./state/cluster_state.ts";
import {
  createLinks,
  createPeer,
  isAlive,
  type Liveness,
  type Peer,
  REPLAY_WINDOW,
} from "./state/peer_state.ts";
import { formatSeconds } from "../base/format.ts";

/**
 * The number of buckets in the histogram of gaps between frames. Each is a quarter of `keepalive`
 * wide, and the last is unbounded.
 */
const SILENCE_STEPS = 40;

/**
 * Updates the peers for a new list of nodes. A remaining peer keeps its state, but its links are
 * reset if their number has changed.
 */
export function changeMembers(
  state: ClusterState,
  nodes: readonly { readonly name: string; readonly links: readonly unknown[] }[],
): void {
  const { peers } = state.membership;
  for (const name of [...peers.keys()]) {
    if (!nodes.some((node) => node.name === name)) peers.delete(name);
  }
  for (const { name, links } of nodes) {
    const peer = peers.get(name);
    if (name === state.self.node) continue;
    if (peer === undefined) peers.set(name, createPeer(name, links.length, state.now));
    else if (peer.links.length !== links.length) {
      peer.links.splice(0, peer.links.length, ...createLinks(links.length));
    }
  }
}

/**
 * Applies the replay checks to an authenticated frame. Returns its sender if the body may be
 * processed. Otherwise counts the frame as dropped and returns null.
 */
export function receiveFrame(state: ClusterState, link: number, frame: Frame): Peer | null {
  const { peers, counters } = state.membership;
  const peer = peers.get(frame.node);
  if (peer === undefined) {
    counters.unknownNode++;
    return null;
  }
  const { speaks } = state;
  if (frame.protocol < speaks.least || frame.protocol > speaks.newest) {
    counters.otherProtocol++;
    logProtocolMismatch(state, peer, frame.protocol);
    return null;
  }
  if (frame.incarnation < peer.incarnation) {
    counters.olderIncarnation++;
    return null;
  }
  if (frame.incarnation > peer.incarnation) {
    if (rejectSecondMachine(state, peer, frame)) return null;
    beginRun(state, peer, frame.incarnation);
  }
  if (frame.body.type === "HEARTBEAT") {
    peer.statesTiming = frame.body.timing !== undefined;
    logDuplicateSelf(state, peer, frame.body);
  }
  if (!acceptSequenceNumber(state, peer, link, frame.seq)) return null;
  const newest = frame.seq > peer.highest;
  if (newest) peer.highest = frame.seq;
  if (frame.body.type === "HEARTBEAT" && frame.seq > peer.heartbeatSeq) {
    keepHeartbeat(state, peer, frame.seq, frame.body);
  }
  if (peer.heartbeat === null) {
    counters.unconfirmed++;
    return null;
  }
  if (newest) {
    countSilence(state, peer);
    peer.lastHeard = state.now;
    confirmSecondMachine(state, peer);
  }
  return peer;
}

/** Stores the newest heartbeat of a run, beginning with the first that echoes this agent. */
function keepHeartbeat(state: ClusterState, peer: Peer, seq: number, heartbeat: Heartbeat): void {
  const { node, incarnation } = state.self;
  const echo = heartbeat.heard[node];
  if (peer.heartbeat === null) {
    const echoed = echo?.incarnation === incarnation && echo.seq <= state.seq;
    if (!echoed) return;
    for (const each of peer.links) if (each.lastSeq > 0) each.lastHeard = state.now;
  }
  if (peer.heartbeat?.heard[node]?.seq !== echo?.seq) peer.answeredAt = state.now;
  peer.heartbeat = heartbeat;
  peer.heartbeatSeq = seq;
  peer.heartbeatAt = state.now;
}

function logProtocolMismatch(state: ClusterState, peer: Peer, protocol: number): void {
  if (peer.refusedProtocol === protocol) return;
  peer.refusedProtocol = protocol;
  const { least, newest } = state.speaks;
  const older = protocol > newest ? state.self.node : peer.node;
  const text =
    `${peer.node} uses version ${protocol} of the cluster protocol, but ${state.self.node} ` +
    `supports versions ${least} to ${newest} and rejects its heartbeats. Upgrade bascule on ` +
    `${older}`;
  logEvent(state, "error", "other-protocol", text, { protocol, least, newest }, {
    node: peer.node,
  });
}

/** Returns the width in milliseconds of one bucket of a peer's `silences` histogram. */
export function silenceStep(keepalive: number): number {
  return keepalive / 4;
}

/**
 * Records the gap since a live peer's previous frame, which shows how close it came to `deadtime`.
 */
function countSilence(state: ClusterState, peer: Peer): void {
  if (peer.lastHeard === null || !isAlive(peer)) return;
  const silence = state.now - peer.lastHeard;
  const step = Math.floor(silence / silenceStep(state.timing.keepalive));
  const { silences } = peer;
  while (silences.length <= Math.min(step, SILENCE_STEPS - 1)) silences.push(0);
  silences[Math.min(step, SILENCE_STEPS - 1)]! += 1;
  peer.longestSilence = Math.max(peer.longestSilence, silence);
}

function beginRun(
  state: ClusterState,
  peer: Peer,
  incarnation: number,
  ended = false,
): void {
  if (peer.incarnation > 0 && !ended) {
    logEvent(
      state,
      "info",
      "peer-restarted",
      `The agent on ${peer.node} has restarted`,
      { incarnation, before: peer.incarnation },
      { node: peer.node },
    );
  }
  peer.formerHeard = peer.heartbeat !== null ? peer.lastHeard : peer.formerHeard;
  peer.incarnation = incarnation;
  forgetSecondMachine(peer);
  peer.highest = 0;
  peer.seen.fill(0);
  peer.heartbeat = null;
  peer.heartbeatSeq = 0;
  for (const link of peer.links) link.lastSeq = 0;
  // The new process ignores this node until a heartbeat echoes its incarnation.
  requestHeartbeat(state);
}

/**
 * Records that the peer's agent process has certainly ended, so that its remaining frames are
 * dropped.
 */
export function endRun(state: ClusterState, peer: Peer): void {
  const { incarnation, lastHeard } = peer;
  beginRun(state, peer, incarnation + 1, true);
  if (lastHeard !== null) {
    peer.lastHeard = Math.min(lastHeard, state.now - state.timing.deadtime);
  }
}

/** Whether a sequence number is new. Also updates the replay window and the state of the link. */
function acceptSequenceNumber(state: ClusterState, peer: Peer, link: number, seq: number): boolean {
  const { counters } = state.membership;
  const via = peer.links[link];
  const again = via !== undefined && seq <= via.lastSeq;
  if (via !== undefined && seq > via.lastSeq) {
    via.lastSeq = seq;
    if (peer.heartbeat !== null) via.lastHeard = state.now;
  }
  if (seq <= peer.highest - REPLAY_WINDOW || seq < 1) {
    counters.replayed++;
    return false;
  }
  const slot = seq % REPLAY_WINDOW;
  if (peer.seen[slot] === seq) {
    if (again) counters.replayed++;
    else counters.duplicate++;
    return false;
  }
  peer.seen[slot] = seq;
  return true;
}

/** Updates the liveness of all peers and links from the current time, and logs each change. */
export function tickMembership(state: ClusterState): void {
  const { now, timing } = state;
  for (const peer of state.membership.peers.values()) {
    const silence = peer.lastHeard === null ? null : now - peer.lastHeard;
    const liveness: Liveness = silence === null
      ? "unknown"
      : silence >= timing.deadtime
      ? "dead"
      : silence >= timing.warntime
      ? "late"
      : "alive";
    if (liveness !== peer.liveness) changeLiveness(state, peer, liveness);
    tickLinks(state, peer);
  }
  if (state.allHeardAt !== null) return;
  for (const peer of state.membership.peers.values()) {
    if (peer.lastHeard === null || peer.heartbeat === null) return;
  }
  state.allHeardAt = now;
}

function changeLiveness(state: ClusterState, peer: Peer, liveness: Liveness): void {
  const known = {
    silentForMs: peer.lastHeard === null ? -1 : state.now - peer.lastHeard,
    incarnation: peer.incarnation,
    before: peer.liveness,
  };
  const about = { node: peer.node };
  if (liveness === "dead" && peer.heartbeat?.phase === "stopping") {
    const text = `Node ${peer.node} has shut down`;
    logEvent(state, "info", "peer-stopped", text, known, about);
  } else if (liveness === "late" && peer.heartbeat?.phase === "stopping") {
    logEvent(state, "debug", "peer-stopping", `Node ${peer.node} is shutting down`, known, about);
  } else if (liveness === "dead") {
    const text = `Node ${peer.node} is down: no heartbeat on any link for ` +
      `${formatSeconds(state.timing.deadtime)} (deadtime)`;
    logEvent(state, "warning", "peer-dead", text, known, about);
  } else if (liveness === "late") {
    const text = `Node ${peer.node} is late: no heartbeat on any link for ` +
      `${formatSeconds(state.timing.warntime)} (warntime)`;
    logEvent(state, "warning", "peer-late", text, known, about);
  } else if (peer.liveness === "late") {
    logEvent(state, "info", "peer-back", `Node ${peer.node} is responding again`, known, about);
  } else {
    logEvent(state, "info", "peer-alive", `Node ${peer.node} is online`, known, about);
  }
  if (!isAlive(peer)) peer.aliveSince = state.now;
  peer.liveness = liveness;
  requestHeartbeat(state);
}

function tickLinks(state: ClusterState, peer: Peer): void {
  peer.links.forEach((link, index) => {
    const up = peer.heartbeat !== null && link.lastHeard !== null &&
      state.now - link.lastHeard < state.timing.deadtime;
    if (up === link.up) return;
    link.up = up;
    const text = `Link ${index} from ${state.self.node} to ${peer.node} is ${up ? "up" : "down"}`;
    logEvent(state, up ? "info" : "warning", up ? "link-up" : "link-down", text, { link: index }, {
      node: peer.node,
    });
  });
}

/**
 * Restarts the timers of all live peers after a pause of this agent. They would otherwise appear
 * dead, although their frames are waiting in the sockets.
 */
export function resetPeerTimers(state: ClusterState): void {
  for (const peer of state.membership.peers.values()) {
    if (!isAlive(peer)) continue;
    peer.lastHeard = peer.answeredAt = state.now;
    for (const link of peer.links) if (link.up) link.lastHeard = state.now;
  }
}

/** Prepares the peers for other times. A longer `deadtime` must not make a dead peer appear alive. */
export function rescalePeers(
  { membership, timing, now }: ClusterState,
  next: HeartbeatTimes,
): void {
  const expired = (at: number) =>
    now - at < timing.deadtime ? at : Math.min(at, now - next.deadtime - 1);
  for (const peer of membership.peers.values()) {
    if (next.keepalive !== timing.keepalive) peer.silences.length = 0;
    peer.answeredAt = expired(peer.answeredAt);
    peer.lastHeard &&= expired(peer.lastHeard);
    for (const link of peer.links) link.lastHeard &&= expired(link.lastHeard);
  }
}

/** A renamed node reports the replicas that it had under its old name, and they are not copies. */
export function forgetReplicas(state: ClusterState, oldName: string): void {
  const peer = state.membership.peers.get(oldName);
  if (peer?.heartbeat) peer.heartbeat = { ...peer.heartbeat, replicas: {} };
}
