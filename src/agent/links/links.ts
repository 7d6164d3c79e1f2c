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
import type { Carrier, CarrierEvents } from "./carrier.ts";
import { openSerial } from "./serial_link.ts";
import { openUdp } from "./udp_link.ts";
import type { HostPort } from "../../base/ip.ts";
import { monotonicMs } from "../../os/clock.ts";
import type { LinkMemory } from "../state/link_memory.ts";
import { SHORT_DATAGRAM } from "./fragmentation.ts";
import type { Signer } from "./key_ring.ts";
import type { Arrival } from "./peer_addresses.ts";
import { PeerPath } from "./peer_path.ts";

/** How often a link that could not be opened is tried again, in milliseconds. */
const REOPEN_INTERVAL = 1000;

/** The callbacks from the heartbeat links to the agent. */
export interface LinkEvents {
  /** Called when a datagram arrives on link number `link`. */
  received(link: number, datagram: Uint8Array, source?: HostPort): void;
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

type PeerMemory = Pick<LinkMemory, "address" | "setAddress">;

/** The name changes with the peer's configured address, so that a learned one is then forgotten. */
interface NamedPath {
  readonly name: string;
  readonly path: PeerPath;
}

/** All heartbeat links of this node. */
export class Links {
  #self: NodeConfig;
  #silence = 0;
  /** For each peer, its path on each shared link. A serial link has none. */
  #paths = new Map<string, readonly (NamedPath | null)[]>();
  readonly #memory: PeerMemory;
  readonly #events: LinkEvents;
  #own: readonly OwnLink[] = [];

  /** Opens every link of `node`. */
  constructor(config: Config, node: NodeConfig, memory: PeerMemory, events: LinkEvents) {
    this.#memory = memory;
    this.#self = node;
    this.#events = events;
    this.follow(config);
  }

  /** Sends to one node, or to all nodes (`*`), over every shared link. */
  send(to: string, sign: Signer): void {
    const now = monotonicMs();
    for (const [peer, paths] of this.#paths) {
      if (to !== "*" && to !== peer) continue;
      for (const [link, named] of paths.entries()) {
        // A serial line is fast enough only with compression, which encryption would defeat.
        const datagram = sign(peer, named !== null);
        const probes = datagram.length > SHORT_DATAGRAM &&
          named?.path.takeFragmentProbe(now);
        this.#carrier(link)?.send(named?.path.destinations(now) ?? [], datagram, probes);
      }
    }
  }

  /** Sends a datagram of the event exchange. Serial links are too slow to carry it as well. */
  sendExchange(to: string, datagram: Uint8Array): void {
    this.#paths.get(to)?.forEach((named, link) => {
      if (named) this.#carrier(link)?.send(named.path.destinations(monotonicMs()), datagram);
    });
  }

  /** Sends one datagram to a machine that is not in the configuration. */
  reply(link: number, to: HostPort, datagram: Uint8Array): void {
    this.#carrier(link)?.send([to], datagram);
  }

  /** Learns where a peer can be reached. Returns its address if that has changed, or else null. */
  learn(peer: string, link: number, arrival: Arrival): HostPort | null {
    const named = this.#paths.get(peer)?.[link];
    if (!named) return null;
    const { addresses, addresses: { proven: before } } = named.path;
    addresses.hear(arrival, monotonicMs());
    if (addresses.proven === before) return null;
    this.#memory.setAddress(named.name, addresses.proven);
    return before && addresses.proven;
  }

  /** The path to a peer over a link, or undefined unless they share that UDP link. */
  pathTo(peer: string, link: number): PeerPath | undefined {
    return this.#paths.get(peer)?.[link]?.path;
  }

  /** Applies a configuration: updates the peers, closes removed links and opens new ones. */
  follow({ cluster, nodes }: Config): void {
    this.#self = nodes.find(({ name }) => name === this.#self.name) ?? this.#self;
    this.#silence = SILENT_BEATS * cluster.keepalive;
    const known = [...this.#paths.values()].flat().filter((named) => named !== null);
    const unused = new Map(known.map(({ name, path }) => [name, path]));
    const pathOf = (peer: string, link: LinkConfig): NamedPath | null => {
      if ("device" in link) return null;
      const name = `${peer} ${link.address} ${link.host}`;
      const path = unused.get(name) ?? new PeerPath(link, this.#memory.address(name));
      unused.delete(name);
      path.silence = this.#silence;
      path.addresses.lifetime = this.#silence + cluster.deadtime;
      return { name, path };
    };
    this.#paths = new Map();
    for (const { name, links } of nodes.filter((peer) => peer.name !== this.#self.name)) {
      this.#paths.set(name, links.slice(0, this.#self.links.length).map((it) => pathOf(name, it)));
    }
    for (const name of unused.keys()) this.#memory.setAddress(name, null);
    this.#use(this.#self.links);
  }

  /** Whether a link is open now. */
  bound(link: number): boolean {
    return this.#own[link]?.error === null;
  }

  /** Whether long datagrams from the node `from` arrive only as fragments on this link. */
  isNarrow(from: string, link: number): boolean {
    const source = this.pathTo(from, link)?.addresses.proven;
    return Boolean(source && this.#carrier(link)?.isNarrow(source));
  }

  /** Closes every link; nothing is received afterwards. */
  close(): void {
    this.#use([]);
  }

  #carrier(link: number): Carrier | null {
    return this.bound(link) ? this.#own[link]!.carrier : null;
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
      received: (datagram, source) => {
        if (!current()) return;
        if (isExchange(datagram)) this.#events.exchangeReceived?.(datagram);
        else this.#events.received(this.#own.indexOf(link), datagram, source);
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
