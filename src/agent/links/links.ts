/**
 * The heartbeat links: one UDP socket or serial line for each configured link of this node. If a
 * link is unavailable, for example because its interface comes up late or an adapter was unplugged,
 * opening it is retried every second while the other links carry the traffic. Incoming data is not
 * trusted. The wire codec authenticates it, and the cluster core checks its sequence number and
 * incarnation.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { isExchange } from "../../wire/exchange.ts";
import type { Carrier, CarrierEvents, Reply } from "./carrier.ts";
import { openSerial } from "./serial_link.ts";
import { openUdp } from "./udp_link.ts";

/** How often a link that could not be opened is tried again, in milliseconds. */
const REOPEN_INTERVAL = 1000;

/** The callbacks from the heartbeat links to the agent. */
export interface LinkEvents {
  /** Called when a datagram arrives on link number `link`. */
  received(link: number, datagram: Uint8Array, reply?: Reply): void;
  /** A datagram of the event exchange arrived. It is no sign of life for the cluster core. */
  exchangeReceived?(datagram: Uint8Array): void;
  /** Reports that a link was opened (`error` is null) or is unusable. Called only on changes. */
  state(link: number, error: string | null): void;
}

/**
 * After this many heartbeat intervals of silence, a link is suspected of dropping long datagrams.
 */
const SILENT_BEATS = 3;

/** Returns the level, rule and text of the event for a link that was opened or has failed. */
export function linkNote(
  { name, links }: NodeConfig,
  link: number,
  error: string | null,
): [LogEvent["level"], LogEvent["rule"], string] {
  const what = `Heartbeat link ${links[link]?.address ?? link} on ${name}`;
  return error === null
    ? ["info", "link-bound", `${what} is open`]
    : ["warning", "link-unbound", `${what} is unusable: ${error}. Retrying`];
}

/** All heartbeat links of this node. */
export class Links {
  readonly #self: NodeConfig;
  readonly #silence: number;
  #peers: readonly NodeConfig[];
  readonly #events: LinkEvents;
  readonly #carriers: (Carrier | null)[];
  readonly #errors: (string | null | undefined)[];
  readonly #timers = new Set<ReturnType<typeof setTimeout>>();
  #closed = false;

  /** Opens every link of `node`. */
  constructor(config: Config, node: NodeConfig, events: LinkEvents) {
    this.#self = node;
    this.#silence = SILENT_BEATS * config.cluster.keepalive;
    this.#peers = config.nodes.filter((peer) => peer.name !== node.name);
    this.#events = events;
    this.#carriers = node.links.map(() => null);
    this.#errors = node.links.map(() => undefined);
    for (let link = 0; link < node.links.length; link++) this.#open(link);
  }

  /**
   * Sends to one node, or to all nodes (`*`), over every shared link. `datagramFor` returns the
   * datagram for each recipient.
   */
  send(to: string, datagramFor: (node: string) => Uint8Array): void {
    for (const peer of this.#peers) {
      if (to !== "*" && to !== peer.name) continue;
      const datagram = datagramFor(peer.name);
      const shared = Math.min(peer.links.length, this.#carriers.length);
      for (let link = 0; link < shared; link++) {
        if (this.bound(link)) this.#carriers[link]!.send(peer.links[link]!, datagram);
      }
    }
  }

  /** Sends a datagram of the event exchange. Serial links are too slow to carry it as well. */
  sendExchange(to: string, datagram: Uint8Array): void {
    this.#peers.find(({ name }) => name === to)?.links.forEach((address, link) => {
      if (!("device" in address) && this.bound(link)) this.#carriers[link]!.send(address, datagram);
    });
  }

  /** Updates the list of peers. The local links are not changed. */
  follow(nodes: readonly NodeConfig[]): void {
    this.#peers = nodes.filter((peer) => peer.name !== this.#self.name);
  }

  /** Whether a link is open now. */
  bound(link: number): boolean {
    return this.#errors[link] === null;
  }

  /** Whether long datagrams from the node `from` arrive only as fragments on this link. */
  isNarrow(from: string, link: number): boolean {
    const to = this.#peers.find(({ name }) => name === from)?.links[link];
    return to !== undefined && this.#carriers[link]?.isNarrow(to) === true;
  }

  /** Closes every link; nothing is received afterwards. */
  close(): void {
    this.#closed = true;
    for (const timer of this.#timers) clearTimeout(timer);
    for (const carrier of this.#carriers) carrier?.close();
    this.#carriers.fill(null);
  }

  #open(link: number): void {
    let carrier: Carrier | null = null;
    const current = () => !this.#closed && this.#carriers[link] === carrier;
    const events: CarrierEvents = {
      received: (datagram, reply) => {
        if (!current()) return;
        if (isExchange(datagram)) this.#events.exchangeReceived?.(datagram);
        else this.#events.received(link, datagram, reply);
      },
      opened: () => {
        if (current()) this.#report(link, null);
      },
      failed: (error) => {
        if (!current()) return;
        this.#carriers[link] = null;
        carrier?.close();
        this.#lost(link, error);
      },
    };
    const own = this.#self.links[link]!;
    try {
      carrier = "device" in own ? openSerial(own, events) : openUdp(own, this.#silence, events);
      this.#carriers[link] = carrier;
    } catch (error) {
      this.#lost(link, errorMessage(error));
    }
  }

  #lost(link: number, error: string): void {
    this.#report(link, error);
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      this.#open(link);
    }, REOPEN_INTERVAL);
    this.#timers.add(timer);
  }

  #report(link: number, error: string | null): void {
    if (this.#errors[link] === error) return;
    this.#errors[link] = error;
    this.#events.state(link, error);
  }
}
