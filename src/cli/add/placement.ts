/** Chooses the nodes and the replication addresses of a new volume. */
import { boundAddressesOf } from "../../admin/own_addresses.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { formatEndpoint } from "../../base/ip.ts";
import { DEFAULT_PORT } from "../../config/sections/udp_link.ts";
import type { Config, NodeConfig } from "../../config/types.ts";

/** The local node comes first. The volume uses the network of the other volumes, and the next port. */
export function replicasFor(
  { nodes, volumes }: Config,
  here: NodeConfig,
  peer: string | undefined,
): { node: string; address: string }[] {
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
  const known = volumes.map(({ replicas }) =>
    pair.map(({ name }) => replicas.find(({ node }) => node === name)?.host)
  )
    .find((hosts) => !hosts.includes(undefined));
  // Clients usually use the first network.
  const network = Math.min(...pair.map((node) => boundAddressesOf(node).length)) - 1;
  const used = volumes.flatMap(({ replicas }) => replicas.flatMap((it) => [it, ...it.more ?? []]));
  const port = Math.max(DEFAULT_PORT, ...used.map(({ port }) => port)) + 1;
  return pair.map((node, index) => ({
    node: node.name,
    address: formatEndpoint({
      host: known?.[index] ?? boundAddressesOf(node)[network] ?? "",
      port,
    }),
  }));
}
