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
import type { Config, LinkConfig, NodeConfig } from "../../config/types.ts";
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
  state(link: number, error: string | null, node: NodeConfig): void;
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

/** One local end of a link. It stays open if a push only changes its position in the list. */
interface OwnLink {
  readonly config: LinkConfig;
  carrier: Carrier | null;
  /** Null while the link is open, and undefined until the first attempt has ended. */
  error?: string | null;
  timer?: ReturnType<typeof setTimeout>;
}

/** All heartbeat links of this node. */
export class Links {
  #self: NodeConfig;
  #silence = 0;
  #peers: readonly NodeConfig[] = [];
  readonly #events: LinkEvents;
  #own: readonly OwnLink[] = [];

  /** Opens every link of `node`. */
  constructor(config: Config, node: NodeConfig, events: LinkEvents) {
    this.#self = node;
    this.#events = events;
    this.follow(config);
  }

  /**
   * Sends to one node, or to all nodes (`*`), over every shared link. `datagramFor` returns the
   * datagram for each recipient.
   */
  send(to: string, datagramFor: (node: string) => Uint8Array): void {
    for (const peer of this.#peers) {
      if (to !== "*" && to !== peer.name) continue;
      const datagram = datagramFor(peer.name);
      const shared = Math.min(peer.links.length, this.#own.length);
      for (let link = 0; link < shared; link++) {
        if (this.bound(link)) this.#own[link]!.carrier!.send(peer.links[link]!, datagram);
      }
    }
  }

  /** Sends a datagram of the event exchange. Serial links are too slow to carry it as well. */
  sendExchange(to: string, datagram: Uint8Array): void {
    this.#peers.find(({ name }) => name === to)?.links.forEach((address, link) => {
      if (!("device" in address) && this.bound(link)) {
        this.#own[link]!.carrier!.send(address, datagram);
      }
    });
  }

  /** Applies a configuration: updates the peers, closes removed links and opens new ones. */
  follow({ cluster, nodes }: Config): void {
    this.#self = nodes.find(({ name }) => name === this.#self.name) ?? this.#self;
    this.#silence = SILENT_BEATS * cluster.keepalive;
    this.#peers = nodes.filter((peer) => peer.name !== this.#self.name);
    this.#use(this.#self.links);
  }

  /** Whether a link is open now. */
  bound(link: number): boolean {
    return this.#own[link]?.error === null;
  }

  /** Whether long datagrams from the node `from` arrive only as fragments on this link. */
  isNarrow(from: string, link: number): boolean {
    const to = this.#peers.find(({ name }) => name === from)?.links[link];
    return to !== undefined && this.#own[link]?.carrier?.isNarrow(to) === true;
  }

  /** Closes every link; nothing is received afterwards. */
  close(): void {
    this.#use([]);
  }

  #use(configs: readonly LinkConfig[]): void {
    const before = this.#own;
    this.#own = configs.map((config) =>
      before.find((old) => JSON.stringify(old.config) === JSON.stringify(config)) ??
        { config, carrier: null }
    );
    for (const link of before.filter((old) => !this.#own.includes(old))) {
      clearTimeout(link.timer);
      link.carrier?.close();
    }
    for (const link of this.#own) if (!before.includes(link)) this.#open(link);
  }

  #open(link: OwnLink): void {
    let carrier: Carrier | null = null;
    const current = () => this.#own.includes(link) && link.carrier === carrier;
    const events: CarrierEvents = {
      received: (datagram, reply) => {
        if (!current()) return;
        if (isExchange(datagram)) this.#events.exchangeReceived?.(datagram);
        else this.#events.received(this.#own.indexOf(link), datagram, reply);
      },
      opened: () => {
        if (current()) this.#report(link, null);
      },
      failed: (error) => {
        if (!current()) return;
        link.carrier = null;
        carrier?.close();
        this.#lost(link, error);
      },
    };
    const { config } = link;
    try {
      link.carrier = carrier = "device" in config
        ? openSerial(config, events)
        : openUdp(config, () => this.#silence, events);
    } catch (error) {
      this.#lost(link, errorMessage(error));
    }
  }

  #lost(link: OwnLink, error: string): void {
    this.#report(link, error);
    link.timer = setTimeout(() => this.#open(link), REOPEN_INTERVAL);
  }

  #report(link: OwnLink, error: string | null): void {
    if (link.error === error) return;
    link.error = error;
    this.#events.state(this.#own.indexOf(link), error, this.#self);
  }
}
