/** Reads the resources that use a provider: an `ip` with a `provider`, and an `external` address. */
import { runsPrograms } from "../constraints/kind_traits.ts";
import type { ProviderConfig } from "../provider_types.ts";
import {
  type ExternalResource,
  type IpResource,
  isProvided,
  type ResourceConfig,
} from "../resource_types.ts";
import { matching } from "../sections/providers.ts";
import {
  array,
  boolean,
  fail,
  type Field,
  type Reader,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import { didYouMean } from "../syntax/suggest.ts";
import type { QuorumMode } from "../types.ts";
import { parseIp, whyNoHost } from "../values/address.ts";
import { claimAddress } from "./link_local.ts";
import type { ResourceContext, Times } from "./resource_context.ts";

const DNS_NAME = /^(?=.{1,253}$)([a-z\d_-]{1,63}\.)+[a-z][a-z\d-]*$/;

/** Reads the keys of an `ip` resource for networks in which ARP does not move an address. */
export function readRouting(
  reader: TableReader,
  context: ResourceContext,
): Pick<IpResource, "probe" | "provider" | "routeTables"> {
  const probe = reader.optional("probe", boolean)?.value;
  const provider = reader.optional("provider", providerName(context))?.value;
  const id = matching(/^rtb-[\da-f]+$/, "the ID of a route table", "rtb-0a1b2c3d");
  const tables = reader.optional("route_tables", array(id, 1, "route tables"));
  if (!reader.has("provider") || provider && provider.kind !== "aws") {
    reader.refused("route_tables", 'this key requires a provider with kind = "aws"');
  }
  if (provider) reader.refused("mac", "a provider does not move a MAC address; remove this key");
  return {
    ...(!(probe ?? provider === undefined) && { probe: false }),
    ...(provider && { provider }),
    ...(tables && { routeTables: [...new Set(tables.value)].sort() }),
  };
}

/** Reads an `external` resource. */
export function readExternal(
  reader: TableReader,
  times: Times,
  context: ResourceContext,
): ExternalResource | undefined {
  const written = reader.required("address", addressOrName, '"203.0.113.7"');
  const provider = reader.required("provider", providerName(context), '"cloud"')?.value;
  if (written === undefined || provider === undefined) return undefined;
  const { value: address, at } = written;
  const { claims, problems } = context;
  if (provider.kind === "hetzner") {
    problems.error(at, 'a Floating IP must also be on an interface of the server; use kind = "ip"');
  } else if (provider.kind === "aws" && parseIp(address)?.family !== 4) {
    problems.error(at, 'an Elastic IP is an IPv4 address; use a provider with kind = "command"');
  } else if (claims.owner(`host ${address}`) !== undefined) {
    problems.error(at, `${address} is a node's own address; choose a different address`);
  }
  if (parseIp(address) === undefined) claims.claim(`name ${address}`, at, problems);
  else claimAddress({ address }, at, context);
  return { kind: "external", id: `external:${address}`, ...times, address, provider };
}

/** Checks the provided addresses of a group against its nodes and its other resources. */
export function checkProvided(
  { value: resources, at }: Field<readonly ResourceConfig[]>,
  candidates: readonly string[],
  { quorum, claims, problems }: Pick<ResourceContext, "claims" | "problems"> & {
    readonly quorum: QuorumMode | undefined;
  },
): void {
  const networks = new Set<string>();
  for (const resource of resources.filter(isProvided)) {
    const { id, address, provider } = resource;
    const refuse = (why: string) => problems.error(at, `${id} ${why}`);
    const key = `providers.${provider.name}.${provider.kind === "aws" ? "interfaces" : "servers"}`;
    for (const node of candidates.filter((each) => !Object.hasOwn(provider.servers, each))) {
      refuse(`cannot be moved to ${node}, which can run the group; add ${node} to ${key}`);
    }
    if (quorum === "survivor") {
      refuse(
        'cannot use a provider with quorum = "survivor", because both nodes would claim it ' +
          "in turn during a partition; add a witness or use fencing",
      );
    }
    if (resource.kind === "external" && !resources.some(runsPrograms)) {
      refuse(
        "is on no interface, so only the end of the service keeps clients from the previous " +
          "node; add the service to this group",
      );
    }
    if (resource.kind === "external" && provider.kind === "aws") {
      // A second Elastic IP would displace the first from the interface's primary address.
      const ids = candidates.flatMap((node) => provider.servers[node] ?? []);
      ids.every((each) => claims.claim(`the public address of ${each}`, at, problems));
    }
    if (resource.kind !== "ip" || resource.family === 4) continue;
    if (provider.kind === "aws" && resource.routeTables === undefined) {
      refuse("needs route_tables, because AWS cannot reassign an IPv6 address in one request");
    }
    if (provider.kind === "hetzner") networks.add(floatingIpOf(address));
  }
  for (const network of networks) claims.claim(`the Floating IP ${network}`, at, problems);
}

/** The unit that Hetzner moves: an IPv4 address, or the /64 network of an IPv6 address. */
export function floatingIpOf(address: string): string {
  const ip = parseIp(address.replace(/\/\d+$/, ""));
  if (ip?.family !== 6) return address;
  const groups = [0, 2, 4, 6].map((at) => (ip.bytes[at]! << 8 | ip.bytes[at + 1]!).toString(16));
  return `${groups.join(":")}::/64`;
}

const addressOrName: Reader<string> = (value, problems) => {
  const written = text(value, problems)?.toLowerCase().replace(/\.$/, "");
  if (written === undefined || DNS_NAME.test(written)) return written;
  const ip = parseIp(written);
  if (ip !== undefined && whyNoHost(ip) === undefined) return ip.text;
  return fail(value, "write a DNS name, or a host address without a prefix length", problems);
};

function providerName({ providers, claims }: ResourceContext): Reader<ProviderConfig> {
  return (value, problems) => {
    const name = text(value, problems);
    if (name === undefined) return undefined;
    claims.note(`provider ${name}`, value.at);
    if (providers.has(name)) return providers.get(name);
    const hint = didYouMean(name, [...providers.keys()]) || "; add [providers.NAME]";
    return fail(value, `there is no provider ${JSON.stringify(name)}${hint}`, problems);
  };
}
