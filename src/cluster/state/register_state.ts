/** The state of one register's proposer, and the types that describe an operation. */
import type {
  Ballot,
  ClusterRecord,
  GroupRecord,
  PendingGeneration,
  Proposal,
  Refused,
  RegisterName,
  Takes,
  Voter,
} from "../../protocol/messages.ts";
import type { DeepReadonly } from "./deep_readonly.ts";

/**
 * A value to propose, and the generations that must be durable locally before its ACCEPT is sent.
 */
export interface Draft {
  readonly proposal: Proposal;
  readonly mints: readonly PendingGeneration[];
}

/** A compare-and-set on the known-chosen version. */
export interface Change {
  /** The name of the change in logs and outcomes, such as `take`, `release` or `shrink`. */
  readonly purpose: string;
  /** The version on which the change builds. An empty register has `emptyVersion`. */
  readonly baseVersion: number;
  /** The owner from which the change takes the group. PREPARE already announces it. */
  readonly takes?: Takes;
  /** If this is set, the attempt only collects promises until it returns true. */
  readonly mayAccept?: () => boolean;
  /**
   * Builds the new value. It is called once per attempt, after a quorum of promises has shown the
   * base version.
   */
  readonly draft: () => Draft;
}

/** The voters that an operation asks, and how many of them must agree. */
export interface Electorate {
  readonly voters: readonly Voter[];
  readonly votersVersion: number;
  /** The size of a quorum. It is usually a majority, and all voters for the first record. */
  readonly needed: number;
  /** The era of the record that lists the voters. It is omitted if it is 0. */
  readonly era?: number;
  /** The local vote is the whole quorum, which is valid only while this node decides alone. */
  readonly ownVoteOnly?: true;
}

/** The phase of an attempt. In `mint`, it waits for new generations to become durable. */
export type Phase = "prepare" | "mint" | "accept";
/** The accepted value that a promise reported, or null if the voter has none. */
export type AcceptedValue = { readonly ballot: Ballot; readonly proposal: Proposal } | null;

/** One attempt to read or change a register, under a single ballot. */
export interface Attempt {
  /** The change to make, or null for a read. */
  readonly change: Change | null;
  readonly ballot: Ballot;
  readonly electorate: Electorate;
  readonly startedAt: number;
  phase: Phase;
  /** When the message of the current phase was last sent, for retransmission. */
  sentAt: number;
  /** When the ACCEPT was first sent. The first lease of a take counts from this time. */
  acceptSentAt: number;
  readonly promises: Map<string, AcceptedValue>;
  /**
   * The voters that answered `noState`: they promised, but hold no value and may have missed one.
   */
  readonly blank: Set<string>;
  readonly refused: Map<string, Refused["why"]>;
  /** The longest wait that a refusal specified, in milliseconds, or null if none did. */
  refusedFor: number | null;
  /** The node whose higher ballot a refusal has named last. */
  rival: string | null;
  readonly accepted: Set<string>;
  /** Every voter that accepted, including those that only the proposed value lists. */
  readonly acceptors: Voter[];
  proposal: Proposal | null;
  /** The proposal is this attempt's own change, and not a value that it found and is completing. */
  own: boolean;
  readonly minting: Set<string>;
}

/** Creates an attempt in the PREPARE phase. `change` is null for a read. */
export function createAttempt(
  ballot: Ballot,
  electorate: Electorate,
  change: Change | null,
  now: number,
): Attempt {
  return {
    change,
    ballot,
    electorate,
    startedAt: now,
    phase: "prepare",
    sentAt: now,
    acceptSentAt: 0,
    promises: new Map(),
    blank: new Set(),
    refused: new Map(),
    refusedFor: null,
    rival: null,
    accepted: new Set(),
    acceptors: [],
    proposal: null,
    own: false,
    minting: new Set(),
  };
}

/** How an operation ended. */
export interface Outcome {
  readonly register: RegisterName;
  readonly attempt: Attempt;
  /** Why nothing is known. Null: the register is known, and an `own` proposal was chosen. */
  readonly failure: Refused["why"] | "timeout" | "unfit" | null;
}

/** The purpose of the change that an operation got chosen; null: it only read, or failed. */
export function chosenPurpose({ attempt, failure }: Outcome): string | null {
  return failure === null && attempt.own ? attempt.change!.purpose : null;
}

/** This node's state as a proposer and learner of one register. */
export interface Register {
  readonly name: RegisterName;
  known: Known | null;
  /** When the last successful operation began, or -Infinity if there was none. */
  confirmedAt: number;
  /** When the last successful operation that needed at least two votes began. */
  jointAt: number;
  /** The highest version that a peer has reported as chosen. */
  heardVersion: number;
  doubt: boolean;
  wantRead: boolean;
  /**
   * The next read writes the record back even if all promises agree, so that every voter holds it.
   */
  forceWriteBack: boolean;
  attempt: Attempt | null;
  /** The earliest time at which the next operation may start. */
  notBefore: number;
  failures: number;
  /** The highest ballot number seen in this register. */
  maxN: number;
  /** A ballot that the voters have promised in advance, and that no attempt has used yet. */
  reserved: Ballot | null;
  /** The acceptances of the most recent ballots, for `register/learner.ts`. */
  readonly tallies: Tally[];
  /**
   * The voters that reported a value whose write-back was refused. Their promises are ignored if
   * the others form a quorum.
   */
  readonly ignoredVoters: Set<string>;
}

/** A register as queries see it. */
export type ReadonlyRegister = DeepReadonly<Register>;

/** Creates the state of a register that still has to be read. */
export function createRegister(name: RegisterName): Register {
  return {
    name,
    known: null,
    confirmedAt: -Infinity,
    jointAt: -Infinity,
    heardVersion: 0,
    doubt: false,
    wantRead: true,
    forceWriteBack: false,
    attempt: null,
    notBefore: 0,
    failures: 0,
    maxN: 0,
    reserved: null,
    tallies: [],
    ignoredVoters: new Set(),
  };
}

/** The voters that have accepted one ballot. */
export interface Tally {
  readonly ballot: Ballot;
  /** When the first acceptance arrived. */
  readonly at: number;
  /** The version of the voter list in the ACCEPT, or null until the local voter has accepted it. */
  votersVersion: number | null;
  /** By node: the id of the voter that accepted. */
  readonly by: Map<string, string>;
}

/**
 * The value that is known to be chosen, from a majority of acceptances of one ballot or from a
 * quorum read.
 */
export interface Known {
  /** The record, or null if the register is empty. */
  readonly record: GroupRecord | ClusterRecord | null;
  readonly ballot: Ballot | null;
  /** When this version was learned. */
  readonly at: number;
}

/** Returns a register to its initial state. Ballot numbers keep increasing. */
export function resetRegister(register: Register): void {
  Object.assign(register, createRegister(register.name), { maxN: register.maxN });
}
