/**
 * Determines when a value is chosen, by observing all voters and independently of the core's logic.
 * A value is chosen in any of these ways:
 * - A majority of the voters in one cluster record accepted it, and each held that list at the
 *   time.
 * - One voter accepted it, and the newest record names that voter `solo` or the value makes it so.
 * - The only voter of a new era accepted it.
 *
 * A change of the voters is chosen by a majority of the new voters that intersects every majority
 * of the former voters.
 *
 * An acceptance counts permanently, even after the voter has lost its state. The voter's new ID is
 * admitted by a majority of the other voters, which read the register after the loss. That majority
 * intersects every majority that the lost vote completes, before or after the admission, in a voter
 * that accepted before it was read.
 */
import type {
  Ballot,
  ClusterRecord,
  GroupRecord,
  RegisterName,
  Voter,
} from "../../protocol/messages.ts";
import { Violation } from "../ground/violation.ts";

/** The voters that accepted a value at one ballot. */
export interface Holders {
  readonly count: number;
  readonly holds: (voter: Voter) => boolean;
  /**
   * Returns the version of the voter list that a voter held when it accepted, or undefined if it
   * did not accept.
   */
  readonly under: (voter: Voter) => number | undefined;
  /** The era, if the value is a group record. */
  readonly era: number;
}

/** Tracks the chosen cluster records of each era, which define the quorums. */
export class Quorums {
  readonly #first: number;
  /** The newest chosen cluster record of each era. */
  readonly #records = new Map<number, ClusterRecord>();
  /** For each era, one cluster record for each version of the voter list. */
  readonly #lists = new Map<number, Map<number, ClusterRecord>>();
  /** The callbacks that wait for an era to begin. */
  readonly #ahead = new Map<number, (() => void)[]>();

  /** @param first the number of voters before the first cluster record is chosen */
  constructor(first: number) {
    this.#first = first;
  }

  /**
   * Whether the voters that accepted a value at a ballot form a quorum, so that the value is
   * chosen.
   */
  chooses(
    register: RegisterName,
    ballot: Ballot,
    value: ClusterRecord | GroupRecord,
    { count, holds, under, era }: Holders,
  ): boolean {
    const cluster = register === "cluster" ? value as ClusterRecord : null;
    const record = this.#records.get(cluster === null ? era : cluster.era ?? 0);
    if (record === undefined) {
      return (cluster?.era ?? 0) > 0 || count >= Math.floor(this.#first / 2) + 1;
    }
    const alone = (node: string | undefined) =>
      record.voters.some((voter) => voter.node === node && holds(voter));
    if (cluster === null) {
      if (record.solo !== undefined) return alone(record.solo);
      return [...this.#lists.get(era)!.values()].some((list) =>
        majority(list, (voter) => under(voter) === list.votersVersion)
      );
    }
    if (cluster.solo === ballot.node && alone(ballot.node)) return true;
    // If only voter IDs change, the old ID never answers again, so every new majority intersects
    // every old one that is still possible.
    return (blocks(record, holds) || sameNodes(record, cluster)) && majority(cluster, holds);
  }

  /**
   * Registers a callback for the start of an era that has not begun. Records that the era's only
   * voter persisted in advance become chosen together with its first cluster record.
   */
  whenBegun(era: number, tell: () => void): void {
    if (era === 0 || this.#records.has(era)) return;
    this.#ahead.set(era, [...this.#ahead.get(era) ?? [], tell]);
  }

  /** Registers a chosen cluster record, and checks that its voter list has a unique version. */
  chosen(record: ClusterRecord): void {
    const era = record.era ?? 0;
    for (const tell of this.#ahead.get(era) ?? []) tell();
    this.#ahead.delete(era);
    if (record.version > (this.#records.get(era)?.version ?? 0)) this.#records.set(era, record);
    let lists = this.#lists.get(era);
    if (lists === undefined) {
      lists = new Map();
      this.#lists.set(era, lists);
    }
    const { voters, votersVersion } = record;
    const same = lists.get(votersVersion);
    // If two lists had the same version, their quorums could not be distinguished.
    if (same !== undefined && !sameVoters(same.voters, voters)) {
      throw new Violation(
        "register",
        `version ${votersVersion} of the voters has two different lists`,
      );
    }
    lists.set(votersVersion, record);
  }
}

function sameVoters(one: readonly Voter[], other: readonly Voter[]): boolean {
  return one.length === other.length &&
    one.every(({ node, voterId }) =>
      other.some((voter) => voter.node === node && voter.voterId === voterId)
    );
}

/** Whether two records list the same nodes, possibly with different voter IDs. */
function sameNodes({ voters }: ClusterRecord, other: ClusterRecord): boolean {
  return voters.length === other.voters.length &&
    voters.every(({ node }) => other.voters.some((voter) => voter.node === node));
}

/**
 * Whether every majority of these voters includes one that holds the value. For an even number,
 * half are enough. When two voters become three, the new voter and one old voter can therefore
 * decide the change.
 */
function blocks({ voters }: ClusterRecord, holds: (voter: Voter) => boolean): boolean {
  return 2 * voters.filter(holds).length >= voters.length;
}

function majority({ voters }: ClusterRecord, holds: (voter: Voter) => boolean): boolean {
  return voters.filter(holds).length >= Math.floor(voters.length / 2) + 1;
}
