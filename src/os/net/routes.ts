/**
 * Adds, removes and looks up routes over rtnetlink(7). The routing table is never listed, because a
 * router can have a million routes.
 *
 * @module
 */
import { formatIp, ipBytes, metricOf } from "../../base/ip.ts";
import { ERRNO } from "../errno.ts";
import { type Attribute, decodeAttributes, encodeMessage, NLM_F, u32 } from "./netlink_message.ts";
import { failure, NETLINK, query, queryInBackground, request } from "./netlink_socket.ts";

const AF = { INET: 2, INET6: 10 } as const;
const RTM = { NEWROUTE: 24, DELROUTE: 25, GETROUTE: 26 } as const;
const RTA = { DST: 1, SRC: 2, OIF: 4, GATEWAY: 5, PRIORITY: 6, PREFSRC: 7, TABLE: 15 } as const;
const SCOPE = { UNIVERSE: 0, UNASSIGNED: 1, LINK: 253, ANY: 255 } as const;
/** Asks for the matching entry of the table, instead of the result of the lookup. */
const RTM_F_FIB_MATCH = 0x2000;
const UNICAST = 1;
const MAIN_TABLE = 254;
/** Unassigned routing protocols. A deletion matches only routes that have its protocol. */
const PROTOCOL = { USUAL: 98, BEHIND_ZERO: 97 } as const;

/** A unicast route. */
export interface Route {
  /** `ADDRESS/PREFIX`. */
  readonly destination: string;
  readonly gateway?: string;
  readonly source?: string;
  readonly metric?: number;
  readonly table?: number;
  /**
   * Another route to this destination has the metric 0, which matches every metric in a deletion.
   * A different protocol protects this route from that deletion.
   */
  readonly isBehindZero?: true;
}

/** Adds a route without replacing any other. Returns false if it existed. Throws an OsError. */
export function addRoute(route: Route, interfaceIndex?: number): boolean {
  const { destination, source } = route;
  const [header, attributes] = keyOf(route, scopeOf(route));
  if (interfaceIndex !== undefined) attributes.push([RTA.OIF, u32(interfaceIndex)]);
  if (source !== undefined) attributes.push([RTA.PREFSRC, ipBytes(source)]);
  const what = `add route ${destination}`;
  // Without NLM_F_EXCL, only an identical route causes EEXIST, as with "ip route prepend".
  const { errno, text } = request(
    NETLINK.ROUTE,
    RTM.NEWROUTE,
    NLM_F.CREATE,
    header,
    attributes,
    what,
  );
  if (errno !== 0 && errno !== ERRNO.EEXIST) throw failure(what, errno, text);
  return errno === 0;
}

/** Removes what {@link addRoute} has added. Returns whether there was any. Throws an OsError. */
export function deleteRoute(route: Route): boolean {
  const what = `delete route ${route.destination}`;
  const { errno, text } = request(NETLINK.ROUTE, RTM.DELROUTE, 0, ...keyOf(route, SCOPE.ANY), what);
  // EOPNOTSUPP means that the kernel lacks IPv6, so the route cannot exist.
  if (errno === ERRNO.ESRCH || errno === ERRNO.EOPNOTSUPP) return false;
  if (errno !== 0) throw failure(what, errno, text);
  // There is a second copy if the gateway has become reachable through a different interface.
  deleteRoute(route);
  return true;
}

/** The next hop towards an address, or null if it is on a local network. Rejects with an OsError. */
export async function gatewayTo(address: string, source: string | null): Promise<string | null> {
  const ip = ipBytes(address);
  const header = new Uint8Array(12);
  header.set([ip.length === 4 ? AF.INET : AF.INET6, 8 * ip.length, source ? 8 * ip.length : 0]);
  const attributes: Attribute[] = [[RTA.DST, ip]];
  if (source !== null) attributes.push([RTA.SRC, ipBytes(source)]);
  const what = `find the route to ${address}`;
  const route = await queryInBackground(NETLINK.ROUTE, RTM.GETROUTE, header, attributes, what);
  const gateway = decodeAttributes(route, header.length).get(RTA.GATEWAY);
  return gateway === undefined ? null : formatIp(gateway);
}

/** Whether a route of {@link addRoute} sets the source of connections to an address. Throws an OsError. */
export function hasGroupSource(address: string): boolean {
  const ip = ipBytes(address);
  const header = new Uint8Array(12);
  header.set([ip.length === 4 ? AF.INET : AF.INET6, 8 * ip.length]);
  header.set(u32(RTM_F_FIB_MATCH), 8);
  const route = query(RTM.GETROUTE, header, [[RTA.DST, ip]], `find the route to ${address}`);
  return Object.values<number>(PROTOCOL).includes(route[5]!) &&
    decodeAttributes(route, header.length).has(RTA.PREFSRC);
}

/** The message that removes a route, for another process to send. */
export function routeDeletion(route: Route): Uint8Array {
  return encodeMessage(RTM.DELROUTE, NLM_F.REQUEST, 0, ...keyOf(route, SCOPE.ANY));
}

/**
 * The kernel alternates between IPv4 default routes of the same metric and scope whenever the ARP entry
 * of a gateway is stale (fib_select_default). A scope of its own keeps this route in use.
 */
function scopeOf({ destination, gateway }: Route): number {
  if (gateway === undefined) return SCOPE.LINK;
  return destination === "0.0.0.0/0" ? SCOPE.UNASSIGNED : SCOPE.UNIVERSE;
}

/** The interface is no part of the key, because its name may have changed since the addition. */
function keyOf(route: Route, scope: number): [Uint8Array, Attribute[]] {
  const [address = "", prefix] = route.destination.split("/");
  const ip = ipBytes(address);
  // struct rtmsg: family, two prefix lengths, TOS, table, protocol, scope, type, flags (32 bit).
  const header = new Uint8Array(12);
  header.set([
    ip.length === 4 ? AF.INET : AF.INET6,
    Number(prefix),
    0,
    0,
    0,
    route.isBehindZero ? PROTOCOL.BEHIND_ZERO : PROTOCOL.USUAL,
    scope,
    UNICAST,
  ]);
  const attributes: Attribute[] = [
    [RTA.DST, ip],
    [RTA.TABLE, u32(route.table ?? MAIN_TABLE)],
    [RTA.PRIORITY, u32(metricOf(route))],
  ];
  if (route.gateway !== undefined) attributes.push([RTA.GATEWAY, ipBytes(route.gateway)]);
  return [header, attributes];
}
