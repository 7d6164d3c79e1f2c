/** Identifies the local node by its IP addresses, for when the host name does not identify it. */
import { lookup } from "node:dns/promises";
import type { Config, NodeConfig } from "../config/types.ts";
import { missingAddresses } from "../resource/host/findings.ts";
import { boundAddressOf, publicEndOf } from "../config/constraints/link_addresses.ts";
import { type ConfigSelection, findLocalNode, localNode } from "../config/selection.ts";

/** The addresses and host names at which other machines reach a node's links. */
export function addressesOf({ links }: NodeConfig): string[] {
  return links.flatMap((link) => publicEndOf(link)?.host ?? []);
}

/** The local addresses of a node's links. Behind NAT, they identify it but do not lead to it. */
export function boundAddressesOf({ links }: NodeConfig): string[] {
  return links.flatMap((link) => boundAddressOf(link) ?? []);
}

/** Replaces each host name by its IP addresses, or omits it if it cannot be resolved. */
export async function resolved(hosts: readonly string[]): Promise<string[]> {
  const found = await Promise.all(hosts.map((host) => lookup(host, { all: true }).catch(() => [])));
  return [...new Set(found.flat().map(({ address }) => address))];
}

/** Whether an interface of this machine has one of these addresses. */
export function hasOneOf(addresses: readonly string[]): boolean {
  return missingAddresses(addresses).length < addresses.length;
}

/**
 * Returns one address per interface at which other machines may reach this one. IPv6 addresses are
 * returned only if there is no IPv4 address.
 */
export function ownAddresses(): string[] {
  const all = Deno.networkInterfaces().filter(({ name, address }) =>
    !/^(lo$|docker|virbr|podman)/.test(name) && !/^(fe80:|169\.254\.)/.test(address)
  );
  const { IPv4, IPv6 = [] } = Object.groupBy(all, ({ family }) => family);
  return [...Map.groupBy(IPv4 ?? IPv6, ({ name }) => name).values()].map(([first]) =>
    first!.address
  );
}

/**
 * Identifies the local node by `--node`, otherwise by the host name, and finally by an IP address.
 */
export function identifyLocalNode(
  config: Config,
  options: ConfigSelection,
): NodeConfig | undefined {
  if (options.node !== undefined) return localNode(config, options);
  return findLocalNode(config, options) ??
    config.nodes.find((node) => hasOneOf(addressesOf(node))) ??
    config.nodes.find((node) => hasOneOf(boundAddressesOf(node)));
}
