/**
 * The clients of an export that are connected over the network.
 *
 * Once the kernel has acknowledged a request, the client waits for the reply and sends nothing. If
 * the address were removed before the connection was closed, the client would wait forever. Clients
 * are therefore disconnected first.
 *
 * A node that loses power cannot do that, so the Primary also reports each client to its peer at
 * once. The next Primary passes them to `agent/connections`, whose own list may lack the newest
 * clients.
 *
 * @module
 */
import { listAddresses } from "../../os/net/netlink.ts";
import { type ConnectionEnds, connectionEnds } from "../../os/net/sockets.ts";
import { isEndAcknowledged, receiveIdleMs } from "../../os/net/tcp_info.ts";
import type { WorkerMessage } from "../control/messages.ts";
import type { NbdConnection } from "./nbd_connection.ts";

/** A connection that has not closed gracefully within this many milliseconds is reset. */
const CLOSE_TIMEOUT_MS = 1000;

/** A client that has sent nothing for this many milliseconds is not in the middle of its requests. */
const IDLE_MS = 50;

/** The maximum number of clients reported to the peer. More would not fit into one message. */
const MAX_REPORTED = 256;

/** The callbacks to the data plane. */
export interface NetworkHost {
  /** Posts a message to the main thread. */
  tellAgent(message: WorkerMessage & { type: "vacated" | "orphaned" }): void;
  /** Sends the list of clients to the other replica's node, if it is connected. */
  tellPeer(clients: readonly ConnectionEnds[]): void;
}

/** Tracks the TCP clients, so that they can be disconnected before their address is removed. */
export class NetworkClients {
  /** Whether a short timeout is running, so that the event loop must not sleep for long. */
  isWaiting = false;
  readonly #host: NetworkHost;
  /** The clients that need tickle ACKs as soon as this replica serves. */
  #orphans: readonly ConnectionEnds[] = [];
  readonly #isHere: (address: string) => boolean;
  /** Whether the list of clients must be sent to the peer again. */
  #changed = false;
  readonly #ends = new Map<NbdConnection, ConnectionEnds>();
  /** The TCP socket of each connection. With TLS, it belongs to the relay. */
  readonly #sockets = new WeakMap<NbdConnection, number>();
  /**
   * The address that is about to be removed, and the time at which its remaining connections are
   * reset.
   */
  #vacating: { readonly host: string; readonly by: number } | null = null;

  /** `isHere` tests whether this node currently holds an IP address. */
  constructor(host: NetworkHost, isHere = hasAddress) {
    this.#host = host;
    this.#isHere = isHere;
  }

  /** Registers a new connection, if it uses TCP. */
  add(connection: NbdConnection, fd: number): void {
    const ends = connectionEnds(fd);
    if (ends === undefined) return;
    this.#ends.set(connection, ends);
    this.#sockets.set(connection, fd);
    this.#changed = true;
  }

  /**
   * Unregisters a closed connection. If its address is gone, the client cannot have noticed and
   * needs a tickle ACK later.
   */
  remove(connection: NbdConnection): void {
    const ends = this.#ends.get(connection);
    if (ends === undefined) return;
    this.#ends.delete(connection);
    this.#changed = true;
    if (!this.#isHere(ends.local.host)) this.#orphans = [...this.#orphans, ends];
  }

  /** Sends the list of clients again, because the peer has reconnected. */
  resendToPeer(): void {
    this.#changed = true;
  }

  /** Stores the list of clients that the Primary has sent. */
  learn(clients: readonly ConnectionEnds[]): void {
    this.#orphans = clients;
  }

  /** Called in each iteration of the event loop. */
  turn(now: number, serving: boolean): void {
    if (this.#vacating !== null) this.#continueVacating(now);
    if (this.#changed) {
      this.#changed = false;
      this.#host.tellPeer([...this.#ends.values()].slice(-MAX_REPORTED));
    }
    this.isWaiting = this.#vacating !== null;
    if (!serving || this.#orphans.length === 0) return;
    this.#host.tellAgent({ type: "orphaned", clients: this.#orphans });
    this.#orphans = [];
  }

  /**
   * Starts disconnecting the clients of this address. The message `vacated` reports the completion.
   */
  vacate(host: string, now: number): void {
    this.#vacating = { host, by: now + CLOSE_TIMEOUT_MS };
    for (const connection of this.#at(host)) {
      if (connection.negotiating) connection.close(null);
      else connection.stop(false);
    }
  }

  #continueVacating(now: number): void {
    const { host, by } = this.#vacating!;
    for (const connection of this.#at(host)) {
      if (this.#isIdleAndInformed(connection)) connection.close(null);
    }
    const left = this.#at(host);
    if (left.length > 0 && now < by) return;
    for (const connection of left) connection.reset();
    this.#vacating = null;
    this.#host.tellAgent({ type: "vacated" });
  }

  /**
   * An idle client closes its end only at its next request. Its kernel already has all replies and
   * the end of the connection, so the other clients need not wait for that.
   */
  #isIdleAndInformed(connection: NbdConnection): boolean {
    const fd = this.#sockets.get(connection)!;
    return isEndAcknowledged(fd) && receiveIdleMs(fd) >= IDLE_MS &&
      // The TLS relay may have closed the socket, whose number another connection may now have.
      JSON.stringify(connectionEnds(fd)) === JSON.stringify(this.#ends.get(connection));
  }

  #at(host: string): NbdConnection[] {
    return [...this.#ends].filter(([{ closed }, { local }]) => !closed && local.host === host)
      .map(([connection]) => connection);
  }
}

function hasAddress(address: string): boolean {
  return listAddresses().some((entry) => entry.address === address);
}
