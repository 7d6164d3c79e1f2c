/** Chooses the nodes and the replication addresses of a new volume. */
import { CommandError, EXIT } from "../../base/exit.ts";
import { formatEndpoint } from "../../base/ip.ts";
import { boundAddressOf, publicEndOf } from "../../config/constraints/link_addresses.ts";
import { DEFAULT_PORT } from "../../config/sections/udp_link.ts";
import type { Config, NodeConfig, VolumeConfig } from "../../config/types.ts";
import { dedicatedFirst, type HostPair, hostsOf } from "./networks.ts";

/**
 * The local node comes first. The volume uses the next port, on the networks of the other volumes
 * and of the heartbeat links. `virtual` has the IP addresses of the new group.
 */
export function replicasFor(
  { nodes, volumes, groups }: Config,
  here: NodeConfig,
  peer: string | undefined,
  virtual: readonly string[],
): { node: string; addresses: string[] }[] {
  const others = nodes.filter((node) => node !== here && !node.witness);
  const other = peer === undefined && others.length === 1
    ? others[0]
    : others.find(({ name }) => name === peer);
  if (other === undefined) {
    const names = others.map(({ name }) => name).join(" or ");
    throw new CommandError(
      `add: the volume needs a second node. Specify --peer ${names}`,
      EXIT.usage,
    );
  }
  const pair = [here, other];
  const existing = groups.flatMap(({ resources }) => resources).filter((it) => it.kind === "ip")
    .map(({ address, prefix }) => `${address}/${prefix}`);
  const networks = [
    ...volumes.flatMap((volume) => networksOf(volume, here, other)),
    ...dedicatedFirst(linkNetworks(here, other), [...virtual, ...existing]),
  ];
  if (networks.length === 0) {
    throw new CommandError(
      `add: ${here.name} and ${other.name} have no IP addresses on a common link, so they cannot ` +
        "replicate a volume. Add a UDP link with an IP address to both nodes",
      EXIT.usage,
    );
  }
  const used = volumes.flatMap(({ replicas }) => replicas.flatMap((it) => [it, ...it.more ?? []]));
  const port = Math.max(DEFAULT_PORT, ...used.map(({ port }) => port)) + 1;
  return pair.map((node, index) => ({
    node: node.name,
    addresses: hostsOf(networks, index).map((host) => formatEndpoint({ host, port })),
  }));
}

function networksOf({ replicas }: VolumeConfig, ...pair: [NodeConfig, NodeConfig]): HostPair[] {
  const [own, others] = pair.map(({ name }) =>
    replicas.filter(({ node }) => node === name).flatMap((it) => [it, ...it.more ?? []])
  );
  return own!.slice(0, others!.length).map(({ host }, index) => [host, others![index]!.host]);
}

/** An address behind NAT is used only if there is no other, because it may not lead to its node. */
function linkNetworks(here: NodeConfig, other: NodeConfig): HostPair[] {
  const all = here.links.slice(0, other.links.length).flatMap((link, index) => {
    const ends = [link, other.links[index]!];
    const [one, two] = ends.map(boundAddressOf);
    const isDirect = ends.every((end) => publicEndOf(end)?.host === boundAddressOf(end));
    return one && two ? [{ hosts: [one, two] as const, isDirect }] : [];
  });
  const direct = all.filter(({ isDirect }) => isDirect);
  return (direct.length > 0 ? direct : all).map(({ hosts }) => hosts);
}
