/**
 * Determines whether a network interface leads anywhere. The kernel's flag is not enough: a bridge
 * keeps its carrier while any guest is attached, and so does a bond without link monitoring.
 */
import type { NetworkInterface } from "./netlink.ts";

/** The kinds of bridge ports that lead to local guests, or to nowhere. */
const LOCAL_PORTS = ["tun", "dummy"];
/** The kinds of interfaces that send everything through their parent. */
const STACKED = ["vlan", "macvlan", "macvtap", "ipvlan", "macsec"];

/** Whether an interface, which is one of `all`, and the interfaces below it have a carrier. */
export function hasCarrier(on: NetworkInterface, all: readonly NetworkInterface[]): boolean {
  // A tunnel gets its carrier from a program, which may be part of the group itself.
  if (on.loopback || on.kind === "tun") return true;
  const below = uplinksOf(on, all);
  // A bridge that only connects local guests has no cable to lose.
  if (below.length === 0) return on.running || on.kind === "bridge";
  return on.running && below.some((each) => hasCarrier(each, all));
}

function uplinksOf(
  { index, kind = "", parent }: NetworkInterface,
  all: readonly NetworkInterface[],
): NetworkInterface[] {
  if (STACKED.includes(kind)) return all.filter((each) => each.index === parent);
  const ports = all.filter((each) =>
    each.master === index && !LOCAL_PORTS.includes(each.kind ?? "")
  );
  // A veth leads to a local container, unless the node itself runs in a container.
  const cabled = ports.filter((each) => each.kind !== "veth");
  return cabled.length > 0 ? cabled : ports;
}
