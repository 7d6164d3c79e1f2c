/**
 * Runs the pure notifier of `src/status/notify` in the agent. It passes the node's health and the
 * heartbeats to the notifier, stores its ledger, and performs its deliveries.
 *
 * @module
 */
import { statePath } from "../../base/state_entries.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import type { Frame, LogEvent } from "../../protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import { boottimeMs } from "../../os/clock.ts";
import type { Move } from "../../status/failovers/types.ts";
import { type Delivery, Notifier, type Observation } from "../../status/notify/notifier.ts";
import { readGossip, readStored, writeStored } from "../../status/notify/shapes.ts";
import type { Entry, Settings } from "../../status/notify/types.ts";
import { alertsPost } from "../../status/notify/webhooks.ts";
import type { StatusDocument } from "../../status/types.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";
import { type Channel, channelsOf, deliver } from "./channels.ts";
import { isOverdue } from "./sendmail.ts";
import { post } from "./http.ts";
import { RecentEvents } from "./recent_events.ts";
import { runningTimeout } from "../../os/process/running_time.ts";
import { resolveChannel } from "./http.ts";

/** The milliseconds between two lookups of the servers of webhooks. */
const RESOLVE_INTERVAL = 600_000;

/** How an agent ends. `left`: cleanly, but a resource is still running. */
export type End = "in order" | "left" | "failed";

/** All of the following times are in milliseconds. */
const TICK = 200;
const DEFAULTS = { delay: 5000, reminder: 24 * 3600_000 } as const;
/** Alertmanager's documentation asks for a repetition every 30 s to 3 min. */
const REFRESH = 60_000;
/** How long an ending agent waits for deliveries. It must hurry while its watchdog counts down. */
const FAREWELL = { calm: 5000, hurried: 1000 } as const;
/** Entries are not added to a heartbeat of more characters, because the datagram could overflow. */
const MAX_HEARTBEAT_LENGTH = 40_000;

/** The notifications of one agent. */
export class Notifications {
  readonly #node: string;
  readonly #note: (note: LogEvent) => void;
  readonly #notifier: Notifier;
  readonly #file: LazyFile;
  readonly #events: RecentEvents;
  readonly #closing = new AbortController();
  readonly #running = new Set<Promise<void>>();
  /** The channels whose last delivery failed. */
  readonly #failing = new Set<string>();
  /** The channels whose last message was left to another node. */
  readonly #deferring = new Set<string>();
  #config: Config;
  #channels: readonly Channel[];
  #timer: ReturnType<typeof setInterval> | undefined;
  #isClosed = false;
  #seen: Observation | null = null;
  #lastMove: Move | undefined;
  #storedVersion: number;
  #refreshAt = -Infinity;
  #excerptAt = -Infinity;
  #resolveAt = -Infinity;

  /** @param note writes to the event log */
  constructor(config: Config, node: string, note: (note: LogEvent) => void) {
    this.#config = config;
    this.#channels = channelsOf(config);
    this.#node = node;
    this.#note = note;
    this.#events = new RecentEvents(node);
    const path = statePath(config.paths.state, "notifications.json");
    this.#file = new LazyFile(path);
    this.#notifier = new Notifier(settingsOf(config, node), stored(path), boottimeMs());
    this.#storedVersion = this.#notifier.ledger.version;
  }

  /** Applies a new configuration. */
  follow(config: Config): void {
    this.#config = config;
    this.#channels = channelsOf(config);
    this.#notifier.settings = settingsOf(config, this.#node);
    this.#resolveAt = -Infinity;
  }

  /** The key for the status document. */
  get status(): Pick<StatusDocument, "failedChannels"> {
    const { failedChannels } = this.#notifier;
    return failedChannels.length === 0 ? {} : { failedChannels };
  }

  /** Takes an entry of the event log, as context for the alert command. */
  handle(note: LogEvent): void {
    if (this.#config.cluster.alert !== undefined) this.#events.add(note, boottimeMs());
  }

  /** Takes the node's present status. */
  observe({ health, quorum, failovers }: StatusDocument): void {
    if (health === undefined || this.#isClosed) return;
    const recent = failovers?.recent ?? [];
    const known = recent.findIndex(({ group, at }) =>
      group === this.#lastMove?.group && at === this.#lastMove.at
    );
    const moves = (known < 0 ? recent : recent.slice(0, known)).toReversed();
    this.#lastMove = recent[0];
    this.#seen = { ...health, quorum: quorum.have, moves: [] };
    if (this.#channels.length > 0) this.#timer ??= setInterval(() => this.#step(), TICK);
    this.#resolveChannels();
    this.#step(moves);
  }

  #resolveChannels(): void {
    if (boottimeMs() < this.#resolveAt) return;
    this.#resolveAt = boottimeMs() + RESOLVE_INTERVAL;
    for (const channel of this.#channels) {
      if ("url" in channel || "urlFile" in channel) void resolveChannel(channel);
    }
  }

  /**
   * Returns the frames to send in place of a frame of the cluster core. Entries of the ledger go into
   * a second copy of a heartbeat, so the loss of a long datagram never costs a heartbeat.
   */
  frames(frame: Frame): Frame[] {
    if (frame.body.type !== "HEARTBEAT" || this.#channels.length === 0) return [frame];
    const now = boottimeMs();
    const notices = this.#notifier.gossip(now);
    const short = { ...frame, body: { ...frame.body, notices } };
    const entries = now < this.#excerptAt ? [] : this.#notifier.excerpt(now);
    if (entries.length === 0) return [short];
    const long = { ...frame, body: { ...frame.body, notices: { ...notices, entries } } };
    const { length } = JSON.stringify(long);
    this.#excerptAt = now + excerptSpacing(this.#config, length);
    return length > MAX_HEARTBEAT_LENGTH ? [short] : [short, long];
  }

  /** Takes a current, authenticated frame of another node. */
  hear({ node, incarnation, body }: Frame): void {
    if (body.type !== "HEARTBEAT") return;
    const gossip = this.#channels.length === 0 ? null : readGossip(body.notices);
    const { version } = this.#notifier.ledger;
    this.#notifier.hear({ node, incarnation, gossip }, boottimeMs());
    // The next heartbeat must not confirm a change that this node is about to object to.
    if (this.#notifier.ledger.version !== version) this.#step();
  }

  /** Waits briefly for running deliveries. Unsent messages stay in the ledger. */
  async close(end: End = "in order"): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#timer);
    const patience = end === "in order" ? FAREWELL.calm : FAREWELL.hurried;
    const timer = setTimeout(() => this.#closing.abort("the agent is shutting down"), patience);
    await Promise.all(this.#running);
    clearTimeout(timer);
    this.#store();
    await waitAtMost(FAREWELL.hurried, this.#file.written());
  }

  #step(moves: readonly Move[] = []): void {
    if (this.#seen === null || this.#isClosed || this.#channels.length === 0) return;
    const now = boottimeMs();
    const deliveries = this.#notifier.step({ ...this.#seen, moves }, { now, wall: Date.now() });
    for (const delivery of deliveries) this.#track(this.#deliver(delivery, now));
    if (now >= this.#refreshAt) this.#refresh(now);
    this.#store();
  }

  async #deliver(delivery: Delivery, now: number): Promise<void> {
    const channel = this.#channels.find(({ name }) => name === delivery.channel)!;
    const unsent = await deliver(channel, delivery.message, {
      cluster: this.#config.cluster.name,
      node: this.#node,
      groups: this.#config.groups,
      events: this.#events.around(now - (delivery.message.delayedMs ?? 0)),
      signal: this.#closing.signal,
    });
    if (unsent === null && channel.kind === "command") this.#events.sentUpTo(now);
    const failure = unsent?.isDeferred && !isOverdue(delivery.message) ? "deferred" : "failed";
    this.#notifier.finished(delivery, unsent === null ? "sent" : failure, boottimeMs());
    if (unsent?.isDeferred) this.#logDeferral(channel, unsent.reason);
    else this.#log(channel, unsent?.reason ?? null);
    this.#step();
  }

  /** Every node repeats the open problems, because Alertmanager removes duplicates. */
  #refresh(now: number): void {
    for (const channel of this.#channels) {
      if (channel.kind !== "alertmanager") continue;
      const firing = this.#notifier.firing(channel.name, now);
      if (firing.length === 0) continue;
      this.#refreshAt = now + REFRESH;
      const { name } = this.#config.cluster;
      const signal = AbortSignal.any([this.#closing.signal, runningTimeout(channel.timeout)]);
      const posted = post(channel, (url) => alertsPost(url, name, firing, Date.now()), signal);
      this.#track(posted.then((reason) => this.#log(channel, reason)));
    }
  }

  #track(work: Promise<void>): void {
    const tracked = work.finally(() => this.#running.delete(tracked));
    this.#running.add(tracked);
  }

  #store(): void {
    const { ledger } = this.#notifier;
    if (ledger.version === this.#storedVersion) return;
    this.#storedVersion = ledger.version;
    this.#file.keep(writeStored(ledger.entries(boottimeMs()), Date.now()));
  }

  /** This is the normal state of a passive node, and therefore no warning. */
  #logDeferral({ name }: Channel, reason: string): void {
    if (this.#deferring.has(name)) return;
    this.#deferring.add(name);
    const text = `Notification channel ${name}: ${reason}`;
    const node = this.#node;
    this.#note({ level: "info", rule: "alert-deferred", node, text, known: { channel: name } });
  }

  /** Logs only changes, because a channel that is down fails at every retry. */
  #log({ name, kind }: Channel, reason: string | null): void {
    this.#deferring.delete(name);
    if (this.#closing.signal.aborted || this.#failing.has(name) === (reason !== null)) return;
    if (reason === null) this.#failing.delete(name);
    else this.#failing.add(name);
    const node = this.#node;
    const what = kind === "command" ? "The alert command" : `Notification channel ${name}`;
    const text = reason === null
      ? `${what} works again on ${node}`
      : `${what} failed on ${node}: ${reason}. The message will be retried, also by the other ` +
        `nodes. To test the channel, run "bascule notify test" on ${node}`;
    const level = reason === null ? "info" : "warning";
    this.#note({ level, rule: "alert-failed", node, text, known: { channel: name } });
  }
}

/** How long a problem must last before it is reported, in milliseconds. */
export function problemDelay({ notify, cluster }: Config): number {
  return notify?.delay ?? Math.max(DEFAULTS.delay, 2 * cluster.deadtime);
}

function settingsOf(config: Config, node: string): Settings {
  const { cluster: { name, keepalive, deadtime, initdead }, notify } = config;
  const nodes = config.nodes.map(({ name }) => name);
  return {
    ...{ cluster: name, node, nodes, keepalive, deadtime, initdead },
    channels: channelsOf(config).map((channel) => ({ nodes, ...channel })),
    delay: problemDelay(config),
    reminder: notify?.reminder ?? DEFAULTS.reminder,
  };
}

/** The entries may occupy at most a quarter of the slowest serial link. */
export function excerptSpacing({ cluster, nodes }: Config, bytes: number): number {
  const speeds = nodes.flatMap(({ links }) => links.flatMap((it) => "speed" in it ? it.speed : []));
  return Math.max(cluster.keepalive / 2, 4 * bytes * 10 * 1000 / Math.min(...speeds));
}

/** If the file is lost, the other nodes supply the ledger. */
function stored(path: string): Entry[] {
  try {
    return readStored(Deno.readTextFileSync(path), Date.now());
  } catch {
    return [];
  }
}
