/**
 * Makes a newly started agent listen before it decides alone. Its voter log may come from a backup
 * and wrongly show it as `solo` or as the only voter of an era. A live peer reports this
 * (`voters/seen_votes.ts`).
 */
import type { ClusterState } from "../state/cluster_state.ts";
import { isAlive, type Peer } from "../state/peer_state.ts";

/** In so many times keepalive every peer that runs has sent a frame. */
const SILENCE = 1.25;
/** Steps come every keepalive at least. After a longer gap frames may wait unread, and it counts for little. */
const STALL = { from: 1.1, counts: 0.25 };

/** Whether the own vote may be a quorum: no peer has reported that its log is an old one. */
export function hasListened({ listenedFor, timing }: ClusterState): boolean {
  return listenedFor >= timing.deadtime;
}

/** When a run that hears nobody has listened for long enough. */
export function silenceEnds({ now, listenedFor, timing }: ClusterState): number {
  return now + SILENCE * timing.keepalive - listenedFor;
}

/**
 * Ends the listening, for good, once every peer has had its say; after deadtime in any case.
 *
 * @param gap milliseconds since the step before
 */
export function listen(state: ClusterState, gap: number): void {
  if (hasListened(state)) return;
  const { keepalive, deadtime } = state.timing;
  // Before the first step the links may not have been open.
  if (state.seq > 0) {
    state.listenedFor += gap > STALL.from * keepalive ? STALL.counts * keepalive : Math.max(0, gap);
  }
  const peers = [...state.membership.peers.values()];
  if (peers.every((peer) => hasHadItsSay(state, peer))) state.listenedFor = deadtime;
}

/** A peer takes a new run's frames only when the old one has fallen silent, and judges it a round trip later. */
function hasHadItsSay(state: ClusterState, peer: Peer): boolean {
  if (peer.incarnation === 0) return state.now >= silenceEnds(state);
  return isAlive(peer) && state.now - peer.aliveSince >= state.timing.keepalive;
}
