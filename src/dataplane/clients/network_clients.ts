/**
 * The clients of an export that are connected over the network.
 *
 * Once the kernel has acknowledged a request, the client waits for the reply and sends nothing. If
 * the address were removed before the connection was closed, the client would wait forever. Clients
 * are therefore disconnected first.
 *
 * @module
 */
import { listAddresses } from "../../os/net/netlink.ts";
import { type ConnectionEnds, connectionEnds } from "../../os/net/sockets.ts";
import { LeftClients } from "./left_clients.ts";
import type { NbdConnection } from "./nbd_connection.ts";
import type { Rule } from "../../journal/rules.ts";

/** Who does not hang up so long after it was let go is cut off, milliseconds. */
const PATIENCE = 1000;

/** Of so many clients at most the other node hears: more do not fit into a message. */
const MOST_TOLD = 256;

/** Whom it concerns. */
export interface NetworkHost {
  /** Nobody is left at the address that was to be vacated. */
  vacated(): void;
  /** These are the clients, for the node of the other replica, if it listens. */
  tellPeer(clients: readonly ConnectionEnds[]): void;
  /** One line for the log. */
  note(level: "warning", rule: Rule, text: string): void;
}

/** Connections of clients over TCP, closed before the address goes. */
export class NetworkClients {
  /** Whether the last turn left something that waits for a certain time. */
  isWaiting = false;
  readonly #host: NetworkHost;
  readonly #left: LeftClients;
  readonly #isHere: (address: string) => boolean;
  /** The other node does not know of the last change. */
  #changed = false;
  readonly #ends = new Map<NbdConnection, ConnectionEnds>();
  /** The address that is about to go, and when patience ends. */
  #vacating: { readonly host: string; readonly by: number } | null = null;

  /** `isHere`: is this address on this machine? */
  constructor(host: NetworkHost, left = new LeftClients(), isHere = hasAddress) {
    this.#host = host;
    this.#left = left;
    this.#isHere = isHere;
  }

  /** A client has come by this descriptor. */
  add(connection: NbdConnection, fd: number): void {
    const ends = connectionEnds(fd);
    if (ends === undefined) return;
    this.#ends.set(connection, ends);
    this.#changed = true;
  }

  /** It has gone. */
  remove(connection: NbdConnection): void {
    const ends = this.#ends.get(connection);
    if (ends === undefined) return;
    this.#ends.delete(connection);
    this.#changed = true;
    if (!this.#isHere(ends.local.host)) this.#left.add(ends);
  }

  /** The other node listens anew. */
  tellAnew(): void {
    this.#changed = true;
  }

  /** The Primary of the moment has these clients. */
  learn(clients: readonly ConnectionEnds[]): void {
    this.#left.learn(clients);
  }

  /** Once a turn of the loop. */
  turn(now: number, serving: boolean): void {
    if (this.#vacating !== null) this.#goOnVacating(now);
    if (this.#changed) {
      this.#changed = false;
      this.#host.tellPeer([...this.#ends.values()].slice(-MOST_TOLD));
    }
    this.isWaiting = this.#vacating !== null || serving && this.#left.isWaiting;
    if (!serving) return;
    try {
      this.#left.turn(now);
    } catch (error) {
      const text =
        "cannot reset the connections that clients had to the previous active node, so " +
        `those clients may hang until they time out: ${error}`;
      this.#host.note("warning", "export-left-clients", text);
    }
  }

  /** Lets those go that came to this address, and says when they have. */
  vacate(host: string, now: number): void {
    this.#vacating = { host, by: now + PATIENCE };
    for (const connection of this.#at(host)) {
      if (connection.negotiating) connection.close(null);
      else connection.stop(false);
    }
  }

  #goOnVacating(now: number): void {
    const { host, by } = this.#vacating!;
    const left = this.#at(host);
    if (left.length > 0 && now < by) return;
    for (const connection of left) connection.reset();
    this.#vacating = null;
    this.#host.vacated();
  }

  #at(host: string): NbdConnection[] {
    return [...this.#ends].filter(([{ closed }, { local }]) => !closed && local.host === host)
      .map(([connection]) => connection);
  }
}

function hasAddress(address: string): boolean {
  return listAddresses().some((entry) => entry.address === address);
}
