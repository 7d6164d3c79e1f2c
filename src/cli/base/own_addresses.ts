/** Identifies the local node by its IP addresses, for when the host name does not identify it. */
import type { NodeConfig } from "../../config/types.ts";
import { missingAddresses } from "../../resource/host/findings.ts";
import { publicEndOf } from "../../config/constraints/link_addresses.ts";

/** The addresses and host names at which other machines reach a node's links. */
export function addressesOf({ links }: NodeConfig): string[] {
  return links.flatMap((link) => publicEndOf(link)?.host ?? []);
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
