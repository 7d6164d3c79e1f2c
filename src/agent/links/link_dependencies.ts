/**
 * Finds the heartbeat paths that lead through an address of the cluster itself. The passive node
 * of a pair of routers would lose the witness together with the active node.
 */
import { boundAddressOf } from "../../config/constraints/link_addresses.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { gatewayTo } from "../../os/net/routes.ts";
import type { LinkStatus } from "../../status/types.ts";
import { addressesOf } from "../../resource/resource_addresses.ts";

/** The milliseconds after which the routes are looked up again. */
const MAX_AGE = 10_000;

/** One link to a peer, whose heartbeats arrive from the IP address `source`. */
export interface Way {
  readonly self: NodeConfig;
  readonly link: number;
  readonly peer: string;
  readonly source: string;
}

/** A cache of routes, which is refreshed in the background when it is used. */
export class LinkDependencies {
  #current = new Map<string, string | null>();
  #previous = new Map<string, string | null>();
  #since = -Infinity;

  constructor(private readonly findGateway = gatewayTo) {}

  /** Returns the address of a group or a third node that is the source, or the gateway to it. */
  of(
    { groups, nodes }: Config,
    { self, link, peer, source }: Way,
    now: number,
  ): LinkStatus["through"] {
    const own = self.links[link]!;
    // The router of another site may have the same private address as a router of the cluster.
    const isElsewhere = self.witness && "host" in own && own.reachedAt !== undefined;
    const gateway = isElsewhere ? null : this.#gateway(boundAddressOf(own), source, now);
    const hops = [source, gateway];
    for (const { name: group, resources } of groups) {
      const used = resources.flatMap(addressesOf).find(({ address }) => hops.includes(address));
      if (used !== undefined) return { group, address: used.address };
    }
    // Several agents on one machine share their address, and do not forward for each other.
    const ends = nodes.filter(({ name }) => name === self.name || name === peer)
      .flatMap(({ links }) => links.map(boundAddressOf));
    for (const { name: node, links } of nodes.filter(({ witness }) => !witness)) {
      const address = links.map(boundAddressOf).find((it) =>
        it && hops.includes(it) && !ends.includes(it)
      );
      if (address) return { node, address };
    }
    return undefined;
  }

  #gateway(own: string | null, peer: string, now: number): string | null {
    if (now - this.#since >= MAX_AGE) {
      [this.#previous, this.#current, this.#since] = [this.#current, new Map(), now];
    }
    const key = `${own} ${peer}`;
    if (!this.#current.has(key)) {
      this.#current.set(key, this.#previous.get(key) ?? null);
      // A peer to which there is no route is reported as unreachable.
      void this.findGateway(peer, own).catch(() => null).then((found) =>
        this.#current.set(key, found)
      );
    }
    return this.#current.get(key)!;
  }
}
