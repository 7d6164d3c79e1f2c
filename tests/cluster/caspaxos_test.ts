/**
 * Tests the basic CASPaxos proposer in isolation, with simple majorities and an unreliable network.
 */
import assert from "node:assert/strict";
import { compareBallots } from "../../src/protocol/ballot.ts";
import type { Ballot, GroupRecord } from "../../src/protocol/messages.ts";
import { afterPromise, type Strategy } from "../../src/cluster/register/register.ts";
import {
  type AcceptedValue,
  type Attempt,
  type Change,
  createAttempt,
} from "../../src/cluster/state/register_state.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import fc from "../property.ts";

const MAJORITY: Strategy = {
  counted: ({ promises }) => [...promises.values()],
  shown: (_, counted) => ({
    newest: counted.reduce<AcceptedValue>(
      (one, other) => other && (!one || compareBallots(other.ballot, one.ballot) > 0) ? other : one,
      null,
    ),
  }),
  isProven: () => true,
  mayComplete: () => true,
  recipients: ({ electorate }) => new Set(electorate.voters.map(({ node }) => node)),
  accepted({ accepted, electorate }, from) {
    accepted.add(from);
    return { more: false, chosen: accepted.size >= electorate.needed };
  },
};

/** A model of correct Paxos acceptors, which independent proposers use concurrently. */
class Register {
  readonly random: SeededRandom;
  readonly voters: { promised: Ballot | null; accepted: AcceptedValue }[];
  /** The values that a majority accepted in a single ballot, by version. */
  readonly chosen = new Map<number, string>();
  readonly #by = new Map<string, Set<number>>();
  #n = 0;

  constructor(seed: number, voters: number) {
    this.random = new SeededRandom(seed);
    this.voters = Array.from({ length: voters }, () => ({ promised: null, accepted: null }));
  }

  /** Begins an operation. {@linkcode step} advances it, interleaved with other operations. */
  begin(node: string, change: Change | null): Attempt {
    const voters = this.voters.map((_, index) => ({ node: `${index}`, voterId: `${index}` }));
    const needed = Math.floor(voters.length / 2) + 1;
    const ballot = { n: ++this.#n, node, incarnation: 1 };
    return createAttempt(ballot, { voters, votersVersion: 1, needed }, change, 0);
  }

  /**
   * Exchanges one request and reply with a random voter; either may be lost. Returns the result if
   * the operation has finished, and otherwise null.
   */
  step(attempt: Attempt): { readonly known: AcceptedValue } | null {
    const index = this.random.below(this.voters.length);
    const voter = this.voters[index]!;
    const isStale = voter.promised !== null && compareBallots(attempt.ballot, voter.promised) < 0;
    if (isStale || this.random.is(0.2)) return null;
    voter.promised = attempt.ballot;
    if (attempt.phase === "accept") {
      voter.accepted = { ballot: attempt.ballot, proposal: attempt.proposal! };
      this.#note(index, voter.accepted);
      if (this.random.is(0.2)) return null;
      const { chosen } = MAJORITY.accepted(attempt, `${index}`, `${index}`);
      return chosen ? { known: voter.accepted } : null;
    }
    if (this.random.is(0.2)) return null;
    attempt.promises.set(`${index}`, voter.accepted);
    const found = afterPromise(attempt, 0, MAJORITY);
    if (found.next === "known") return { known: found.found };
    if (found.next === "complete") attempt.proposal = found.proposal;
    else if (found.next === "change") attempt.proposal = found.change.draft().proposal;
    else return null;
    attempt.phase = "accept";
    return null;
  }

  #note(voter: number, { ballot, proposal: { value } }: NonNullable<AcceptedValue>): void {
    const by = this.#by.get(`${ballot.n}`) ?? new Set();
    this.#by.set(`${ballot.n}`, by.add(voter));
    if (by.size <= this.voters.length / 2) return;
    const text = JSON.stringify(value);
    const before = this.chosen.get(value.version);
    assert.ok(before === undefined || before === text, `${before} was chosen, and now ${text}`);
    this.chosen.set(value.version, text);
  }
}

Deno.test("at most one value is chosen for each version, and operations return only chosen values", () => {
  // Breaks when a change builds on the wrong version, the newest value is not completed, or a read
  // treats the value of a single voter as chosen.
  fc.assert(fc.property(fc.nat(1_000_000), fc.integer({ min: 1, max: 5 }), (seed, voters) => {
    const register = new Register(seed, voters);
    const { random, chosen } = register;
    const known = new Map<string, number>();
    const running = new Map<string, Attempt>();
    let read = 0;
    for (let step = 0; step < 600; step++) {
      const node = "abc"[random.below(3)]!;
      const attempt = running.get(node);
      if (attempt === undefined || random.is(0.03)) {
        const baseVersion = known.get(node) ?? 0;
        const value = { version: baseVersion + 1, epoch: step, owner: null, volumes: {} };
        const proposal = { value: value satisfies GroupRecord };
        const change = { purpose: "test", baseVersion, draft: () => ({ proposal, mints: [] }) };
        running.set(node, register.begin(node, random.is(0.3) ? null : change));
        continue;
      }
      const end = register.step(attempt);
      if (end === null) continue;
      running.delete(node);
      const value = end.known?.proposal.value;
      const version = value?.version ?? 0;
      if (version > 0) assert.equal(JSON.stringify(value), chosen.get(version));
      known.set(node, Math.max(version, known.get(node) ?? 0));
      read++;
    }
    assert.ok(read > 0 && chosen.size > 0);
  }));
});
