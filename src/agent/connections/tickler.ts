/** Sends tickle ACKs to clients whose connections have ended without their knowledge. */
import {
  type AddressKey,
  type ConnectionKey,
  isTranslated,
  keyBytes,
  localAddressOf,
} from "../../base/connection_key.ts";
import { errorMessage } from "../../base/errors.ts";
import { formatIp } from "../../base/ip.ts";
import {
  hasTrackedConnections,
  isTrackingStrict,
  trackedAmong,
  tracksFamilyOf,
} from "../../os/net/conntrack.ts";
import { listAddresses } from "../../os/net/netlink.ts";
import { withoutSockets } from "../../os/net/tcp_sockets.ts";
import { sendTickleAcks, TICKLE_BATCH } from "../../os/net/tickle_ack.ts";
import { pause } from "../../os/process/timers.ts";
import { inSlices } from "../../os/process/turns.ts";
import { MAX_CONNECTIONS } from "./list_session.ts";
import { type FilterUse, ResetFilters } from "./reset_filters.ts";
import { roundsFor } from "./tickle_rounds.ts";

/** The milliseconds for which the answers to the last round are awaited. */
const LAST_ANSWERS = 1000;
/** The connections that are added to the filter at once. Each addition waits for another thread. */
const PART = 1024;
/** How an address that this node does not have yet is awaited. The interval is in milliseconds. */
const POLL = { interval: 100, count: 6000 } as const;

interface TicklerPorts {
  /** Whether the connection works on this node, so that its client must be left alone. */
  isOpen(key: ConnectionKey): boolean;
  sent(address: string, clients: number): void;
  /** A round that began at this time has reached clients. */
  completed(address: string, began: number): void;
  failed(address: string, error: unknown): void;
}

/** The state of the rounds for one set of connections. */
interface Series {
  readonly address: string;
  readonly filter: FilterUse;
  /** The connections that the filter has received. */
  readonly filtered: Set<ConnectionKey>;
  /** The connections whose clients have reached this node from the same port since the first round. */
  readonly reused: Set<ConnectionKey>;
}

/** Runs the rounds of all addresses. Only one round sends at a time. */
export class Tickler {
  readonly #ports: TicklerPorts;
  /** The connections whose first round has not begun. */
  readonly #waiting = new Map<AddressKey, Set<ConnectionKey>>();
  readonly #filters = new ResetFilters();
  readonly #closed = new AbortController();
  #sending: Promise<unknown> = Promise.resolve();

  constructor(ports: TicklerPorts) {
    this.#ports = ports;
  }

  /** Notifies the client as soon as this node has the address to which it was connected. */
  add(key: ConnectionKey): void {
    const address = localAddressOf(key);
    const waiting = this.#waiting.get(address);
    if (waiting === undefined) {
      this.#waiting.set(address, new Set([key]));
      this.#run(address).catch((error) => this.#ports.failed(formatIp(keyBytes(address)), error));
    } else if (waiting.size < MAX_CONNECTIONS) waiting.add(key);
  }

  close(): void {
    this.#closed.abort("the agent is shutting down");
  }

  async #run(key: AddressKey): Promise<void> {
    const [address, connections] = [formatIp(keyBytes(key)), this.#waiting.get(key)!];
    const { signal } = this.#closed;
    try {
      for (let n = 0; n < POLL.count && !signal.aborted && !listAddresses(address)[0]; n++) {
        await pause(POLL.interval, signal);
      }
      await this.#sending;
    } finally {
      this.#waiting.delete(key);
    }
    await using filter = this.#filters.use(address);
    const series: Series = { address, filter, filtered: new Set(), reused: new Set() };
    for await (const { pause: delay, connections: due } of roundsFor([...connections])) {
      if (delay > 0) await pause(delay, signal);
      if (signal.aborted) return;
      const began = performance.now();
      const round = this.#sending.then(() => this.#round(series, due, delay === 0));
      this.#sending = round.catch(() => {});
      const sent = await round;
      if (delay === 0 && sent > 0) this.#ports.sent(address, sent);
      if (sent > 0) this.#ports.completed(address, began);
    }
    await pause(LAST_ANSWERS, signal);
  }

  async #round(
    series: Series,
    connections: readonly ConnectionKey[],
    isFirst: boolean,
  ): Promise<number> {
    const { address, reused } = series;
    const places = listAddresses(address).map(({ interfaceIndex }) => interfaceIndex);
    if (places.length === 0) return 0;
    // Only a link-local address needs its interface, and several interfaces may have the same one.
    const isLinkLocal = address.startsWith("fe80:");
    const sources = isLinkLocal ? places : places.slice(0, 1);
    const isStrict = hasTrackedConnections() && isTrackingStrict();
    // The filter must not turn on the connection tracking of a machine that does without it.
    const isTracked = isStrict || await tracksFamilyOf(address).catch(() => false);
    // Another machine may still serve a connection that this node forwards, with LVS direct routing or
    // by translation. Strict tracking never resumes a translation.
    const hasEnded = (key: ConnectionKey) =>
      places.length === 1 && (isStrict || !isTranslated(key));
    let sent = 0;
    for (const part of split(connections, PART)) {
      if (isTracked) await this.#expectAnswers(series, part.filter(hasEnded), places, isStrict);
      await this.#forEachLost(address, part, places, (batch) => {
        // A tickle that meets a handshake can derail the firewalls on its way, so a port that is in
        // use again gets no further one. In the first round, an entry may be that of an old connection.
        if (isTracked && !isFirst) { for (const key of trackedAmong(batch)) reused.add(key); }
        batch = batch.filter((key) => !reused.has(key));
        const send = (index: number) => sendTickleAcks(`${address}%${index}`, batch, hasEnded);
        if (sources.filter(send).length > 0) sent += batch.length;
      });
    }
    return sent;
  }

  /**
   * A client may have connected again from the same port since the last scan, so the kernel is asked
   * about each socket. Only the scans find translated connections.
   */
  #forEachLost(
    address: string,
    connections: readonly ConnectionKey[],
    places: readonly number[],
    work: (batch: ConnectionKey[]) => void,
  ): Promise<void> {
    return inSlices(split(connections, TICKLE_BATCH), (batch) => {
      if (this.#closed.signal.aborted) return;
      try {
        for (const index of places) batch = withoutSockets(batch, index);
        work(batch.filter((key) => !this.#ports.isOpen(key)));
      } catch (error) {
        this.#ports.failed(address, error);
      }
    });
  }

  /** Without the filter, the kernel resets the clients whose answers pass the firewall. */
  async #expectAnswers(
    { address, filter, filtered }: Series,
    connections: readonly ConnectionKey[],
    places: readonly number[],
    isStrict: boolean,
  ): Promise<void> {
    const [missing, added] = [
      connections.filter((key) => !filtered.has(key)),
      [] as ConnectionKey[],
    ];
    await this.#forEachLost(address, missing, places, (batch) => added.push(...batch));
    try {
      if (added.length > 0) await filter.add(added);
      for (const key of added) filtered.add(key);
    } catch (error) {
      const reason = "nf_conntrack_tcp_loose is 0, so the firewall may drop the clients' " +
        `answers, and no rule can reset them first: ${errorMessage(error)}`;
      if (isStrict) this.#ports.failed(address, new Error(reason));
    }
  }
}

function* split<T>(items: readonly T[], size: number): Generator<T[]> {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size);
}
