/**
 * Records what clients observed, and checks that a single disk could have produced it. Every block
 * is a register whose acknowledged writes and reads must fit one order that agrees with real time
 * (linearizability, Herlihy and Wing 1990). All writes have unique values, so the zones of Gibbons
 * and Korach (1997) decide the order in the time that sorting takes.
 *
 * A write to an earlier Primary is settled when another replica has become Primary. Whether or not
 * it was acknowledged, it is then either part of the history or never will be, and it must not
 * reappear after a read has missed it.
 *
 * After a permitted loss (a power loss with unflushed writes in caches, or a failover under
 * protocol A), an older value may reappear. That value must never be older than one that a FLUSH or
 * FUA made durable.
 */

import { Violation } from "../ground/violation.ts";

/**
 * A request as its client saw it. Times are simulated milliseconds, and `ended` is Infinity until
 * it is answered.
 */
export interface Operation {
  readonly what: "write" | "read" | "flush";
  readonly block: number;
  value: number;
  readonly began: number;
  ended: number;
  readonly fua: boolean;
  readonly where: string;
  /** Identifies the data plane that received the request. It changes when the agent restarts. */
  readonly run: unknown;
}

/** The time interval spanned by the write and the reads of one value. */
interface Zone {
  readonly value: number;
  /** The earliest end and the latest start of those operations. */
  firstEnd: number;
  lastBegin: number;
  /** The operations that determine these two times, for error messages. */
  first: Operation | null;
  last: Operation | null;
}

/** All reads and writes of one volume's clients, checked as one register per block. */
export class History {
  readonly #operations: Operation[] = [];
  /** The writes, indexed by their unique values, which start at 1. */
  readonly #writes: Operation[] = [];
  /** By block: the writes, in the order of their acknowledgements. */
  readonly #acknowledged = new Map<number, Operation[]>();
  /** By block: the time from which its content is no longer guaranteed. */
  readonly #waived = new Map<number, number>();
  readonly #losses: number[] = [];
  readonly #promotions: { readonly at: number; readonly run: unknown }[] = [];
  readonly #permittedLoss: "nothing" | "power" | "failover";
  #value = 0;
  /** The largest size of the volume that any client has seen, in bytes. */
  size = 0;
  /** When the write that was acknowledged last began. */
  lastWrite = -Infinity;

  /**
   * The argument says which events may lose unflushed writes: none, a power failure, or also every
   * failover.
   */
  constructor(permittedLoss: "nothing" | "power" | "failover") {
    this.#permittedLoss = permittedLoss;
  }

  /** Returns a unique value for the next write. */
  nextValue(): number {
    return ++this.#value;
  }

  /** How many operations were answered. */
  get answered(): number {
    return this.#operations.reduce((sum, { ended }) => sum + (ended < Infinity ? 1 : 0), 0);
  }

  /** Records the start of a request. The reply later sets `ended` and, for a read, `value`. */
  begin(
    what: Operation["what"],
    block: number,
    value: number,
    fua: boolean,
    now: number,
    where: string,
    run: unknown = where,
  ): Operation {
    const operation = { what, block, value, fua, began: now, ended: Infinity, where, run };
    this.#operations.push(operation);
    if (what === "write") this.#writes[value] = operation;
    return operation;
  }

  /** Returns the name of the machine that received the write of this value, if there was one. */
  writtenOn(value: number): string | undefined {
    return this.#writes[value]?.where;
  }

  /** Whether a machine has received a write that began between two times. */
  wasWrittenOn(where: string, from: number, to: number): boolean {
    const last = this.#writes.findLast((write) => write?.where === where && write.began <= to);
    return last !== undefined && last.began >= from;
  }

  /** Records that a request has succeeded. */
  end(operation: Operation, now: number): void {
    operation.ended = now;
    if (operation.what !== "write") return;
    const writes = this.#acknowledged.get(operation.block) ?? [];
    writes.push(operation);
    this.#acknowledged.set(operation.block, writes);
    this.lastWrite = operation.began;
  }

  /**
   * Records the volume size that a client saw. Throws if it is below `before`, the size known when
   * the request began.
   */
  sized(size: number, before: number, where: string): void {
    if (size < before) {
      throw new Violation("P2", `the volume shrank from ${before} to ${size} bytes ${where}`);
    }
    this.size = Math.max(size, this.size);
  }

  /** The value that the last acknowledged write to a block has replaced, if that was a write. */
  previousValue(block: number): number | undefined {
    return this.#acknowledged.get(block)?.at(-2)?.value;
  }

  /** Exempts later reads of a damaged block from the checks. */
  waive(block: number, now: number): void {
    if (!this.isWaived(block)) this.#waived.set(block, now);
  }

  isWaived(block: number): boolean {
    return this.#waived.has(block);
  }

  /** Blocks in which writes were acknowledged. */
  get written(): Iterable<number> {
    return this.#acknowledged.keys();
  }

  /**
   * Throws if a replica that must have all acknowledged writes holds an older value. Does nothing
   * if the world permits losses.
   */
  checkHeld(block: number, value: number, where: string): void {
    if (this.#permittedLoss !== "nothing") return;
    const missed = this.missed(block, value);
    if (missed !== null) throw this.lost(missed, value, where);
  }

  /**
   * Returns the block's last acknowledged write if `value` is certainly older than it, and
   * otherwise null.
   */
  missed(block: number, value: number): Operation | null {
    const newest = this.#acknowledged.get(block)?.at(-1);
    if (newest === undefined || newest.value === value) return null;
    const found = this.#writes[value];
    return found !== undefined && !(found.ended < newest.began) ? null : newest;
  }

  /** Throws if a snapshot that was ordered and confirmed at these times cannot hold `value` (S3). */
  checkSnapshot(
    block: number,
    value: number,
    { began, ended }: Pick<Operation, "began" | "ended">,
    where: string,
  ): void {
    if (this.isWaived(block)) return;
    const found = this.#writes[value];
    if (found?.block === block && found.began > ended) {
      throw new Violation("S3", `${where} contains a later write: ${describe(found)}`);
    }
    const last = this.#acknowledged.get(block)?.findLast((write) => write.ended < began);
    if (last === undefined || (found?.ended ?? -1) >= last.began) return;
    if (this.#isStray(last) || this.#segment(last.began) !== this.#segment(began)) return;
    throw new Violation("S3", `${where} is missing an earlier write: ${describe(last)}`);
  }

  /** Creates the violation for a lost write. */
  lost(missed: Operation, value: number, where: string): Violation {
    return new Violation(
      "P1",
      `${where} has value ${value} in block ${missed.block} and is missing a later ` +
        `acknowledged write: ${describe(missed)}`,
    );
  }

  /** Records that a replica that may have lost writes in a power failure is becoming Primary. */
  storageLost(now: number): void {
    if (this.#permittedLoss !== "nothing") this.#losses.push(now);
  }

  /** Records that a replica has become Primary. */
  promoted(now: number, run: unknown): void {
    this.#promotions.push({ at: now, run });
    if (this.#permittedLoss === "failover") this.#losses.push(now);
  }

  /** Throws a {@linkcode Violation} if no single disk could have produced this history. */
  check(): void {
    const blocks = new Map<number, Operation[]>();
    const flushes: Operation[] = [];
    for (const operation of this.#operations) {
      if (operation.what === "flush") {
        if (operation.ended < Infinity) flushes.push(operation);
        continue;
      }
      // An unanswered read does not constrain the history.
      const until = this.#waived.get(operation.block) ?? Infinity;
      if (operation.what === "read" && operation.ended >= until) continue;
      const list = blocks.get(operation.block);
      if (list === undefined) blocks.set(operation.block, [operation]);
      else list.push(operation);
    }
    for (const operations of blocks.values()) {
      this.#checkBlock(operations);
      this.#checkFlushed(operations, flushes);
    }
  }

  #checkBlock(operations: readonly Operation[]): void {
    const zones = new Map<string, Zone>();
    const writes = writesOf(operations);
    const zoneOf = (value: number, segment: number): Zone => {
      const key = `${value} ${segment}`;
      let zone = zones.get(key);
      if (zone === undefined) {
        zone = { value, firstEnd: Infinity, lastBegin: -Infinity, first: null, last: null };
        zones.set(key, zone);
      }
      return zone;
    };
    for (const operation of operations) {
      const write = writes.get(operation.value);
      if (operation.what === "read") {
        if (write === undefined) throw violation("a value that was never written", operation, null);
        if (write.began > operation.ended) {
          throw violation("a value before it was written", operation, write);
        }
      } else if (operation.ended === Infinity || this.#isStray(operation)) continue;
      const segment = this.#segment(operation.began);
      const own = write !== undefined && this.#segment(write.began) === segment;
      const zone = zoneOf(operation.value, own ? -1 : segment);
      extend(zone, operation);
      if (own && write !== undefined) extend(zone, this.#settled(write));
      // A permitted loss can bring an old value back, so treat the value as written again at the
      // loss.
      if (!own && zone.lastBegin < this.#losses[segment - 1]!) {
        zone.lastBegin = this.#losses[segment - 1]!;
      }
    }
    checkZones([...zones.values()]);
  }

  /**
   * Whether the write went to a deposed Primary. Under protocol A, it can be acknowledged there and
   * then be lost.
   */
  #isStray({ began, run }: Operation): boolean {
    if (this.#permittedLoss !== "failover") return false;
    const primary = this.#promotions.findLast(({ at }) => at <= began);
    return primary !== undefined && primary.run !== run;
  }

  /**
   * Returns the write, with its end moved back to the promotion of another Primary if that came
   * first.
   */
  #settled(write: Operation): Operation {
    for (const { at, run } of this.#promotions) {
      if (at >= write.ended) break;
      if (at > write.began && run !== write.run) return { ...write, ended: at };
    }
    return write;
  }

  /** Returns the number of permitted losses up to this time. */
  #segment(time: number): number {
    let low = 0;
    let high = this.#losses.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#losses[middle]! <= time) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Checks that no read returns a value older than one that was flushed before the read began. */
  #checkFlushed(operations: readonly Operation[], flushes: readonly Operation[]): void {
    if (this.#losses.length === 0) return;
    const writes = writesOf(operations);
    // Each entry is a write and the time from which it is durable.
    const steps: { at: number; write: Operation }[] = [];
    for (const write of writes.values()) {
      if (write.ended === Infinity) continue;
      let at = write.fua ? write.ended : Infinity;
      // A flush does not cover a write if a permitted loss occurred between the two.
      const segment = this.#segment(write.ended);
      for (const flush of flushes) {
        // If the flush began at the same instant as the write ended, their order is unknown.
        if (flush.began <= write.ended || flush.ended >= at) continue;
        // A flush on the new Primary does not cover a write that a deposed Primary acknowledged.
        if (this.#permittedLoss === "failover" && flush.run !== write.run) continue;
        if (this.#segment(flush.ended) === segment) at = flush.ended;
      }
      if (at < Infinity) steps.push({ at, write });
    }
    for (const read of operations) {
      if (read.what !== "read") continue;
      const { ended } = writes.get(read.value)!;
      for (const { at, write } of steps) {
        if (at < read.began && ended < write.began) {
          throw violation(`a value older than flushed write ${write.value}`, read, write);
        }
      }
    }
  }
}

function writesOf(operations: readonly Operation[]): Map<number, Operation> {
  const block = operations[0]!.block;
  const first: Operation = {
    what: "write",
    block,
    value: 0,
    began: -1,
    ended: -1,
    fua: true,
    where: "at the beginning",
    run: null,
  };
  const writes = new Map<number, Operation>([[0, first]]);
  for (const operation of operations) {
    if (operation.what === "write") writes.set(operation.value, operation);
  }
  return writes;
}

function extend(zone: Zone, operation: Operation): void {
  if (operation.ended < zone.firstEnd) {
    zone.firstEnd = operation.ended;
    zone.first = operation;
  }
  if (operation.began > zone.lastBegin) {
    zone.lastBegin = operation.began;
    zone.last = operation;
  }
}

/**
 * Applies the criterion of Gibbons and Korach. A forward zone, in which one operation ends before
 * another begins, must not overlap another forward zone or contain any other zone.
 */
function checkZones(zones: readonly Zone[]): void {
  const forward = zones.filter((zone) => zone.firstEnd < zone.lastBegin)
    .sort((a, b) => a.firstEnd - b.firstEnd);
  for (let i = 1; i < forward.length; i++) {
    const [one, other] = [forward[i - 1]!, forward[i]!];
    if (other.firstEnd < one.lastBegin) throw disorder(one, other);
  }
  for (const zone of zones) {
    if (zone.firstEnd < zone.lastBegin) continue;
    for (const around of forward) {
      if (around.firstEnd < zone.lastBegin && zone.firstEnd < around.lastBegin) {
        throw disorder(around, zone);
      }
    }
  }
}

function disorder(one: Zone, other: Zone): Violation {
  const about = (zone: Zone) =>
    [zone.first, zone.last].filter((each) => each !== null).map(describe).join(", ");
  return new Violation(
    "P2",
    `no order of the operations on block ${(one.first ?? one.last)!.block} explains both value ` +
      `${one.value} (${about(one)}) and value ${other.value} (${about(other)})`,
  );
}

function violation(what: string, read: Operation, write: Operation | null): Violation {
  const against = write === null ? "" : `; ${describe(write)}`;
  return new Violation("P1", `a read returned ${what}: ${describe(read)}${against}`);
}

function describe({ what, block, value, began, ended, where }: Operation): string {
  return `${what} ${value} of block ${block} ${where} [${began.toFixed(1)}, ${ended.toFixed(1)}]`;
}
