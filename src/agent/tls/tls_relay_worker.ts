/** The Worker that terminates TLS (see `tls_relay.ts`). It blocks only in the kernel. */
import { errorMessage } from "../../base/errors.ts";
import { CommandReader } from "../../dataplane/control/messages.ts";
import { monotonicMs } from "../../os/clock.ts";
import { EPOLL, Epoll } from "../../os/io/epoll.ts";
import { ERRNO } from "../../os/errno.ts";
import { closeQuietly, libc, negErrno, OsError } from "../../os/libc.ts";
import { peerEndpoint, setNonblocking } from "../../os/net/sockets.ts";
import { EventRateLimiter } from "../../status/event_rate_limit.ts";
import { TlsCredentials } from "./tls_credentials.ts";
import { RelayConnection, type RelayHost } from "./tls_relay_connection.ts";
import type { TlsRelayInit, TlsRelayMessage, TlsRelayOrder } from "./tls_relay_messages.ts";
import type { Rule } from "../../explanations/rules.ts";

/** Milliseconds for which a client may keep reading after the server has ended its connection. */
const LINGER_TIMEOUT_MS = 10_000;
/**
 * The maximum number of such lingering connections. This bounds the cost of clients that keep
 * reconnecting.
 */
const MAX_LINGERING = 64;

const CLIENT_EVENTS = EPOLL.IN | EPOLL.OUT | EPOLL.RDHUP | EPOLL.ET;
const PLAIN_EVENTS = EPOLL.IN | EPOLL.RDHUP | EPOLL.ET;
const ENDING = EPOLL.RDHUP | EPOLL.HUP | EPOLL.ERR;

interface WorkerScope {
  onmessage: ((event: { readonly data: TlsRelayInit }) => void) | null;
  postMessage(message: TlsRelayMessage): void;
}

/** Runs the TLS relay in the current Worker. */
export function serveTlsRelay(): void {
  const scope = globalThis as unknown as WorkerScope;
  scope.onmessage = ({ data }) => {
    scope.onmessage = null;
    new Relay(data.orders, (message) => scope.postMessage(message)).run();
    scope.postMessage({ type: "ended" });
  };
  scope.postMessage({ type: "loaded" });
}

class Relay {
  readonly #epoll = new Epoll();
  readonly #orders: number;
  readonly #post: (message: TlsRelayMessage) => void;
  readonly #reader = new CommandReader<TlsRelayOrder>();
  readonly #received = new Uint8Array(64 * 1024);
  readonly #credentials = new TlsCredentials();
  /** Each connection is listed under both of its descriptors. */
  readonly #connections = new Map<number, RelayConnection>();
  /** The connections that have pending work. */
  readonly #ready = new Set<RelayConnection>();
  /** The deadline of each lingering connection, oldest first. */
  readonly #lingering = new Map<RelayConnection, number>();
  #ended = false;
  readonly #strangers = new EventRateLimiter();

  /** Takes ownership of `orders`, the descriptor from which orders are read. */
  constructor(orders: number, post: (message: TlsRelayMessage) => void) {
    this.#orders = orders;
    this.#post = post;
    setNonblocking(orders, true);
    this.#epoll.add(orders, EPOLL.IN);
  }

  /** Runs the event loop until the main thread closes its end of the order socket. */
  run(): void {
    try {
      while (!this.#ended) this.#turn();
    } finally {
      for (const connection of this.#connections.values()) connection.close();
      this.#credentials.free();
      closeQuietly(this.#orders);
      this.#epoll.close();
    }
  }

  #turn(): void {
    const count = this.#epoll.wait(this.#ready.size > 0 ? 0 : this.#untilNextExpiry());
    if (count < 0 && count !== -ERRNO.EINTR) throw new OsError("epoll_wait", count);
    for (let index = 0; index < count; index++) {
      const fd = this.#epoll.descriptor(index);
      const connection = this.#connections.get(fd);
      if (fd === this.#orders) this.#receiveOrders();
      else if (connection !== undefined) {
        connection.woken(fd, (this.#epoll.events(index) & ENDING) !== 0);
        this.#ready.add(connection);
      }
    }
    for (const connection of this.#ready) {
      if (!connection.step()) this.#ready.delete(connection);
      if (connection.closed) this.#lingering.delete(connection);
      else if (connection.isLingering) this.#startLingering(connection);
    }
    for (const [connection, until] of this.#lingering) {
      if (monotonicMs() < until) break;
      this.#close(connection);
    }
  }

  #receiveOrders(): void {
    const count = negErrno(libc.read(this.#orders, this.#received, this.#received.length));
    if (count === -ERRNO.EAGAIN || count === -ERRNO.EINTR) return;
    if (count <= 0) this.#ended = true;
    else this.#reader.push(this.#received.subarray(0, count), (order) => this.#begin(order));
  }

  #begin({ fd, plain, tls }: TlsRelayOrder): void {
    const who = addressOf(fd);
    let connection: RelayConnection | null = null;
    try {
      setNonblocking(fd, true);
      setNonblocking(plain, true);
      const stream = this.#credentials.context(tls).accept(fd);
      connection = new RelayConnection(this.#hostOf(who), fd, plain, stream);
      this.#watch(fd, CLIENT_EVENTS, connection);
      this.#watch(plain, PLAIN_EVENTS, connection);
    } catch (error) {
      if (connection === null) [fd, plain].forEach(closeQuietly);
      else connection.close();
      this.#note(
        "error",
        "tls-credentials",
        `cannot serve clients over TLS: ${errorMessage(error)}`,
      );
    }
  }

  #hostOf(who: string): RelayHost {
    return {
      awaitRoom: (plain, awaited) => {
        this.#epoll.change(plain, awaited ? PLAIN_EVENTS | EPOLL.OUT : PLAIN_EVENTS);
      },
      forget: (fd) => {
        if (this.#connections.delete(fd)) this.#epoll.remove(fd);
      },
      refused: (reason) =>
        this.#note("warning", "tls-handshake", `the TLS handshake with ${who} failed: ${reason}`),
    };
  }

  #watch(fd: number, events: number, connection: RelayConnection): void {
    const result = this.#epoll.add(fd, events);
    if (result < 0) throw new OsError("epoll_ctl", result);
    this.#connections.set(fd, connection);
  }

  /** Milliseconds until the next lingering connection expires, or -1 if there is none. */
  #untilNextExpiry(): number {
    for (const until of this.#lingering.values()) return Math.max(0, until - monotonicMs());
    return -1;
  }

  #startLingering(connection: RelayConnection): void {
    if (this.#lingering.has(connection)) return;
    this.#lingering.set(connection, monotonicMs() + LINGER_TIMEOUT_MS);
    if (this.#lingering.size <= MAX_LINGERING) return;
    for (const first of this.#lingering.keys()) return this.#close(first);
  }

  #close(connection: RelayConnection): void {
    connection.close();
    this.#lingering.delete(connection);
    this.#ready.delete(connection);
  }

  #note(level: "warning" | "error", rule: Rule, text: string): void {
    const note = this.#strangers.limit({ level, rule, text, known: {} }, monotonicMs());
    if (note.level !== "debug") this.#post({ type: "note", level, rule, text: note.text });
  }
}

function addressOf(fd: number): string {
  try {
    return peerEndpoint(fd)?.host ?? "a client";
  } catch (error) {
    if (error instanceof OsError) return "a disconnected client";
    throw error;
  }
}
