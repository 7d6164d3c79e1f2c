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
const MAX_ENTRY_BYTES = 1024;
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
  // The guard ignores these two kinds of entry.
  claim: "O",
  struck: "-",
} as const;

/**
 * The value of `end` once the guard has fired: the group's processes have been or are being killed.
 */
export const FIRED = -1;
/** The value of `end` once the group has stopped cleanly. */
export const DISMISSED = 0;
/** The value of `epoch` while a guard has only been started in advance. */
export const SPARE = -1;
/** A deadline that is never reached. */
export const NEVER = 2 ** 52;
/** Why a guard fired. */
export const CAUSE = { ordered: 0, agentDied: 1, notRenewed: 2 } as const;

/**
 * The shared memory of one guard. It contains numeric fields, such as deadlines, and the plan: a
 * list of the things to freeze, kill or remove. Times are milliseconds of CLOCK_BOOTTIME.
 */
export class Cell {
  readonly #path: string;
  readonly #fd: number;
  #address: number | null;
  #words: BigInt64Array;
  #plan: Uint8Array;

  /** Maps an existing cell file. Throws if it cannot be opened or has a different version. */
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

  /**
   * Creates a cell without a lease, or throws. The whole file is written, because storing into a
   * hole of a mapped file is fatal if the disk is full.
   */
  static create(path: string, grace: number): Cell {
    const bytes = new Uint8Array(BYTES);
    new BigInt64Array(bytes.buffer).set(
      [VERSION, 0, 1, grace, boottimeMs()].map(Math.floor).map(BigInt),
    );
    Deno.writeFileSync(path, bytes, { createNew: true, mode: 0o600 });
    return new Cell(path);
  }

  /** The id that distinguishes this cell from the group's other cells. */
  get id(): string {
    return this.#path.slice(this.#path.lastIndexOf(".") + 1);
  }

  /**
   * A path by which a child process can open the cell, even if the runtime directory has been
   * emptied.
   */
  get openablePath(): string {
    try {
      return Deno.realPathSync(this.#path);
    } catch {
      return this.#address === null ? this.#path : `/proc/${Deno.pid}/fd/${this.#fd}`;
    }
  }

  /** Records that the agent has frozen the group itself, so that the next guard thaws it. */
  markFrozen(now: number): void {
    if (this.get("frozenAt") === 0) this.#set("frozenAt", now);
  }

  /** Reads a numeric field atomically. */
  get(word: typeof WORDS[number]): number {
    return Number(Atomics.load(this.#words, WORDS.indexOf(word)));
  }

  /**
   * Lets the group run until `until`, and then stay frozen until it is killed at `end`. Has no
   * effect once the guard has fired or been dismissed.
   */
  renew(until: number, end: number): void {
    if (this.setEnd(end)) this.#set("until", until);
  }

  /** Sets for how many milliseconds the group stays frozen before it is killed under a live agent. */
  setGrace(grace: number): void {
    this.#set("grace", grace);
  }

  /** Stores a value for the next agent process. */
  storeForSuccessor(word: "kept" | "epoch" | "deaths", value: number): void {
    this.#set(word, value);
  }

  /**
   * Shortens the lease to `kept` when a new agent process starts. At its first take, some voters
   * forget the lease that they granted to the previous process.
   */
  cutToKept(): void {
    const until = this.get("until");
    if (until !== NEVER) this.#set("until", Math.min(until, this.get("kept")));
  }

  /**
   * Sets `end`. Returns false if the guard has already fired or been dismissed, which is
   * irreversible.
   */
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

  /**
   * Adds an entry to the guard's plan. Each restart adds a process entry, so those are accepted
   * only while the plan is less than half full.
   */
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
    return this.#plan.length - this.get("planSize") < MAX_ENTRY_BYTES;
  }

  /**
   * Adds an entry on behalf of a resource. This is for objects with system-wide names, such as
   * units and addresses, which belong to the group only while that resource does.
   */
  claim(resource: string, kind: keyof typeof ENTRY, text: string): void {
    this.add(kind, text);
    this.add("claim", JSON.stringify([resource, ENTRY[kind] + text]));
  }

  /** The entries of one kind that a resource has claimed. */
  claimsOf(resource: string, kind: keyof typeof ENTRY): string[] {
    return this.entries("claim").map((text) => JSON.parse(text) as [string, string])
      .filter(([owner, entry]) => owner === resource && entry.startsWith(ENTRY[kind]))
      .map(([, entry]) => entry.slice(1));
  }

  /** Strikes an entry out, so that the guard ignores it. */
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

  /**
   * Strikes out the claimed entries that none of these resources owns, because they may now be in
   * use outside the group.
   */
  keepClaimsOf(resources: readonly string[]): void {
    const claims = this.entries("claim").map((text) => JSON.parse(text) as [string, string]);
    for (const [entry, all] of Map.groupBy(claims, ([, entry]) => entry)) {
      if (!all.some(([resource]) => resources.includes(resource))) this.#retag(entry, ENTRY.struck);
    }
  }

  /** Returns the plan's entries of one kind. */
  entries(kind: keyof typeof ENTRY): string[] {
    return new TextDecoder().decode(this.#plan.slice(0, this.get("planSize"))).split("\0")
      .filter((entry) => entry.startsWith(ENTRY[kind])).map((entry) => entry.slice(1));
  }

  /**
   * Closes the cell, and removes its cgroup and file. If the cgroup cannot be removed, the file is
   * kept for the next agent process.
   */
  remove(): void {
    this.close();
    if (this.entries("cgroup").every((directory) => removeCgroup(directory))) {
      tryRemove(this.#path);
    }
  }

  /** Unmaps the file. Afterwards, this object works on a private copy. */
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

  /**
   * Changes the tag of an entry, or returns false if there is no such entry. Only one byte is
   * written, which is safe while the guard reads.
   */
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
