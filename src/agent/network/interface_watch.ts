/** Finds the interfaces of this node's virtual IP addresses, and follows their carriers. */
import type { ClientInterface } from "../../protocol/client_network.ts";
import type { Config } from "../../config/types.ts";
import { Carriers } from "../../os/net/carrier.ts";
import { findInterfaceFor, listAddresses, listInterfaces } from "../../os/net/netlink.ts";
import { LinkChanges } from "../../os/net/netlink_socket.ts";
import { type Address, addressesOf, hostPrefix } from "../../resource/resource_addresses.ts";
import { isVirtualMac } from "../../resource/virtual_mac.ts";
import { boundAddressOf } from "../../config/constraints/link_addresses.ts";

/**
 * The milliseconds between two polls for notifications, and between two scans without one. The scans
 * notice changed addresses, whose notifications would include every renewal of a virtual IP address.
 */
const PAUSE = { poll: 100, scan: 5000 } as const;

/** The client interfaces of one node. */
export class InterfaceWatch {
  readonly #node: string;
  #addresses: (Address & { readonly group: string })[] = [];
  /** The local address of each heartbeat link, or null if it has none. */
  #linkHosts: (string | null)[] = [];
  /**
   * The interface on which each address was last seen. It is remembered because network managers
   * remove addresses when the carrier is lost.
   */
  readonly #lastSeen = new Map<string, string>();
  readonly #carriers = new Carriers();
  #changes: LinkChanges | undefined;
  #polledAt = -Infinity;
  #scannedAt = -Infinity;
  #reported = "[]";

  constructor(node: string) {
    this.#node = node;
  }

  /** Watches the addresses of this configuration from now on. */
  follow({ groups, nodes }: Config): void {
    this.#addresses = groups
      .filter((group) => group.candidates.includes(this.#node) && group.onNetworkLoss !== "ignore")
      .flatMap(({ name, resources }) =>
        resources.flatMap(addressesOf).map((each) => ({ ...each, group: name }))
      );
    const { links = [] } = nodes.find(({ name }) => name === this.#node) ?? {};
    this.#linkHosts = links.map(boundAddressOf);
    this.#polledAt = this.#scannedAt = -Infinity;
  }

  /** Returns the interfaces if they have changed since the last call, and otherwise null. */
  poll(now: number): ClientInterface[] | null {
    if (now - this.#polledAt < PAUSE.poll) return null;
    this.#polledAt = now;
    if (!this.#changes?.take() && now - this.#scannedAt < PAUSE.scan) return null;
    this.#scannedAt = now;
    try {
      const found = this.#addresses.length === 0 ? [] : this.#scan();
      const before = this.#reported;
      this.#reported = JSON.stringify(found);
      return this.#reported === before ? null : found;
    } catch {
      // The list cannot be read while many interfaces come and go. The next poll tries again.
      this.#scannedAt = -Infinity;
      return null;
    }
  }

  /** Ends the watch. */
  close(): void {
    this.#changes?.close();
    this.#changes = undefined;
    this.#polledAt = Infinity;
  }

  #scan(): ClientInterface[] {
    this.#changes ??= new LinkChanges();
    const all = listInterfaces();
    const fixed = all.filter((each) => !isVirtualMac(each));
    const virtual = new Set(this.#addresses.map(({ address }) => address));
    const own = listAddresses().filter(({ address }) => !virtual.has(address));
    const locate = (address: string, prefix = hostPrefix(address)) => {
      const found = findInterfaceFor(address, prefix, fixed, own);
      if (found !== undefined) this.#lastSeen.set(address, found.name);
      return this.#lastSeen.get(address);
    };
    const users = Map.groupBy(
      this.#addresses,
      ({ address, prefix, interface: named }) =>
        (typeof named === "object" ? named[this.#node] : named) ?? locate(address, prefix),
    );
    const ofLinks = this.#linkHosts.map((host) => host && locate(host));
    return [...users].flatMap(([name, addresses]) => {
      const on = fixed.find((each) => each.name === name);
      if (name === undefined || on?.loopback) return [];
      const links = ofLinks.flatMap((each, link) => each === name ? [link] : []);
      // An earlier resource of the group may create an interface or bring it up, unless the node
      // itself uses it. If none does, the address fails with an error of its own.
      const isOwn = links.length > 0 || own.some((each) => each.interfaceIndex === on?.index);
      if (!on?.up && !isOwn) return [];
      const hasCarrier = on !== undefined && this.#carriers.has(on, all);
      return [{ name, hasCarrier, links, groups: [...new Set(addresses.map((it) => it.group))] }];
    });
  }
}
