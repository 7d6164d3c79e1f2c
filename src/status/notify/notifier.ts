/**
 * The notifier turns the list of problems and the record of failovers into messages, and makes the
 * cluster send each message once. It is pure, and `src/agent/notify` performs its deliveries.
 *
 * - `problem_debounce.ts` suppresses short transients, and `notices.ts` writes the messages.
 * - A message is an entry in the ledger (`ledger.ts`), which the nodes exchange in their heartbeats
 *   and store on disk. Any node can therefore send a message that another node wrote.
 * - `courier.ts` decides which node sends it.
 *
 * Nothing depends on a quorum, because a cluster without one must be able to report that. The
 * price is that both sides of a network partition may send the same message.
 *
 * @module
 */
import type { Move } from "../failovers/types.ts";
import type { ClusterHealth, Problem, Severity } from "../health_types.ts";
import { Courier, type Result, type Surroundings } from "./courier.ts";
import { digestOf, isAlarm, type Item, Ledger } from "./ledger.ts";
import {
  type Author,
  moveNotice,
  problemNotice,
  reminderNotice,
  resolvedNotice,
} from "./notices.ts";
import { type Peer, Peers } from "./peers.ts";
import { ProblemDebouncer, topicOf } from "./problem_debounce.ts";
import {
  type Entry,
  type Gossip,
  type Message,
  type Settings,
  SEVERITY_RANK,
  type Time,
} from "./types.ts";

/** A message that has been delayed by this many milliseconds mentions the delay. */
const LATE = 10_000;
/** The number of problems that a heartbeat lists. */
const MAX_SEEN = 64;
const REMINDER = "reminder";

/** What the local node knows about the cluster. */
export interface Observation extends Pick<ClusterHealth, "verdict" | "problems"> {
  /** Without a quorum, a node cannot know that a problem has been resolved. */
  readonly quorum: boolean;
  /** The moves since the previous observation. */
  readonly moves: readonly Move[];
}

/** An order to send a message. The caller must report the result to {@linkcode Notifier.finished}. */
export interface Delivery {
  readonly channel: string;
  readonly key: string;
  readonly message: Message;
}

/** The notifier of one agent. */
export class Notifier {
  /** May be replaced when the configuration changes. */
  settings: Settings;
  readonly ledger = new Ledger();
  readonly #peers = new Peers(() => this.settings);
  readonly #debouncer = new ProblemDebouncer();
  readonly #couriers = new Map<string, Courier>();
  readonly #startedAt: number;
  /** Since when the verdict has not been OK. */
  #unwellSince: number | null = null;

  /** @param stored the entries that the previous agent left */
  constructor(settings: Settings, stored: readonly Entry[], now: number) {
    this.settings = settings;
    this.#startedAt = now;
    this.ledger.merge(stored, now);
  }

  /** Takes a heartbeat of another node. */
  hear(from: Pick<Peer, "node" | "incarnation" | "gossip">, now: number): void {
    this.ledger.merge(from.gossip?.entries ?? [], now);
    this.#peers.hear(from, this.ledger, now);
  }

  /** Returns the notifier's state for the field `notices` of each heartbeat. */
  gossip(now: number): Gossip {
    const channels = this.#usable(now).map((name) => [name, this.#courier(name).works]);
    return {
      ledger: this.ledger.digest,
      keys: this.ledger.keys,
      channels: Object.fromEntries(channels),
      sees: this.#debouncer.topics.slice(0, MAX_SEEN),
    };
  }

  /** Returns the entries to send to the other nodes next, or none if all ledgers are equal. */
  excerpt(now: number): Entry[] {
    const others = this.#peers.reachable(now).flatMap(({ gossip }) => gossip ?? []);
    if (others.some(({ ledger }) => ledger !== this.ledger.digest)) {
      return this.ledger.excerpt(now, others.some(({ keys }) => keys !== this.ledger.keys));
    }
    this.ledger.agreed();
    return [];
  }

  /** Advances the time, and returns the deliveries to start. */
  step(seen: Observation, { now, wall }: Time): Delivery[] {
    const { cluster, node, delay } = this.settings;
    const author = { cluster, node, verdict: seen.verdict, wall };
    this.#debouncer.update(this.#withShutdowns(seen.problems, now), now, delay);
    this.#unwellSince = seen.verdict === "OK" ? null : this.#unwellSince ?? now;
    for (const move of seen.moves) this.#reportMove(move, author, now);
    if (this.#isStarting(now)) return [];
    this.#reportProblems(author, now);
    if (seen.quorum) this.#resolveProblems(seen, author, now);
    this.#remind(seen, author, now);
    const around = this.#around(now);
    return this.#usable(now).flatMap((channel) =>
      this.#courier(channel).due(around).map((item) => (
        { channel, key: item.key, message: this.#message(item, now) }
      ))
    );
  }

  /** Takes the result of a delivery. */
  finished({ channel, key }: Delivery, result: Result, now: number): void {
    this.#courier(channel).finished(key, result, this.#around(now));
  }

  /** Returns the open problems of a channel, for recipients that must be told repeatedly. */
  firing(channel: string, now: number): Message[] {
    const { digest, open } = this.ledger;
    const isCurrent = this.#peers.partners(now).every(({ gossip }) => gossip!.ledger === digest);
    if (!isCurrent || !this.#usable(now).includes(channel)) return [];
    return open.filter(({ notice, turns }) => notice !== undefined && turns[channel]?.done)
      .map((item) => ({ ...this.#message(item, now), delayedMs: null }));
  }

  /**
   * The channels on which delivery keeps failing although every node has had a turn. All nodes
   * agree on them, because the ledger is shared. A single message that is always rejected does not
   * count.
   */
  get failedChannels(): { name: string; nodes: readonly string[] }[] {
    const { channels, nodes } = this.settings;
    return channels.map(({ name, nodes }) => ({ name, nodes })).filter(({ name }) => {
      const items = this.ledger.items.filter(({ turns }) => Object.hasOwn(turns, name));
      const done = items.filter(({ turns }) => turns[name]!.done);
      const delivered = Math.max(...done.map(({ born }) => born));
      const failures = items.filter(({ born, notice }) => born > delivered && notice !== undefined)
        .reduce((sum, { turns }) => sum + turns[name]!.failures, 0);
      return failures > nodes.length;
    });
  }

  /**
   * Whether the notifier is still waiting, for at most initdead, to hear from all nodes. Until
   * then, they may still be booting, and the stored ledger may be out of date.
   */
  #isStarting(now: number): boolean {
    return !this.#peers.allHeard && now - this.#startedAt < this.settings.initdead;
  }

  /**
   * Marks the problem of an unreachable node as planned if a peer saw that node shut down. An agent
   * that started later cannot distinguish the shutdown from a failure.
   */
  #withShutdowns(problems: readonly Problem[], now: number): Problem[] {
    const isShutDown = (node: string) =>
      this.#peers.reachable(now).some(({ gossip }) =>
        gossip?.sees.includes(topicOf(`node-stopped:${node}`))
      );
    return problems.map((each) =>
      each.code === "node-unreachable" && isShutDown(each.subject.name)
        ? { ...each, planned: true }
        : each
    );
  }

  #reportMove(move: Move, author: Author, now: number): void {
    const topic = digestOf(`move ${move.group} ${move.epoch} ${move.to}`);
    const notice = moveNotice(move, author);
    const channels = this.#channelsFor(notice.severity);
    if (channels.length === 0 || this.ledger.latest(topic) !== undefined) return;
    this.ledger.append({ topic, mark: "event", notice }, channels, now);
  }

  #reportProblems(author: Author, now: number): void {
    const { topics } = this.#debouncer;
    for (const item of this.ledger.open) if (topics.includes(item.topic)) item.witnessed = true;
    for (const { topic, problem } of this.#debouncer.lasting(this.settings.delay)) {
      const mark = problem.severity === "critical" ? "critical" : "warning";
      const channels = this.#channelsFor(mark);
      const latest = this.ledger.latest(topic);
      if (latest?.mark === "critical" || latest?.mark === mark) {
        // A channel that was added later also learns of the problem.
        for (const channel of channels) this.ledger.setTurn(latest, channel);
      } else {
        this.ledger.append({ topic, mark, notice: problemNotice(problem, author) }, channels, now);
      }
    }
  }

  #resolveProblems({ problems }: Observation, author: Author, now: number): void {
    const { node: self, nodes, delay } = this.settings;
    const peers = this.#peers.reachable(now);
    // An agent that has just started or returned needs time to find the problems again.
    if (now - Math.max(this.#startedAt, ...peers.map(({ since }) => since)) < delay) return;
    const seen = [...this.#debouncer.topics, ...peers.flatMap(({ gossip }) => gossip?.sees ?? [])];
    const isMissing = (name: string) =>
      name !== self && nodes.includes(name) && peers.every(({ node }) => node !== name);
    for (const { topic, notice: alarm, turns, born, witnessed } of this.ledger.open) {
      if (alarm === undefined || seen.includes(topic) || alarm.needs.some(isMissing)) continue;
      // Keep a problem open while its reporter is unreachable, unless this node has seen it too.
      if (now - born < delay || !witnessed && isMissing(alarm.node)) continue;
      const accepted = problems.find(({ id }) => id === alarm.about)?.acknowledged;
      const notice = resolvedNotice(alarm, author, accepted);
      this.ledger.append({ topic, mark: "resolved", notice }, Object.keys(turns), now);
    }
  }

  #remind({ problems }: Observation, author: Author, now: number): void {
    const { reminder, delay } = this.settings;
    if (this.#unwellSince === null || now - this.#unwellSince < delay) return;
    // The ledger knows the age of a problem that began before this agent started.
    const since = Math.min(this.#unwellSince, ...this.ledger.open.map(({ born }) => born));
    const last = this.ledger.latest(REMINDER)?.born ?? -Infinity;
    if (now - Math.max(since, last) < reminder) return;
    const notice = reminderNotice(problems, author);
    const channels = this.#channelsFor(notice.severity);
    this.ledger.append({ topic: REMINDER, mark: "event", notice }, channels, now);
  }

  #message(item: Item, now: number): Message {
    const notice = item.notice!;
    const waited = Math.round(now - item.born);
    const active = notice.kind === "reminder"
      ? this.#unwellSince !== null
      : item.mark === "event"
      ? null
      : isAlarm(this.ledger.latest(item.topic)!);
    // The exchange between the nodes takes a few heartbeats, which is no delay worth mentioning.
    const isLate = waited >= Math.max(LATE, 5 * this.settings.keepalive) ||
      notice.kind === "problem" && !active;
    const id = digestOf(`${item.key} ${notice.at}`);
    return { ...notice, id, active, delayedMs: isLate ? waited : null };
  }

  #channelsFor(severity: Severity): string[] {
    return this.settings.channels
      .filter(({ minSeverity }) => SEVERITY_RANK[severity] >= SEVERITY_RANK[minSeverity])
      .map(({ name }) => name);
  }

  #usable(now: number): string[] {
    const { channels, node } = this.settings;
    if (this.#isStarting(now)) return [];
    return channels.filter(({ nodes }) => nodes.includes(node)).map(({ name }) => name);
  }

  #courier(channel: string): Courier {
    if (!this.#couriers.has(channel)) this.#couriers.set(channel, new Courier(channel));
    return this.#couriers.get(channel)!;
  }

  #around(now: number): Surroundings {
    return {
      settings: this.settings,
      ledger: this.ledger,
      partners: this.#peers.partners(now),
      now,
    };
  }
}
