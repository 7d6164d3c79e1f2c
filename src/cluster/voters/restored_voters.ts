/**
 * Detects voters that were restored from a backup or snapshot and have forgotten later votes. The
 * vote of such a node could make old data count as the newest. Every node therefore durably records
 * the progress that it has seen of each voter. It notifies a voter whose agent started from an
 * earlier point, and that voter treats its state as lost.
 *
 * A voter's progress grows with every promise. The owner of a group requests a promise
 * periodically, so that an older state is detected even in an idle cluster.
 *
 * @module
 */
import type { ClusterRecord, Heartbeat, SeenVotes } from "../../protocol/messages.ts";
import { requestRead } from "../register/attempts.ts";
import { ownEra } from "../register/era.ts";
import type { Acceptor } from "../state/acceptor_state.ts";
import {
  type ClusterState,
  emit,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import type { DeepReadonly } from "../state/deep_readonly.ts";
import type { Peer } from "../state/peer_state.ts";

/**
 * The interval at which a group's owner requests a promise, in milliseconds. Restoring any older
 * backup is therefore detected.
 */
const REFRESH_INTERVAL_MS = 600_000;

/** Returns a voter's progress, which is the sum of the ballot numbers that it has promised. */
export function voterProgress({ promised }: DeepReadonly<Acceptor>): number {
  let votes = 0;
  for (const { n } of promised.values()) votes += n;
  return votes;
}

/**
 * Returns the heartbeat fields with this voter's progress and with the peers that have lost votes.
 */
export function statedVotes(state: ReadonlyState): Pick<Heartbeat, "votes" | "forgot"> {
  const forgot = [...state.seenVotes].filter(([node]) =>
    state.membership.peers.get(node)?.hasLostVotes === true
  );
  const votes = { begun: state.votesBegun, now: voterProgress(state.acceptor) };
  return forgot.length === 0 ? { votes } : { votes, forgot: Object.fromEntries(forgot) };
}

/**
 * Checks a heartbeat for signs that the peer or this node has lost votes, and stores the peer's
 * progress.
 */
export function checkVoterProgress(state: ClusterState, peer: Peer, heartbeat: Heartbeat): void {
  const { voterId, votes, forgot = {}, era = 0 } = heartbeat;
  checkOwnProgress(state, peer.node, forgot[state.self.node]);
  const before = state.seenVotes.get(peer.node);
  if (votes === undefined) return;
  const run = peer.incarnation;
  // Compare the progress at the peer's start. Its current progress proves nothing, because any new
  // ballot advances it.
  const isBehind = before !== undefined && before.voterId === voterId && before.run < run &&
    isFurther(before, votes.begun, era);
  if (isBehind && !peer.hasLostVotes) {
    const text =
      `${peer.node} has lost votes that it cast, so it was probably restored from a backup or ` +
      "snapshot. Its vote does not count until it has been readmitted";
    const known = { voterId, votes: votes.begun, seen: before.votes };
    logEvent(state, "error", "voter-restored", text, known, { node: peer.node });
  }
  if (isBehind !== peer.hasLostVotes) requestHeartbeat(state);
  peer.hasLostVotes = isBehind;
  const isKnown = before?.voterId === voterId && before.run === run && before.votes === votes.now &&
    (before.era ?? 0) === era;
  if (isBehind || isKnown) return;
  const seen = { voterId, run, votes: votes.now };
  state.seenVotes.set(peer.node, era === 0 ? seen : { ...seen, era });
  emit(state, { type: "remember", seen: Object.fromEntries(state.seenVotes) });
}

/** Notes durably that the own voter holds everything that was chosen before this list of voters. */
export function rememberFilled(state: ClusterState, { votersVersion, era }: ClusterRecord): void {
  const { acceptor, self } = state;
  state.seenVotes.set(self.node, {
    voterId: acceptor.voterId,
    run: self.incarnation,
    votes: voterProgress(acceptor),
    ...(era !== undefined && { era }),
    filled: { votersVersion, registers: acceptor.accepted.size },
  });
  emit(state, { type: "remember", seen: Object.fromEntries(state.seenVotes) });
}

/**
 * Whether a voter was previously seen with more progress than this. Votes lost in an era that has
 * ended are ignored, because resetting the voter would also discard its decisions in the new era.
 */
function isFurther(seen: SeenVotes, votes: number, era: number): boolean {
  const seenIn = seen.era ?? 0;
  return seenIn === era ? seen.votes > votes : seenIn > era;
}

function checkOwnProgress(state: ClusterState, by: string, seen: SeenVotes | undefined): void {
  const { acceptor, self, votesBegun } = state;
  if (seen?.voterId !== acceptor.voterId || seen.run >= self.incarnation) return;
  if (!isFurther(seen, votesBegun, ownEra(state))) return;
  const reason =
    `${by} has seen votes that ${self.node} no longer has, so ${self.node} was probably ` +
    "restored from a backup or snapshot";
  emit(state, { type: "forget", reason });
}

/**
 * Periodically reads the register of each group that runs on this node, so that the voters'
 * progress advances.
 */
export function refreshPromises(state: ClusterState): void {
  if (state.quorumSince === null) return;
  for (const { phase, register: name } of state.groups.values()) {
    const register = state.registers.get(name)!;
    const isOld = state.now - register.confirmedAt >= REFRESH_INTERVAL_MS;
    if (phase === "running" && isOld) requestRead(register);
  }
}
