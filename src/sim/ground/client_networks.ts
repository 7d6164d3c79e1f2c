/** The network interfaces of a simulated machine that carry virtual IP addresses. */
import type { ClientInterface } from "../../protocol/client_network.ts";
import type { Config, IpResource } from "../../config/types.ts";
import { inNetwork, parseIp } from "../../config/values/address.ts";
import type { Options } from "./options.ts";

/** Returns one interface for each network of a virtual IP address, with the links in that network. */
export function clientInterfaces(
  { groups, nodes }: Config,
  node: string,
  { clientLink }: Options,
): ClientInterface[] {
  const addresses = groups.flatMap((group) =>
    group.resources.flatMap((each) => each.kind === "ip" ? [{ ...each, group }] : [])
  );
  const networks = Map.groupBy(
    addresses,
    (each) => addresses.find((first) => contains(first, each.address)) ?? each,
  );
  const { links = [] } = nodes.find(({ name }) => name === node) ?? {};
  return [...networks].map(([first, members], index) => ({
    name: `eth${index}`,
    hasCarrier: true,
    links: clientLink
      ? [0]
      : links.flatMap((link, at) => "host" in link && contains(first, link.host) ? [at] : []),
    groups: [...new Set(members.map(({ group }) => group))]
      .filter((group) => group.candidates.includes(node))
      .map(({ name }) => name),
  }));
}

function contains({ address, prefix }: IpResource, host: string): boolean {
  const [network, ip] = [parseIp(address), parseIp(host)];
  return network !== undefined && ip !== undefined && inNetwork(ip.bytes, { ...network, prefix });
}
