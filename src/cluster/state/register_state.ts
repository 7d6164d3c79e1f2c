/** The state of one register's proposer, and the types that describe an operation. */
import type {
  Ballot,
  ClusterRecord,
  GroupRecord,
  Mint,
  Proposal,
  Refused,
  RegisterName,
  Takes,
  Voter,
} from "../../protocol/messages.ts";
import type { DeepReadonly } from "./deep_readonly.ts";

/** A value with the generations that must be durable here before its ACCEPT may leave. */
export interface Draft {
  readonly proposal: Proposal;
  readonly mints: readonly Mint[];
}

/** A compare-and-set on the known-chosen version. */
export interface Change {
  /** For notes and outcomes: `take`, `release`, `shrink`, … */
  readonly purpose: string;
  /** 0: the register is empty. */
  readonly baseVersion: number;
  /** Announced in PREPARE. */
  readonly takes?: Takes;
  /** Its ACCEPT may leave; until then promises are only gathered. Default: always. */
  readonly mayAccept?: () => boolean;
  /** Called once per attempt, when the majority of promises showed the base. */
  readonly draft: () => Draft;
}

/** The voters an operation is made under. */
export interface Electorate {
  readonly voters: readonly Voter[];
  readonly votersVersion: number;
  /** Votes that make a quorum: a majority; everybody for the first record. */
  readonly needed: number;
  /** Of the record that lists the voters, if it is not 0. */
  readonly era?: number;
  /** The own vote is a quorum, for as long as this node decides alone. */
  readonly ownVoteOnly?: true;
}

/** Where an attempt is. */
export type Phase = "prepare" | "mint" | "accept";
/** What a promise showed; null: nothing was accepted there. */
export type Found = { readonly ballot: Ballot; readonly proposal: Proposal } | null;

/** One ballot of one operation. */
export interface Attempt {
  /** null: a read. */
  readonly change: Change | null;
  readonly ballot: Ballot;
  readonly electorate: Electorate;
  readonly startedAt: number;
  phase: Phase;
  /** Newest sending of the present phase's message, for retransmission. */
  sentAt: number;
  /** First sending of the ACCEPT: a lease that rests on it is dated here. */
  acceptSentAt: number;
  readonly promises: Map<string, Found>;
  /** Promised, but hold nothing and cannot tell whether they should. */
  readonly blank: Set<string>;
  readonly refused: Map<string, Refused["why"]>;
  /** Longest wait that a refusing voter named, milliseconds; null: none did. */
  refusedFor: number | null;
  /** The node whose higher ballot a refusal has named last. */
  rival: string | null;
  readonly accepted: Set<string>;
  /** Every voter that accepted, including those that only the proposed value lists. */
  readonly acceptors: Voter[];
  proposal: Proposal | null;
  /** The proposal is the change itself, not the completion of another's value. */
  own: boolean;
  readonly minting: Set<string>;
}

/** An operation that begins; `change`: null for a read. */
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

/** What this node knows and does about one register. */
export interface Register {
  readonly name: RegisterName;
  known: Known | null;
  /** When the newest operation began that showed what is chosen; -Infinity: none has. */
  confirmedAt: number;
  /** When the newest one under two votes or more began. */
  jointAt: number;
  /** Newest version that a peer says is chosen. */
  heardVersion: number;
  doubt: boolean;
  wantRead: boolean;
  /** The next read writes back in any case, so that every voter holds the record. */
  forceWriteBack: boolean;
  attempt: Attempt | null;
  /** No operation starts before. */
  notBefore: number;
  failures: number;
  /** Highest n seen in any ballot. */
  maxN: number;
  /** Who accepted at the newest ballots, for `register/learner.ts`. */
  readonly tallies: Tally[];
  /** Voters whose promise led to a value that was refused: left out where others suffice. */
  readonly leaveOut: Set<string>;
}

/** A register as queries see it. */
export type ReadonlyRegister = DeepReadonly<Register>;

/** A register of which nothing is known yet: it wants a read. */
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
    tallies: [],
    leaveOut: new Set(),
  };
}

/** Who accepted at one ballot. */
export interface Tally {
  readonly ballot: Ballot;
  /** When it was heard of. */
  readonly at: number;
  /** Under which voters it was proposed; null: this node's voter has not accepted it. */
  votersVersion: number | null;
  /** By node: the id of the voter that accepted. */
  readonly by: Map<string, string>;
}

/** What is known chosen in a register: by a majority's answers to one ballot, or by a quorum read. */
export interface Known {
  /** null: nothing was ever chosen. */
  readonly record: GroupRecord | ClusterRecord | null;
  readonly ballot: Ballot | null;
  /** When this version was learned. */
  readonly at: number;
}

/** Returns a register to its initial state. Ballot numbers keep increasing. */
export function resetRegister(register: Register): void {
  Object.assign(register, createRegister(register.name), { maxN: register.maxN });
}
