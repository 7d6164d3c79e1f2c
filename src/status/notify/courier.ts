/**
 * Decides when the local node sends a message on a channel.
 *
 * Only the node that has the turn sends. Any node takes a turn that no usable node has, but it
 * sends only after the nodes that it hears have shown the same ledger, and therefore know who has
 * the turn. A node that fails passes the turn on.
 */
import { isAlarm, type Item, type Ledger } from "./ledger.ts";
import type { Peer } from "./peers.ts";
import type { Settings, Turn } from "./types.ts";

/** The pause after a failure doubles from the first value to the second, in milliseconds. */
const RETRY = { first: 1000, most: 30_000 } as const;
/** A critical message waits at most this many heartbeats for the other nodes to confirm a turn. */
const CRITICAL_BEATS = 10;
/** Once a delivery has run for this many milliseconds, new messages are left to other nodes. */
const SLOW = 3000;

/** `deferred` is no failure: the node cannot send at present, as during the move of a mail server. */
export type Result = "sent" | "failed" | "deferred";

/** The inputs from which a courier decides whether to send a notification. */
export interface Surroundings {
  readonly settings: Settings;
  readonly ledger: Ledger;
  readonly partners: readonly Peer[];
  readonly now: number;
}

/** The deliveries of one channel on the local node. */
export class Courier {
  readonly #channel: string;
  /** When each running delivery began, by the key of its entry. */
  readonly #sending = new Map<string, number>();
  #hangs = false;
  /** For each entry whose turn the local node has: when it learned that. */
  #held = new Map<string, { step: number; version: number; at: number }>();
  #failures = 0;
  #retryAt = -Infinity;
  #defers = false;

  constructor(channel: string) {
    this.#channel = channel;
  }

  /** False if the last attempt on this node failed, or if the present one seems to hang. */
  get works(): boolean {
    return this.#failures === 0 && !this.#hangs;
  }

  /** Takes and passes turns, and returns the entries to send now. */
  due(around: Surroundings): Item[] {
    const { ledger, settings, now } = around;
    this.#hangs = [...this.#sending.values()].some((began) => now - began >= SLOW);
    const own = ledger.items.filter((item) => this.#arrange(item, around));
    this.#held = new Map(own.map((item) => {
      const [{ step }, held] = [this.#turn(item)!, this.#held.get(item.key)];
      return [item.key, held?.step === step ? held : { step, version: ledger.version, at: now }];
    }));
    const ready = own.filter((item) =>
      !this.#sending.has(item.key) && !this.#awaitsAlarm(item, ledger) &&
      this.#isConfirmed(item, around)
    );
    const failures = (item: Item) => this.#turn(item)!.failures;
    const isCritical = (item: Item) => item.mark === "critical";
    // A critical message waits for no other delivery and no pause until every node has tried it.
    const due = ready.filter((item) =>
      isCritical(item) && (this.works || !this.#defers && failures(item) < settings.nodes.length)
    );
    if (due.length === 0 && this.#sending.size === 0 && now >= this.#retryAt) {
      // A message that the recipient always rejects must not block the others.
      due.push(
        ...(this.works ? ready : ready.sort((a, b) => failures(a) - failures(b))).slice(0, 1),
      );
    }
    for (const { key } of due) this.#sending.set(key, now);
    return due;
  }

  /** Records the result of a delivery. */
  finished(key: string, result: Result, around: Surroundings): void {
    const [{ ledger, settings, now }, succeeded] = [around, result === "sent"];
    this.#sending.delete(key);
    this.#defers = result === "deferred";
    this.#failures = succeeded ? 0 : this.#defers ? 1 : this.#failures + 1;
    const pause = Math.min(RETRY.first * 2 ** (this.#failures - 1), RETRY.most);
    this.#retryAt = succeeded ? -Infinity : now + pause;
    const item = ledger.items.find((each) => each.key === key);
    const turn = item && this.#turn(item);
    if (!item || !turn) return;
    if (succeeded) return ledger.setTurn(item, this.#channel, { ...turn, done: true });
    if (turn.node !== settings.node) return;
    const others = this.#others(around).map(({ node }) => node).sort();
    const next = others.find((node) => node > settings.node) ?? others[0] ?? settings.node;
    this.#give(item, { ...turn, failures: turn.failures + (this.#defers ? 0 : 1) }, next, ledger);
  }

  /** Moves the turn of an entry if necessary, and returns whether the local node has it. */
  #arrange(item: Item, around: Surroundings): boolean {
    const { ledger, settings: { node: self } } = around;
    const turn = this.#turn(item);
    if (turn === undefined || turn.done || item.notice === undefined) return false;
    const others = this.#others(around);
    // If this node is still sending the message, it reclaims the turn from any node that has taken
    // it.
    const isSending = this.#sending.has(item.key);
    if (!isSending && others.some(({ node }) => node === turn.node)) return false;
    if (turn.node !== self) this.#give(item, turn, self, ledger);
    const better = others.find(({ gossip }) => gossip!.channels[this.#channel]);
    if (this.works || isSending || better === undefined) return true;
    // Keep the turn until the other nodes have confirmed that this node has it.
    if (!this.#isConfirmed(item, around)) return true;
    this.#give(item, turn, better.node, ledger);
    return false;
  }

  #give(item: Item, turn: Turn, node: string, ledger: Ledger): void {
    ledger.setTurn(item, this.#channel, { ...turn, step: turn.step + 1, node });
  }

  #isConfirmed(item: Item, { partners, settings, now }: Surroundings): boolean {
    const held = this.#held.get(item.key);
    if (held?.step !== this.#turn(item)!.step) return false;
    const { version, at } = held;
    const longest = Math.max(CRITICAL_BEATS * settings.keepalive, settings.deadtime);
    return partners.every(({ agreedVersion, agreedAt, since }) =>
      agreedVersion >= version && agreedAt >= at ||
      item.mark === "critical" && now - Math.max(at, since) >= longest
    );
  }

  /** The end of a problem is never announced before its beginning. */
  #awaitsAlarm({ mark, topic, serial }: Item, { items }: Ledger): boolean {
    return mark === "resolved" &&
      items.some((item) =>
        item.topic === topic && item.serial < serial && isAlarm(item) &&
        this.#turn(item)?.done === false
      );
  }

  #others({ partners }: Surroundings): Peer[] {
    return partners.filter(({ gossip }) => Object.hasOwn(gossip!.channels, this.#channel));
  }

  #turn({ turns }: Item): Turn | undefined {
    return Object.hasOwn(turns, this.#channel) ? turns[this.#channel] : undefined;
  }
}
