/**
 * Handles TCP clients whose connection was never closed, because the virtual IP address went first.
 *
 * A node that loses power or its network cannot notify its clients, and a client that is waiting
 * for a reply sends nothing. So the Primary tells its peer who its clients are. The next active
 * node sends them tickle ACKs once it holds the address, so they notice the lost connection and
 * reconnect.
 *
 * @module
 */
import type { ConnectionEnds } from "../../os/net/sockets.ts";
import { sendTickleAck } from "../../os/net/tickle_ack.ts";

/** The interval for checking whether this node holds the address yet, in milliseconds. */
const POLL_INTERVAL_MS = 100;
/**
 * When to send tickle ACKs, in milliseconds after the address has appeared. They are repeated
 * because packets get lost and ARP caches are updated late. Linux answers at most twice a second.
 */
const TICKLE_AT = [0, 600, 1800, 5000, 15_000] as const;

/**
 * The clients of the previous Primary, which get tickle ACKs once this node holds their server
 * address.
 */
export class OrphanedClients {
  #clients: readonly ConnectionEnds[] = [];
  readonly #tickle: (client: ConnectionEnds) => boolean;
  /** The number of rounds of tickle ACKs sent so far. */
  #round = 0;
  #next = 0;

  /** `tickle` sends a tickle ACK, and returns false if this node does not hold the address. */
  constructor(tickle = sendTickleAck) {
    this.#tickle = tickle;
  }

  /** Whether tickle ACKs remain to be sent. */
  get isWaiting(): boolean {
    return this.#clients.length > 0;
  }

  /** Replaces the list with the clients of the current Primary. */
  learn(clients: readonly ConnectionEnds[]): void {
    this.#clients = clients;
    this.#round = 0;
  }

  /**
   * Adds a client that could not be told of its disconnection, because this node did not hold the
   * address.
   */
  add(client: ConnectionEnds): void {
    this.learn([...this.#clients, client]);
  }

  /**
   * Sends the tickle ACKs that are due. Called while this node serves. If sending fails, forgets
   * the clients and throws.
   */
  turn(now: number): void {
    if (this.#clients.length === 0 || now < this.#next) return;
    const clients = this.#clients;
    this.#clients = [];
    const here = clients.filter(this.#tickle);
    this.#next = now + POLL_INTERVAL_MS;
    if (here.length === 0) {
      this.#clients = clients;
      return;
    }
    const [before, after] = TICKLE_AT.slice(this.#round++);
    if (after === undefined) return;
    this.#clients = clients;
    this.#next = now + after - before!;
  }
}
