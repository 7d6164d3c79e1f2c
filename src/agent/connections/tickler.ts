/** Sends tickle ACKs to clients whose connections have ended without their knowledge. */
import {
  type AddressKey,
  type ConnectionKey,
  keyBytes,
  localAddressOf,
} from "../../base/connection_key.ts";
import { formatIp } from "../../base/ip.ts";
import { listAddresses } from "../../os/net/netlink.ts";
import { sendTickleAcks, TICKLE_BATCH } from "../../os/net/tickle_ack.ts";
import { pause } from "../../os/process/timers.ts";
import { inSlices } from "../../os/process/turns.ts";
import { MAX_CONNECTIONS } from "./list_session.ts";

/**
 * The milliseconds before each round. Rounds are repeated because packets get lost, and ARP caches
 * and routes are updated late. Linux answers at most twice a second.
 */
const PAUSES = [0, 600, 1200, 3200, 10_000] as const;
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

/** Runs the rounds of all addresses. Only one round sends at a time. */
export class Tickler {
  readonly #ports: TicklerPorts;
  /** The connections whose first round has not begun. */
  readonly #waiting = new Map<AddressKey, Set<ConnectionKey>>();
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
    for (const delay of PAUSES) {
      if (delay > 0) await pause(delay, signal);
      if (signal.aborted) return;
      const began = performance.now();
      const round = this.#sending.then(() => this.#round(address, [...connections]));
      this.#sending = round.catch(() => {});
      const sent = await round;
      if (delay === 0 && sent > 0) this.#ports.sent(address, sent);
      if (sent > 0) this.#ports.completed(address, began);
    }
  }

  async #round(address: string, connections: readonly ConnectionKey[]): Promise<number> {
    // Only a link-local address needs its interface, and several interfaces may have the same one.
    const zoned = listAddresses(address).map(({ interfaceIndex }) =>
      `${address}%${interfaceIndex}`
    );
    const sources = address.startsWith("fe80:") ? zoned : zoned.slice(0, 1);
    let sent = 0;
    await inSlices(Array(Math.ceil(connections.length / TICKLE_BATCH)).keys(), (n) => {
      if (this.#closed.signal.aborted) return;
      const batch = connections.slice(n * TICKLE_BATCH, (n + 1) * TICKLE_BATCH)
        .filter((key) => !this.#ports.isOpen(key));
      try {
        if (sources.filter((from) => sendTickleAcks(from, batch)).length > 0) sent += batch.length;
      } catch (error) {
        this.#ports.failed(address, error);
      }
    });
    return sent;
  }
}
