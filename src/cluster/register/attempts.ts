/** Tracks which operation a register needs, which attempt is running, and when the next may begin. */
import { sameBallot } from "../../protocol/ballot.ts";
import type { Ballot } from "../../protocol/messages.ts";
import type { ClusterState, ReadonlyState } from "../state/cluster_state.ts";
import {
  type Attempt,
  type Change,
  createAttempt,
  type Electorate,
  type ReadonlyRegister,
  type Register,
} from "../state/register_state.ts";

/** Requires a quorum read before the next decision. */
export function requestRead(register: Register): void {
  register.wantRead = true;
}

/** Requests a read that also writes the value back, so that every reachable voter holds it. */
export function requestWriteBack(register: Register): void {
  register.forceWriteBack = true;
  requestRead(register);
}

/** Sets the earliest time for the next attempt. */
export function scheduleAttempt(register: Register, at: number): void {
  register.notBefore = at;
}

/** Makes the number of the next ballot higher than `n`. */
export function raiseBallot(register: Register, n: number): void {
  register.maxN = Math.max(register.maxN, n);
}

/** The ballot of the next attempt: the reserved one, unless a higher one has been seen. */
export function nextBallot(
  state: ReadonlyState,
  { name, maxN, reserved }: ReadonlyRegister,
): Ballot {
  const promised = state.acceptor.promised.get(name);
  if (reserved?.n === maxN && promised && sameBallot(promised, reserved)) return reserved;
  return { n: Math.max(maxN, promised?.n ?? 0) + 1, ...state.self };
}

/** Keeps a ballot of this run for the next attempt, unless an attempt may already have used it. */
export function reserveBallot(register: Register, ballot: Ballot): void {
  if (ballot.n <= register.maxN) return;
  register.maxN = ballot.n;
  register.reserved = ballot;
}

/** Begins an attempt with a new ballot. `change` is null for a read. */
export function beginAttempt(
  state: ClusterState,
  register: Register,
  electorate: Electorate,
  change: Change | null,
): Attempt {
  if (register.attempt !== null) throw new Error(`${register.name}: an operation is in progress`);
  const ballot = nextBallot(state, register);
  register.maxN = ballot.n;
  register.reserved = null;
  register.attempt = createAttempt(ballot, electorate, change, state.now);
  return register.attempt;
}

/** Abandons an attempt that has sent no ACCEPT, and therefore cannot take effect. */
export function dropAttempt(register: Register): void {
  register.attempt = null;
}

/** Ends an attempt that has shown the chosen value. This satisfies every request for a read. */
export function recordSuccess(register: Register): void {
  register.attempt = null;
  register.failures = 0;
  register.doubt = false;
  register.wantRead = false;
  register.forceWriteBack = false;
}

/** Ends a failed attempt. If its ACCEPT may still be chosen, the register is in doubt. */
export function recordFailure(register: Register, mayBeChosen: boolean): void {
  register.attempt = null;
  register.failures += 1;
  if (mayBeChosen) register.doubt = true;
}

/** Ends the back-off, because a newer record has made the earlier failures irrelevant. */
export function resetRetries(register: Register, now: number): void {
  register.failures = 0;
  countAllVoters(register);
  scheduleAttempt(register, now);
}

/** Makes later attempts avoid the voters that hold a value whose completion was refused. */
export function leaveOutHolders(register: Register, { promises, proposal }: Attempt): void {
  for (const [node, found] of promises) {
    if (found && found.proposal.value.version === proposal!.value.version) {
      register.ignoredVoters.add(node);
    }
  }
}

/** Undoes {@linkcode leaveOutHolders}. */
export function countAllVoters(register: Register): void {
  register.ignoredVoters.clear();
}
