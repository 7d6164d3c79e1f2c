/**
 * Finds the heartbeat paths that lead through a virtual IP address of the cluster itself. The passive
 * node of a pair of routers would lose the witness together with the active node.
 */
import type { Config } from "../../config/types.ts";
import { gatewayTo } from "../../os/net/routes.ts";
import type { LinkStatus } from "../../status/types.ts";
import { addressesOf } from "../../resource/resource_addresses.ts";

/** The milliseconds after which the routes are looked up again. */
const MAX_AGE = 10_000;

/** A cache of routes, which is refreshed in the background when it is used. */
export class LinkDependencies {
  #current = new Map<string, string | null>();
  #previous = new Map<string, string | null>();
  #since = -Infinity;

  /** Returns the virtual IP address that is the peer's address, or the gateway to it. */
  of({ groups }: Config, own: string | null, peer: string, now: number): LinkStatus["through"] {
    const hops = [peer, this.#gateway(own, peer, now)];
    for (const { name: group, resources } of groups) {
      const used = resources.flatMap(addressesOf).find(({ address }) => hops.includes(address));
      if (used !== undefined) return { group, address: used.address };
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
      void gatewayTo(peer, own).catch(() => null).then((found) => this.#current.set(key, found));
    }
    return this.#current.get(key)!;
  }
}
