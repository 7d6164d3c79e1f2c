/**
 * Replaces `IPsrcaddr` with `route` resources. That agent rewrites the routes that it finds on the
 * node, so the old files lack some of their parts.
 */

import { listed } from "../../base/format.ts";
import {
  formatNetwork,
  type IpAddress,
  networkBytes,
  parseIp,
  parseNetwork,
} from "../../config/values/address.ts";
import { isNumber, type RouteWords, writeRoute } from "./routes.ts";
import { prefixLength, type Target } from "./services.ts";

/** Begins each value that the user must enter. No key of a route accepts such a value. */
export const PLACEHOLDER = "ENTER THE ";

/** Below the IPv6 metrics of the kernel (256, 1024) and of NetworkManager (100 and above). */
const IPV6_METRIC = "50";

/** The parameters of the agent that determine the routes. An empty one counts as missing. */
export type SourceWords = Partial<
  Record<"ipaddress" | "cidr_netmask" | "destination" | "table", string | undefined>
>;

/** Adds the routes that make an address the source of outgoing connections. */
export function addSourceRoutes(target: Target, words: SourceWords): void {
  const { group, source } = target;
  const ip = parseIp(words.ipaddress ?? "");
  const destination = parseNetwork(words.destination || "0.0.0.0/0");
  if (ip === undefined || "error" in destination) {
    return source.lose("the address or the destination is malformed, so no route is added");
  }
  if (words.table === "local") {
    return source.lose(
      "a route resource cannot add a route of the type local, so local connections no longer " +
        "use this source address; write a resource of kind command if they must",
    );
  }
  const address = group.addresses.get(ip.text);
  if (address === undefined) {
    source.note(
      `group ${group.name} does not add ${ip.text} before its routes; check that the address is ` +
        "present wherever the group runs",
    );
  }
  const isIpv6 = ip.family === 6;
  const table = words.table === "main" ? "" : words.table;
  const common = {
    source: ip.text,
    metric: isIpv6 ? IPV6_METRIC : undefined,
    table: !table || isNumber(table) ? table : `${PLACEHOLDER}TABLE NUMBER`,
  };
  const isDefault = destination.value.prefix === 0;
  const local = {
    destination: isDefault
      ? subnetOf(ip, [prefixLength(words.cidr_netmask ?? ""), address?.prefix ?? NaN])
      : formatNetwork(destination.value),
    interface: address?.interface ?? `${PLACEHOLDER}INTERFACE`,
    ...common,
  };
  const remote = {
    destination: "default",
    gateway: `${PLACEHOLDER}GATEWAY`,
    // The gateway of an IPv6 network is usually link-local.
    interface: isIpv6 ? local.interface : address?.interface,
    ...common,
  };
  const routes = isDefault ? [local, remote] : [local];
  for (const route of routes) writeRoute(target, route);
  const listing = `ip ${isIpv6 ? "-6 " : ""}route show${table ? ` table ${table}` : ""}`;
  report(target, routes, listing);
}

/** The prefix length of a single host does not tell the network to which the host is attached. */
function subnetOf({ bytes }: IpAddress, lengths: readonly number[]): string {
  const prefix = lengths.find((length) => length > 0 && length < 8 * bytes.length);
  if (prefix === undefined) return `${PLACEHOLDER}SUBNET`;
  return formatNetwork({ bytes: networkBytes(bytes, prefix), prefix });
}

function report({ group, source }: Target, routes: readonly RouteWords[], listing: string): void {
  const missing = new Set(
    routes.flatMap((route) => Object.values(route))
      .filter((value) => value?.startsWith(PLACEHOLDER))
      .map((value) => `the ${value!.slice(PLACEHOLDER.length).toLowerCase()}`),
  );
  const change = "route resources replace IPsrcaddr, because a node would lose its own routes " +
    "together with the address";
  if (missing.size === 0) return source.note(change, "difference");
  source.note(
    `${change}. Enter ${listed([...missing])} in the routes of group ${group.name}, because the ` +
      `old files lack this information. To find it, run "${listing}" on a node`,
  );
}
