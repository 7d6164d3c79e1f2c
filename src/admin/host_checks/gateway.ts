/** Finds the gateway that `init` offers as a ping target. */
import { inNetwork, isLinkLocal, parseIp, parsePrefix } from "../../config/values/address.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";

/** The kernel's routing tables as text: see proc_net(5). */
export interface RouteTables {
  readonly ipv4: string;
  readonly ipv6: string;
}

/** Returns a default gateway in the network of one of these virtual IP addresses. */
export function gatewayOf(
  addresses: readonly string[],
  tables: RouteTables = {
    ipv4: readTextOrEmpty("/proc/net/route"),
    ipv6: readTextOrEmpty("/proc/net/ipv6_route"),
  },
): string | undefined {
  const networks = addresses.map((each) => parsePrefix(each))
    .flatMap((each) => "value" in each ? [each.value] : []);
  return defaultGateways(tables).flatMap((each) => parseIp(each) ?? []).find((gateway) =>
    !isLinkLocal(gateway) && networks.every(({ ip }) => ip.text !== gateway.text) &&
    networks.some(({ ip, prefix }) => inNetwork(gateway.bytes, { ...ip, prefix }))
  )?.text;
}

function defaultGateways({ ipv4, ipv6 }: RouteTables): string[] {
  return [
    // An IPv4 address is printed as a little-endian number.
    ...ipv4.matchAll(/^\S+\s+0{8}\s+([0-9A-F]{8})\s/gm)
      .map(([, hex]) => Uint8Array.fromHex(hex!).reverse().join(".")),
    ...ipv6.matchAll(/^0{32} 00 \S+ \S+ ([0-9a-f]{32}) /gm)
      .map(([, hex]) => hex!.match(/.{4}/g)!.join(":")),
  ];
}
