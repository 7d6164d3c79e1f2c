/**
 * Copies the newest events of every node to every other node as they are logged, so that any node
 * can show what a failed node logged last. The exchange only reads the cluster core's state, and no
 * decision of the core depends on it.
 *
 * - `session.ts` is the protocol between two agents, and `message.ts` defines its message.
 * - `clock_offset.ts` measures the difference between their clocks.
 * - `envelope.ts` encrypts the messages, and also those of `connections/list_session.ts`.
 * - `comparison/` compares the files, packages and accounts of the nodes.
 * - This file connects the sessions to the heartbeat links, a timer and the state directory.
 *
 * @module
 */
import { statePath } from "../../base/state_entries.ts";
import type { NodeIncarnation } from "../../protocol/messages.ts";
import { isAlive, type ReadonlyPeer } from "../../cluster/queries.ts";
import { Postponement } from "../../os/process/urgency.ts";
import type { Journal } from "../../status/journal.ts";
import { logText } from "../../status/logging.ts";
import { mergeLogs, sourceOf } from "../../status/timeline/merge.ts";
import { asLogged, KEPT, NodeLog } from "../../status/timeline/node_log.ts";
import { SteadyClock } from "../../status/timeline/steady_clock.ts";
import { COPIES_FILE, copiesText, readCopies } from "../../status/timeline/stored_copies.ts";
import type { MergedLog, SourceState } from "../../status/timeline/types.ts";
import type { StatusDocument } from "../../status/types.ts";
import { type NodeReport, reportOf } from "../../status/web/node_report.ts";
import { channelOf } from "../../wire/exchange.ts";
import type { ConnectionLists } from "../connections/connection_lists.ts";
import type { HealthWatch } from "../health/health_watch.ts";
import { ComparisonOnDemand } from "./comparison/on_demand.ts";
import { type ExchangeParts, isOnlySerial, openDatagram, sendFragment } from "./envelope.ts";
import { sleep } from "../../os/process/timers.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";
import { INTERVAL, Session, type SessionHost } from "./session.ts";

/** A copy is stored after this much silence, so that the write does not compete with a failover. */
const STORE_AFTER = 10_000;
/**
 * A routine message waits this many milliseconds for a heartbeat, because sending both together saves a
 * wake-up on each node. Once they have met, they stay together if `keepalive` divides the interval.
 */
const SLACK = 50;
/** How an agent that exits waits for the delivery of its last connections. */
const LAST_CONNECTIONS = { intervalMs: 10, count: 30 } as const;

/** The exchange with all peers. */
export class Exchange {
  readonly #parts: ExchangeParts;
  readonly #lists: ConnectionLists;
  readonly #comparison: ComparisonOnDemand;
  readonly #clock = new SteadyClock();
  readonly #host: SessionHost;
  readonly #copies: Map<string, NodeLog>;
  readonly #sessions = new Map<
    string,
    { readonly run: NodeIncarnation; readonly session: Session }
  >();
  readonly #file: LazyFile;
  readonly #postponement = new Postponement();
  #arrivals = 0;
  /** The highest arrival number that the file contains. */
  #stored = 0;
  #report: NodeReport | null = null;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #timerAt = Infinity;
  #closed = false;

  constructor(
    parts: ExchangeParts,
    journal: Pick<Journal, "newest" | "last" | "watch">,
    health: Pick<HealthWatch, "subscribe">,
    lists: ConnectionLists,
  ) {
    const { state } = this.#parts = parts;
    this.#lists = lists;
    this.#comparison = new ComparisonOnDemand(parts);
    lists.onChange = () => this.#wakeAt(this.#clock.now());
    lists.behind = () =>
      this.#listRecipients().filter((peer) =>
        (this.#closed || lists.sessionWith(peer).isStalled) && !isOnlySerial(this.#parts, peer)
      ).map(({ node }) => node);
    const { self, config: { paths } } = state;
    const own = new NodeLog(self.node);
    own.restore(asLogged(journal.newest(KEPT)), this.#clock.now());
    own.clockOffset = 0;
    this.#copies = new Map(readCopies(paths.state, Date.now()).map((log) => [log.node, log]));
    this.#file = new LazyFile(statePath(paths.state, COPIES_FILE));
    this.#host = {
      own,
      firstId: journal.last + 1,
      step: () => this.#clock.step(),
      report: () => this.#report,
      nextArrival: () => ++this.#arrivals,
    };
    health.subscribe((_, document) => {
      this.#comparison.tick();
      const isWanted = state.config.status !== undefined;
      this.#report = isWanted ? reportOf(document, this.#clock.now()) : null;
    });
    journal.watch((entry) => {
      own.add({ at: Date.parse(entry.time) - this.#clock.step(), entry }, ++this.#arrivals);
      this.#wakeAt(this.#clock.now());
    });
    this.#wakeAt(this.#clock.now());
  }

  /** Processes a datagram of the exchange. It is ignored unless it is authentic. */
  receive(datagram: Uint8Array): void {
    this.#guarded(() => {
      const opened = openDatagram(this.#parts, datagram);
      if (opened === null) return;
      const { peer, fragment } = opened;
      if (channelOf(datagram) === "inventories") return this.#comparison.receive(peer, fragment);
      if (channelOf(datagram) === "connections") {
        this.#lists.receive(peer, fragment);
        return this.#wakeAt(this.#lists.sessionWith(peer).dueAt());
      }
      const session = this.#sessionWith(peer);
      session.receive(fragment, this.#clock.now());
      this.#wakeAt(session.dueAt(SLACK));
    });
  }

  /** Sends the routine messages that are waiting for a heartbeat. */
  sendWaiting(): void {
    if (this.#clock.now() >= this.#timerAt - SLACK) this.#guarded(() => this.#pump());
  }

  /** The events of all nodes, or only those that have arrived since an earlier call. */
  merged(cursor: string | null): MergedLog {
    const { self, membership: { peers } } = this.#parts.state;
    const [now, step] = [this.#clock.now(), this.#clock.step()];
    // All times change when the local clock is set, so that invalidates a cursor too.
    const prefix = `${self.incarnation}_${step}_`;
    const after = cursor?.startsWith(prefix) ? Number(cursor.slice(prefix.length)) : NaN;
    const full = !Number.isSafeInteger(after);
    const { own } = this.#host;
    own.completeAt = now;
    const others = [...peers.values()].map((peer) => ({
      log: this.#copyOf(peer.node),
      state: this.#stateOf(peer, now),
    }));
    const all = [{ log: own, state: "current" as const }, ...others];
    return {
      node: self.node,
      events: mergeLogs(all.map(({ log }) => log), step, full ? -1 : after),
      sources: all.map(({ log, state }) => sourceOf(log, state, step)),
      cursor: `${prefix}${this.#arrivals}`,
      full,
    };
  }

  /** The current report of each node that has sent one, including the local node. */
  reports(document: StatusDocument): [node: string, report: NodeReport][] {
    const now = this.#clock.now();
    const others = [...this.#sessions].flatMap(([node, { session }]) => {
      const report = this.#isAlive(node) ? session.report(now) : null;
      return report === null ? [] : [[node, report] as [string, NodeReport]];
    });
    return [[document.node, reportOf(document, now)], ...others];
  }

  /** Adds the comparison of the nodes, and the measured differences between their clocks. */
  described(document: StatusDocument): StatusDocument {
    const nodes = document.nodes.map((node) => {
      const clockOffsetMs = this.#copies.get(node.name)?.clockOffset ?? null;
      const isCurrent = this.#sessions.get(node.name)?.session.isCurrent(this.#clock.now());
      return isCurrent && clockOffsetMs !== null ? { ...node, clockOffsetMs } : node;
    });
    return { ...document, nodes, ...this.#comparison.status };
  }

  /** Sends the last events and stores the copies. The links must still be open. */
  async close(): Promise<void> {
    this.#comparison.close();
    const isBehind = (peer: ReadonlyPeer) => this.#lists.sessionWith(peer).dueAt() < Infinity;
    for (let n = 0; n < LAST_CONNECTIONS.count && this.#listRecipients().some(isBehind); n++) {
      await sleep(LAST_CONNECTIONS.intervalMs);
    }
    this.#guarded(() => {
      for (const peer of this.#recipients()) {
        for (const each of this.#sessionWith(peer).last(this.#clock.now())) {
          sendFragment(this.#parts, peer, each, "events");
        }
      }
      if (this.#unstored().length > 0) this.#store();
    });
    this.#closed = true;
    clearTimeout(this.#timer);
    await this.#file.written();
  }

  #pump(): void {
    const now = this.#clock.now();
    this.#timerAt = Infinity;
    const delay = this.#postponement.next();
    if (delay > 0) return this.#wakeAt(now + delay);
    this.#wakeAt(now + INTERVAL + SLACK);
    for (const peer of this.#recipients()) {
      const session = this.#sessionWith(peer);
      const fragment = session.next(now);
      if (fragment !== null) sendFragment(this.#parts, peer, fragment, "events");
      this.#wakeAt(session.dueAt(SLACK));
    }
    for (const peer of this.#listRecipients()) {
      const session = this.#lists.sessionWith(peer);
      for (const each of session.next(now)) sendFragment(this.#parts, peer, each, "connections");
      this.#wakeAt(session.dueAt());
    }
    const isSilent = ({ node, completeAt }: NodeLog) =>
      now - (completeAt ?? now) > STORE_AFTER && !this.#isAlive(node);
    if (this.#unstored().some(isSilent)) this.#store();
  }

  #wakeAt(time: number): void {
    if (this.#closed || time >= this.#timerAt) return;
    clearTimeout(this.#timer);
    const now = this.#clock.now();
    this.#timerAt = Math.max(time, now);
    this.#timer = setTimeout(() => this.#guarded(() => this.#pump()), this.#timerAt - now);
  }

  #recipients(): ReadonlyPeer[] {
    return [...this.#parts.state.membership.peers.values()].filter((peer) =>
      peer.liveness === "alive" && peer.heartbeat !== null
    );
  }

  /** A witness never has a virtual IP address, and may be at the end of a slow line. */
  #listRecipients(): ReadonlyPeer[] {
    const { nodes } = this.#parts.state.config;
    return this.#recipients().filter(({ node }) =>
      nodes.some(({ name, witness }) => name === node && !witness)
    );
  }

  #sessionWith({ node, incarnation }: NodeIncarnation): Session {
    const known = this.#sessions.get(node);
    if (known?.run.incarnation === incarnation) return known.session;
    const session = new Session(this.#host, this.#copyOf(node));
    this.#sessions.set(node, { run: { node, incarnation }, session });
    return session;
  }

  #copyOf(node: string): NodeLog {
    const copy = this.#copies.get(node) ?? new NodeLog(node);
    this.#copies.set(node, copy);
    return copy;
  }

  #isAlive(node: string): boolean {
    const peer = this.#parts.state.membership.peers.get(node);
    return peer !== undefined && isAlive(peer);
  }

  #stateOf(peer: ReadonlyPeer, now: number): SourceState {
    if (!isAlive(peer)) return "unreachable";
    if (this.#sessionWith(peer).isCurrent(now)) return "current";
    return isOnlySerial(this.#parts, peer) ? "serial" : "behind";
  }

  #unstored(): NodeLog[] {
    return [...this.#copies.values()].filter(({ events }) =>
      (events.at(-1)?.arrival ?? 0) > this.#stored
    );
  }

  #store(): void {
    const { peers } = this.#parts.state.membership;
    const copies = [...this.#copies.values()].filter(({ node }) => peers.has(node));
    this.#file.keep(copiesText(copies, this.#clock.step()));
    this.#stored = this.#arrivals;
  }

  /** The cluster does not depend on the exchange, so an error in it must not stop the agent. */
  #guarded(work: () => void): void {
    if (this.#closed) return;
    try {
      work();
    } catch (error) {
      this.#closed = true;
      clearTimeout(this.#timer);
      this.#comparison.stop(error);
      const { node } = this.#parts.state.self;
      logText(
        "error",
        `${node} has stopped exchanging events and connections with the other nodes: ${error}. Groups are not ` +
          `affected. Run "bascule restart" on ${node}, and report this as a bug`,
      );
    }
  }
}
