/** A link-local address is unique only on its network, so several interfaces can have the same one. */
import type { Place } from "../syntax/problem.ts";
import type { GroupConfig, IpResource, ResourceConfig } from "../types.ts";
import { isLinkLocal, parseIp } from "../values/address.ts";
import type { ResourceContext } from "./resource_context.ts";

type Address = Pick<IpResource, "address" | "interface">;

/** The interface that identifies a link-local address on a node. Other addresses have no zone. */
export function zoneOf({ address, interface: named }: Address, node: string): string | undefined {
  if (!isLinkLocal(parseIp(address)!)) return undefined;
  return typeof named === "object" ? named[node] : named;
}

/** Reports an address that another resource already has, on the same interface if it is link-local. */
export function claimAddress(ip: Address, at: Place, context: ResourceContext): void {
  const { nodes, claims, problems } = context;
  const places = [...nodes.declared.keys()].flatMap((node) => {
    const zone = zoneOf(ip, node);
    return zone === undefined ? [] : [`${ip.address} on ${zone} of ${node}`];
  });
  for (const name of places.length === 0 ? [ip.address] : [...places, withZone(ip)]) {
    if (!claims.claim(`virtual IP address ${name}`, at, problems)) return;
  }
}

/**
 * Adds the interface to the ID of each address that occurs more than once, as in
 * `ip:fe80::1%eth0/64`. Any other address keeps its ID, which is part of the configuration hash.
 */
export function withZonedIds(groups: readonly GroupConfig[]): GroupConfig[] {
  const all = groups.flatMap(({ resources }) => resources.filter((each) => each.kind === "ip"));
  const uses = Map.groupBy(all, ({ address }) => address);
  const identified = (each: ResourceConfig) =>
    each.kind === "ip" && uses.get(each.address)!.length > 1
      ? { ...each, id: `ip:${withZone(each)}/${each.prefix}` }
      : each;
  return groups.map((group) => ({ ...group, resources: group.resources.map(identified) }));
}

/** The notation of RFC 4007, section 11. Names that differ between the nodes are all listed. */
function withZone({ address, interface: named = "" }: Address): string {
  const names = typeof named === "object" ? Object.values(named) : [named];
  return `${address}%${new Set(names).size === 1 ? names[0] : names.join("+")}`;
}
