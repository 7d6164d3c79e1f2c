/**
 * Determines whether a network interface leads anywhere. The kernel's flag is not enough: a bridge
 * keeps its carrier while any guest is attached, and so does a bond without link monitoring.
 */
import type { NetworkInterface } from "./netlink.ts";

/** The kinds of bridge ports that lead to local guests, or to nowhere. */
const LOCAL_PORTS = ["tun", "dummy"];
/**
 * The usual names of a container's own network card. A veth with such a name is an uplink, and any
 * other veth leads to a local container.
 */
const CONTAINER_UPLINK = /^(eth|host)\d+$/;
/** The kinds of interfaces that send everything through their parent. */
const STACKED = ["vlan", "macvlan", "macvtap", "ipvlan", "macsec"];

/** Judges carriers. It remembers the bridges' uplinks, so that it notices when one is removed. */
export class Carriers {
  /** The names of the bridges that have had a port other than those of local guests. */
  readonly #cabled = new Set<string>();

  /** Whether an interface, which is one of `all`, and the interfaces below it have a carrier. */
  has(on: NetworkInterface, all: readonly NetworkInterface[]): boolean {
    if (!on.up) return false;
    // Ignore the carrier of a tunnel, because it depends on a program that the group itself may
    // have to start.
    if (on.loopback || on.kind === "tun") return true;
    const below = this.#uplinksOf(on, all);
    if (below.length > 0) return on.running && below.some((each) => this.has(each, all));
    // A bridge that only connects local guests has no cable to lose.
    return on.kind === "bridge" ? !this.#cabled.has(on.name) : on.running;
  }

  #uplinksOf(
    { name, index, kind = "", parent }: NetworkInterface,
    all: readonly NetworkInterface[],
  ): NetworkInterface[] {
    if (STACKED.includes(kind)) return all.filter((each) => each.index === parent);
    const ports = all.filter((each) =>
      each.master === index && !LOCAL_PORTS.includes(each.kind ?? "")
    );
    const cables = ports.filter((each) => each.kind !== "veth" || CONTAINER_UPLINK.test(each.name));
    if (cables.length > 0) this.#cabled.add(name);
    return this.#cabled.has(name) ? cables : ports;
  }
}
