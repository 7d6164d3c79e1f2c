/**
 * The list of recent messages and their deliveries, of which every node has a copy. Merging is
 * commutative and idempotent, so the copies become equal in whatever order the entries arrive.
 */
import { createHash } from "node:crypto";
import { canonical } from "../../config/syntax/canonical.ts";
import { type Entry, MARKS, type Notice, type Turn } from "./types.ts";

/** The number of entries that are kept in addition to those of open problems. */
export const KEPT = 100;
/** An excerpt is complete when it has this many characters. */
const EXCERPT = 1500;
/** A changed entry goes into this many excerpts before the unchanged entries get their turn. */
const REPEATS = 2;

/** An entry together with the local node's bookkeeping. */
export interface Item extends Pick<Entry, "topic" | "serial" | "mark"> {
  readonly key: string;
  /** When the entry was created, on the local monotonic clock. */
  readonly born: number;
  order: number;
  turns: Readonly<Record<string, Turn>>;
  notice: Notice | undefined;
  /** The number of excerpts that have included the entry since it changed. */
  told: number;
  /** Whether the local node has seen the problem itself. */
  witnessed?: true;
}

/** Returns a short digest of a text. */
export function digestOf(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 12);
}

/** One node's copy of the ledger. */
export class Ledger {
  /** Increases with every change. */
  version = 0;
  readonly #items = new Map<string, Item>();
  #index: Index | null = null;

  /** All entries, with the oldest first. */
  get items(): readonly Item[] {
    return this.#indexed.items;
  }

  /** The entries that report a problem which has not been resolved. */
  get open(): readonly Item[] {
    return this.#indexed.open;
  }

  /** Equal on two nodes if they agree on all entries and turns. The wording may differ. */
  get digest(): string {
    return this.#indexed.digest;
  }

  /** Equal on two nodes if they have the same entries. */
  get keys(): string {
    return this.#indexed.keys;
  }

  /** Returns the entry that determines the state of a topic. */
  latest(topic: string): Item | undefined {
    return this.#indexed.latest.get(topic);
  }

  /** Creates the next message of a topic. */
  append(
    { topic, mark, notice }: Pick<Entry, "topic" | "mark" | "notice">,
    channels: readonly string[],
    now: number,
  ): void {
    const serial = (this.latest(topic)?.serial ?? 0) + 1;
    const order = (this.items.at(-1)?.order ?? 0) + 1;
    const turns = Object.fromEntries(channels.map((name) => [name, UNTAKEN]));
    this.merge([{ topic, serial, mark, order, turns, age: 0, notice }], now);
  }

  /** Adds the knowledge of another node or of the state file. */
  merge(entries: readonly Entry[], now: number): void {
    for (const { topic, serial, mark, order, turns, age, notice } of entries) {
      const key = `${topic}.${serial}.${mark}`;
      const item = this.#items.get(key);
      if (item === undefined) {
        // Skip a new, undelivered entry that arrives without its notice. The sender will repeat it
        // in full.
        if (notice === undefined && isPending({ turns })) continue;
        const fresh = { key, topic, serial, mark, order, turns, notice, born: now - age, told: 0 };
        this.#items.set(key, fresh);
        this.#changed(fresh);
        continue;
      }
      item.notice ??= notice;
      if (order < item.order) {
        item.order = order;
        this.#changed(item);
      }
      for (const [channel, turn] of Object.entries(turns)) this.setTurn(item, channel, turn);
    }
    if (this.#items.size <= KEPT) return;
    const old = this.items.slice(0, -KEPT).filter((item) => !this.open.includes(item));
    for (const { key } of old) this.#items.delete(key);
    if (old.length > 0) this.#index = null;
  }

  /** Replaces a turn, unless the ledger already has a later one. */
  setTurn(item: Item, channel: string, turn: Turn = UNTAKEN): void {
    if (Object.hasOwn(item.turns, channel) && !isLater(turn, item.turns[channel]!)) return;
    item.turns = { ...item.turns, [channel]: turn };
    this.#changed(item);
  }

  /** Records that all reachable nodes have this ledger. */
  agreed(): void {
    for (const item of this.#items.values()) item.told = REPEATS;
  }

  /** Returns the entries for the next heartbeat: the changed ones first, then all in rotation. */
  excerpt(now: number, withNotices: boolean): Entry[] {
    const urgency = (item: Item) => item.mark === "critical" && isPending(item) ? 1 : 0;
    const queue = this.items.toSorted((a, b) =>
      a.told - b.told || urgency(b) - urgency(a) || b.order - a.order
    );
    const entries: Entry[] = [];
    let size = 0;
    for (const item of queue) {
      const entry = this.#entry(item, now, withNotices);
      size += JSON.stringify(entry).length;
      if (size > EXCERPT && entries.length > 0) break;
      entries.push(entry);
      item.told++;
    }
    return entries;
  }

  /** Returns all entries, for the state file. */
  entries(now: number): Entry[] {
    return this.items.map((item) => this.#entry(item, now, true));
  }

  #entry(item: Item, now: number, withNotice: boolean): Entry {
    const { topic, serial, mark, order, turns, notice } = item;
    const isNeeded = this.open.includes(item) || withNotice && isPending(item);
    const age = Math.max(0, Math.round(now - item.born));
    return { topic, serial, mark, order, turns, age, ...(isNeeded && { notice }) };
  }

  #changed(item: Item): void {
    item.told = 0;
    this.version++;
    this.#index = null;
  }

  get #indexed(): Index {
    return this.#index ??= indexOf([...this.#items.values()]);
  }
}

const UNTAKEN: Turn = { step: 0, node: "", failures: 0, done: false };

interface Index {
  readonly items: readonly Item[];
  readonly open: readonly Item[];
  readonly latest: ReadonlyMap<string, Item>;
  readonly digest: string;
  readonly keys: string;
}

function indexOf(all: readonly Item[]): Index {
  const items = all.toSorted((a, b) => a.order - b.order || (a.key < b.key ? -1 : 1));
  const bySerial = items.toSorted((a, b) =>
    a.serial - b.serial || MARKS.indexOf(a.mark) - MARKS.indexOf(b.mark)
  );
  const latest = new Map(bySerial.map((item) => [item.topic, item]));
  return {
    items,
    latest,
    open: items.filter((item) => isAlarm(item) && latest.get(item.topic) === item),
    digest: digestOf(canonical(items.map(({ key, order, turns }) => [key, order, turns]))),
    keys: digestOf(items.map(({ key }) => key).sort().join()),
  };
}

/** Whether an entry reports the beginning or the escalation of a problem. */
export function isAlarm({ mark }: Pick<Entry, "mark">): boolean {
  return mark === "warning" || mark === "critical";
}

function isPending({ turns }: Pick<Entry, "turns">): boolean {
  return Object.values(turns).some(({ done }) => !done);
}

/** A total order. Of two nodes that take a turn at the same time, the first by name keeps it. */
function isLater(turn: Turn, than: Turn): boolean {
  if (turn.done !== than.done) return turn.done;
  if (turn.step !== than.step) return turn.step > than.step;
  return turn.node === than.node ? turn.failures > than.failures : turn.node < than.node;
}
