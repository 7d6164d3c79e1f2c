/**
 * Makes a newly started agent listen before it decides alone. Its voter log may come from a backup
 * and wrongly show it as `solo` or as the only voter of an era. A live peer reports this
 * (`voters/restored_voters.ts`).
 */
import type { ClusterState, ReadonlyState } from "../state/cluster_state.ts";
import { isAlive, type ReadonlyPeer } from "../state/peer_state.ts";

/** Every running peer sends a frame within this multiple of `keepalive`. */
const SILENCE = 1.25;
/**
 * Steps occur at least once per `keepalive`. After a gap longer than `from`, frames may still be
 * unread, so the gap adds only `counts` to the listening time. Both are multiples of `keepalive`.
 */
const STALL = { from: 1.1, counts: 0.25 };

/**
 * Whether the peers have had time to report an outdated voter log, so that this node may decide
 * alone.
 */
export function hasListened({ listenedFor }: ReadonlyState): boolean {
  return listenedFor === Infinity;
}

/** Returns the time at which the listening period ends if no peer is reachable. */
export function silenceEnds({ now, listenedFor, timing }: ReadonlyState): number {
  return now + SILENCE * timing.keepalive - listenedFor;
}

/**
 * Advances the listening period. It ends permanently once every peer has had time to object, and
 * after `deadtime` at the latest.
 *
 * @param gap milliseconds since the previous step
 */
export function listen(state: ClusterState, gap: number): void {
  if (hasListened(state)) return;
  const { keepalive, deadtime } = state.timing;
  // The links may not have been open before the first step, so that time does not count.
  if (state.seq > 0) {
    state.listenedFor += gap > STALL.from * keepalive ? STALL.counts * keepalive : Math.max(0, gap);
  }
  const peers = [...state.membership.peers.values()];
  if (state.listenedFor >= deadtime || peers.every((peer) => hadTimeToObject(state, peer))) {
    state.listenedFor = Infinity;
  }
}

/**
 * Whether a peer has had time to report an outdated voter log. It accepts the frames of a new agent
 * process only after the old one has fallen silent, and its decision takes another round trip.
 */
function hadTimeToObject(state: ReadonlyState, peer: ReadonlyPeer): boolean {
  if (peer.incarnation === 0) return state.now >= silenceEnds(state);
  return isAlive(peer) && state.now - peer.aliveSince >= state.timing.keepalive;
}
