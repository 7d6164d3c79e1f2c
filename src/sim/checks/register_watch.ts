/**
 * Checks the registers independently of the core's logic: each ballot carries one value, chosen
 * values form one chain, and no node treats a value as chosen unless it is.
 */
import type {
  Ballot,
  ClusterRecord,
  GroupRecord,
  Message,
  Proposal,
  VoterLogRecord,
} from "../../protocol/messages.ts";
import { Violation } from "../ground/violation.ts";
import { Quorums } from "./quorums.ts";

type Value = Proposal["value"];

interface Accepted {
  readonly value: Value;
  readonly text: string;
  /**
   * Maps the ID of each voter that has persisted the value to the version of the voter list that it
   * held.
   */
  readonly by: Map<string, number>;
}

/**
 * Checks that each ballot has one value, and that the chosen values of each register form one
 * chain.
 */
export class RegisterWatch {
  readonly #quorums: Quorums;
  /**
   * True in `survivor` mode, where nodes may decide independently. The only guarantee is then that
   * each ballot has one value.
   */
  readonly #apart: boolean;
  /** The accepted values, keyed by register and ballot. */
  readonly #accepted = new Map<string, Accepted>();
  /** The last accepted value, keyed by voter and register. */
  readonly #held = new Map<string, Accepted>();
  /** The serialized chosen values, keyed by register and then by version. */
  readonly #chosen = new Map<string, Map<number, string>>();
  readonly #newest = new Map<string, Value>();
  /** For each volume, the register whose record has named it in the highest epoch. */
  readonly #lastUses = new Map<string, { register: string; epoch: number }>();
  /** The proposals that were sent, keyed by register and ballot. */
  readonly #proposed = new Map<string, Proposal>();

  /**
   * @param voters the number of voters
   * @param apart whether voters may decide independently during a partition
   */
  constructor(voters: number, apart = false) {
    this.#quorums = new Quorums(voters);
    this.#apart = apart;
  }

  /** The newest chosen record of every register. */
  records(): Iterable<Value> {
    return this.#newest.values();
  }

  /** Returns the newest chosen record of a register, if there is one. */
  newest(register: string): Value | undefined {
    return this.#newest.get(register);
  }

  /** Whether the group that used a volume last has dropped it. Older records then say nothing true. */
  isDropped(volume: string): boolean {
    const record = this.#newest.get(this.#lastUses.get(volume)?.register ?? "");
    return record !== undefined && "volumes" in record && record.volumes[volume] === undefined;
  }

  /** Handles a log record that a voter has persisted. */
  persisted(voterId: string, record: VoterLogRecord): void {
    if (record.kind !== "accept") return;
    const { value } = record.proposal;
    const key = place(record.register, record.ballot);
    let entry = this.#accepted.get(key);
    if (entry === undefined) {
      entry = { value, text: asText(value), by: new Map() };
      this.#accepted.set(key, entry);
    } else if (entry.value !== value && entry.text !== asText(value)) {
      throw new Violation("register", `two values were accepted at ballot ${key}`);
    }
    const cluster = this.#held.get(`${voterId} cluster`)?.value;
    entry.by.set(voterId, cluster && "voters" in cluster ? cluster.votersVersion : 0);
    const { by } = entry;
    const holding = `${voterId} ${record.register}`;
    const before = this.#held.get(holding);
    this.#held.set(holding, entry);
    if (this.#apart) return this.#follow(record.register, value);
    const chosen = this.#quorums.chooses(record.register, record.ballot, value, {
      count: by.size,
      holds: ({ voterId }) => by.has(voterId),
      under: ({ voterId }) => by.get(voterId),
      era: record.era ?? 0,
    });
    const { text } = entry;
    if (!chosen) {
      this.#quorums.whenBegun(record.era ?? 0, () => this.#choose(record.register, value, text));
      return;
    }
    if ("voters" in value) {
      // When a node becomes solo, the lent vote also chooses the value that the node accepted
      // before, because every quorum included that node.
      const lent = value.solo === record.ballot.node && by.size === 1 &&
        before !== undefined && before.value.version === value.version - 1;
      if (lent) this.#choose(record.register, before.value, before.text);
      this.#quorums.chosen(value);
    }
    this.#choose(record.register, value, text);
  }

  /** Checks that all ACCEPT messages of a ballot carry the same value, even across crashes. */
  sent(body: Message): void {
    if (body.type !== "ACCEPT") return;
    const key = place(body.register, body.ballot);
    const before = this.#proposed.get(key);
    if (before === undefined) this.#proposed.set(key, body.proposal);
    else if (before !== body.proposal && asText(before) !== asText(body.proposal)) {
      throw new Violation("register", `ballot ${key} is used for two values`);
    }
  }

  /** Checks that a record that a node treats as chosen really is. */
  claimed(register: string, record: GroupRecord | ClusterRecord): void {
    if (this.#apart) return;
    const text = this.#chosen.get(register)?.get(record.version);
    if (text === asText(record)) return;
    throw new Violation(
      "register",
      `a node treats version ${record.version} of ${register} as chosen, but ` +
        (text === undefined ? "it was not chosen" : "a different value was chosen"),
    );
  }

  /**
   * Keeps the highest version. Versions can arrive out of order from an old era, or from nodes that
   * decide independently.
   */
  #follow(register: string, value: Value): void {
    if ("volumes" in value) {
      const { epoch } = value;
      for (const volume of Object.keys(value.volumes)) {
        const isLatest = epoch >= (this.#lastUses.get(volume)?.epoch ?? 0);
        if (isLatest) this.#lastUses.set(volume, { register, epoch });
      }
    }
    const before = this.#newest.get(register);
    if (before === undefined || before.version < value.version) this.#newest.set(register, value);
  }

  #choose(register: string, value: Value, text: string): void {
    let chain = this.#chosen.get(register);
    if (chain === undefined) {
      chain = new Map();
      this.#chosen.set(register, chain);
    }
    const { version } = value;
    const before = chain.get(version);
    if (before === text) return;
    if (before !== undefined) {
      throw new Violation("register", `two values are chosen as version ${version} of ${register}`);
    }
    if (version % 2 ** 28 !== 1 && !chain.has(version - 1)) {
      throw new Violation(
        "register",
        `version ${version} of ${register} is chosen, but the previous version is not`,
      );
    }
    chain.set(version, text);
    this.#follow(register, value);
  }
}

/** Serializes a value with sorted keys, because the codecs may reorder them. */
function asText(value: unknown): string {
  return JSON.stringify(
    value,
    (_, each) =>
      typeof each === "object" && each !== null && !Array.isArray(each)
        ? Object.fromEntries(Object.entries(each).sort(([a], [b]) => a < b ? -1 : 1))
        : each,
  );
}

function place(register: string, { n, node, incarnation }: Ballot): string {
  return `${register} ${n}.${node}.${incarnation}`;
}
