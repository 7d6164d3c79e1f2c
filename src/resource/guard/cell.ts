/**
 * The cell: a file that the agent and a group's guard both map into memory. Its fields are
 * described in src/native/guard_cell.h.
 */

import { Buffer } from "node:buffer";
import { tryRemove } from "../../os/best_effort.ts";
import { removeCgroup } from "../../os/process/cgroup.ts";
import { boottimeMs } from "../../os/clock.ts";
import { closeDisk } from "../../os/disk/files.ts";
import { mapFile } from "../../os/disk/mapped_file.ts";
import { unmap } from "../../os/memory.ts";

const VERSION = 1;
const BYTES = 65536;
const PLAN_AT = 128;
const LONGEST_ENTRY = 1024;
const WORDS = [
  "version",
  "until",
  "end",
  "grace",
  "born",
  "planSize",
  "frozenAt",
  "freezes",
  "cause",
  "firedAt",
  "killed",
  "done",
  "kept",
  "epoch",
  "deaths",
] as const;
const ENTRY = {
  cgroup: "C",
  cgroupName: "c",
  mark: "M",
  process: "P",
  unit: "U",
  unitCgroupName: "v",
  hierarchy: "H",
  startBlock: "B",
  pendingStarts: "L",
  systemctl: "S",
  address: "A",
  withdrawal: "W",
  scriptAddress: "I",
  refuge: "R",
  // The guard passes over these two.
  claim: "O",
  struck: "-",
} as const;

/** As `end`: all of the group is ended, or about to be. */
export const FIRED = -1;
/** As `end`: the group has stopped in order. */
export const DISMISSED = 0;
/** A time that does not come. */
export const NEVER = 2 ** 52;
/** Why a guard fired. */
export const CAUSE = { ordered: 0, agentDied: 1, notRenewed: 2 } as const;

/** One cell. Times are milliseconds of CLOCK_BOOTTIME. */
export class Cell {
  readonly #path: string;
  readonly #fd: number;
  #address: number | null;
  #words: BigInt64Array;
  #plan: Uint8Array;

  /** Opens one that is there. Throws. */
  constructor(path: string) {
    const { address, buffer, fd } = mapFile(path, BYTES);
    this.#path = path;
    this.#fd = fd;
    this.#address = address;
    this.#words = new BigInt64Array(buffer, 0, WORDS.length);
    this.#plan = new Uint8Array(buffer, PLAN_AT);
    if (this.get("version") === VERSION) return;
    this.close();
    throw new Error(`${path} was written by a different version of bascule`);
  }

  /** Makes one without a lease. All is written, since a store to a hole of a full disk would be fatal. Throws. */
  static create(path: string, grace: number): Cell {
    const bytes = new Uint8Array(BYTES);
    new BigInt64Array(bytes.buffer).set(
      [VERSION, 0, 1, grace, boottimeMs()].map(Math.floor).map(BigInt),
    );
    Deno.writeFileSync(path, bytes, { createNew: true, mode: 0o600 });
    return new Cell(path);
  }

  /** What tells it from the cells of the group's other lives. */
  get id(): string {
    return this.#path.slice(this.#path.lastIndexOf(".") + 1);
  }

  /** What a child can open, also when somebody has emptied the runtime directory. */
  get reachedBy(): string {
    try {
      return Deno.realPathSync(this.#path);
    } catch {
      return this.#address === null ? this.#path : `/proc/${Deno.pid}/fd/${this.#fd}`;
    }
  }

  /** The agent has frozen the group itself: the next guard will have to thaw it. */
  markFrozen(now: number): void {
    if (this.get("frozenAt") === 0) this.#set("frozenAt", now);
  }

  /** A word as it is now. */
  get(word: typeof WORDS[number]): number {
    return Number(Atomics.load(this.#words, WORDS.indexOf(word)));
  }

  /** Lets the group run until one time, and stay frozen until the other, unless that comes too late. */
  renew(until: number, end: number): void {
    if (this.setEnd(end)) this.#set("until", until);
  }

  /** For the next run of the agent. */
  bequeath(word: "kept" | "epoch" | "deaths", value: number): void {
    this.#set(word, value);
  }

  /** Another run takes part: some voters forget, at its first take, what they granted the one before. */
  cutToKept(): void {
    const until = this.get("until");
    if (until !== NEVER) this.#set("until", Math.min(until, this.get("kept")));
  }

  /** False: it was fired or dismissed before, which nothing takes back. */
  setEnd(end: number): boolean {
    const before = BigInt(this.get("end"));
    return before > DISMISSED &&
      Atomics.compareExchange(
          this.#words,
          WORDS.indexOf("end"),
          before,
          BigInt(Math.floor(end)),
        ) === before;
  }

  /** Tells the guard of one more thing. Processes, of which each restart brings one, leave room for the rest. */
  add(kind: keyof typeof ENTRY, text: string): void {
    if (this.entries(kind).includes(text)) return;
    if (this.#retag(ENTRY.struck + text, ENTRY[kind])) return;
    const bytes = new TextEncoder().encode(`${ENTRY[kind]}${text}\0`);
    if (this.#reuse(bytes)) return;
    const size = this.get("planSize");
    if (size + bytes.length > this.#plan.length / (kind === "process" ? 2 : 1)) return;
    this.#plan.set(bytes, size);
    this.#set("planSize", size + bytes.length);
  }

  /** Whether the next entry may not fit. */
  get isFull(): boolean {
    return this.#plan.length - this.get("planSize") < LONGEST_ENTRY;
  }

  /** Adds to the plan what has a name outside the group, and is the group's only as long as this resource is. */
  claim(resource: string, kind: keyof typeof ENTRY, text: string): void {
    this.add(kind, text);
    this.add("claim", JSON.stringify([resource, ENTRY[kind] + text]));
  }

  /** Takes an entry out of the guard's reach. */
  strike(kind: keyof typeof ENTRY, text: string): void {
    this.#retag(ENTRY[kind] + text, ENTRY.struck);
  }

  /** Strikes out the claims of a resource that contain `part`, and their entries. */
  release(resource: string, part: string): void {
    for (const text of this.entries("claim")) {
      const [owner, entry] = JSON.parse(text) as [string, string];
      if (owner !== resource || !entry.includes(part)) continue;
      this.#retag(entry, ENTRY.struck);
      this.strike("claim", text);
    }
  }

  /** Strikes out what none of these resources has claimed: it may run for somebody else now. */
  keepClaimsOf(resources: readonly string[]): void {
    const claims = this.entries("claim").map((text) => JSON.parse(text) as [string, string]);
    for (const [entry, all] of Map.groupBy(claims, ([, entry]) => entry)) {
      if (!all.some(([resource]) => resources.includes(resource))) this.#retag(entry, ENTRY.struck);
    }
  }

  /** What the guard was told of this kind. */
  entries(kind: keyof typeof ENTRY): string[] {
    return new TextDecoder().decode(this.#plan.slice(0, this.get("planSize"))).split("\0")
      .filter((entry) => entry.startsWith(ENTRY[kind])).map((entry) => entry.slice(1));
  }

  /** Closes it and takes cgroup and file away. A cgroup that stays keeps its file, for the next run. */
  remove(): void {
    this.close();
    if (this.entries("cgroup").every((directory) => removeCgroup(directory))) {
      tryRemove(this.#path);
    }
  }

  /** From now on it is a copy that nobody else sees. */
  close(): void {
    if (this.#address === null) return;
    this.#words = this.#words.slice();
    this.#plan = this.#plan.slice();
    unmap(this.#address, BYTES);
    closeDisk(this.#fd);
    this.#address = null;
  }

  /**
   * Overwrites a struck entry of the same length, because each new container has a new id. The
   * guard may be reading, so no boundary moves, and the tag is written last.
   */
  #reuse(bytes: Uint8Array): boolean {
    for (let at = 0, size = this.get("planSize"); at < size;) {
      const next = this.#plan.indexOf(0, at) + 1;
      if (next - at === bytes.length && this.#plan[at] === ENTRY.struck.charCodeAt(0)) {
        this.#plan.set(bytes.subarray(1), at + 1);
        Atomics.store(this.#plan, at, bytes[0]!);
        return true;
      }
      at = next || size;
    }
    return false;
  }

  /** One byte changes, so the guard may be reading. False: there is no such entry. */
  #retag(entry: string, tag: string): boolean {
    const plan = Buffer.concat([Uint8Array.of(0), this.#plan.subarray(0, this.get("planSize"))]);
    const at = plan.indexOf(`\0${entry}\0`);
    if (at >= 0) this.#plan[at] = tag.charCodeAt(0);
    return at >= 0;
  }

  #set(word: typeof WORDS[number], value: number): void {
    Atomics.store(this.#words, WORDS.indexOf(word), BigInt(Math.floor(value)));
  }
}

/** Encodes bytes as the text of an entry. */
export function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}
