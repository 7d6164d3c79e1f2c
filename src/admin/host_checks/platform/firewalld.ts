/** Finds the ports of a node that firewalld blocks, now or after its next reload. */
import { CLUSTER_FILE_SYSTEMS } from "../../../config/lock_types.ts";
import { volumesServedOn } from "../../../config/constraints/shared.ts";
import { boundAddressOf } from "../../../config/constraints/link_addresses.ts";
import type { Config, NodeConfig, UdpLinkConfig } from "../../../config/types.ts";
import { findInterfaceFor } from "../../../os/net/netlink.ts";
import { ownAddresses } from "../../own_addresses.ts";
import { type Query, query } from "./query.ts";
import {
  interfaceZone,
  mayAccept,
  mayApply,
  parseSections,
  type Section,
  sourceZone,
  type Traffic,
} from "./zones.ts";

/** Traffic, and the key of the configuration that causes it. */
export interface Need extends Traffic {
  readonly key: string;
}

/** The connections that other nodes make. The cluster does not work without them. */
export function peerConnections({ volumes, groups }: Config, node: string): Need[] {
  const replication = volumes.flatMap(({ name, replicas }) => {
    const own = replicas.find((it) => it.node === node);
    const peer = replicas.find((it) => it.node !== node);
    if (own === undefined || peer === undefined) return [];
    const senders = [peer, ...peer.more ?? []];
    return [own, ...own.more ?? []].flatMap((place, index) =>
      needOf(`volumes.${name}.replicas.${node}`, "tcp", place, senders[index]?.host)
    );
  });
  const mounts = groups.flatMap(({ resources }) => resources).filter((it) => it.kind === "mount");
  return replication.concat(CLUSTER_FILE_SYSTEMS.flatMap((type) => {
    const [locks] = mounts.flatMap((it) => it[type] ?? []);
    const host = locks?.nodes.find(({ name }) => name === node)?.address;
    if (locks === undefined || host === undefined) return [];
    return locks.nodes.filter(({ name }) => name !== node)
      .flatMap(({ address }) => needOf(type, "tcp", { host, port: locks.port }, address));
  }));
}

/**
 * The traffic whose ports may be closed in a working cluster. Connection tracking takes heartbeats
 * for replies to the node's own, and the clients of the other ports may all be local.
 */
export function otherTraffic(config: Config, node: NodeConfig): Need[] {
  const heartbeats = node.links.flatMap((link, index) =>
    config.nodes.filter(({ name }) => name !== node.name).flatMap(({ links }) => {
      const peer = links[index];
      if (!("host" in link) || peer === undefined || !("host" in peer)) return [];
      // A roaming node receives only replies.
      if (link.reachedAt === null) return [];
      // NAT at either end hides the address from which the packets arrive.
      const isDirect = link.reachedAt === undefined && peer.reachedAt === undefined;
      const [key, from] = [`nodes.${node.name}.links[${index}]`, isDirect ? peer.host : undefined];
      return localAddresses(link).flatMap((host) => needOf(key, "udp", { ...link, host }, from));
    })
  );
  const [first] = node.links.flatMap((link) => "host" in link ? localAddresses(link) : []);
  const listener = (key: string, place: Place | undefined) => {
    const host = place?.host === "0.0.0.0" || place?.host === "::" ? first : place?.host;
    return place && host ? needOf(key, "tcp", { host, port: place.port }) : [];
  };
  return [
    ...heartbeats,
    ...listener("status.listen", config.status),
    ...volumesServedOn(config, node.name)
      .flatMap((volume) => listener(`volumes.${volume.name}.export`, volume.export.tcp)),
  ];
}

/** A link that is bound to a wildcard address may receive its packets on any interface. */
function localAddresses(link: UdpLinkConfig): string[] {
  return boundAddressOf(link) === null ? ownAddresses() : [link.host];
}

interface Place {
  readonly host: string;
  readonly port: number;
}

function needOf(key: string, protocol: Need["protocol"], place: Place, from?: string): Need[] {
  const on = findInterfaceFor(place.host.replace(/%.*/, ""), 128);
  if (on === undefined || on.loopback) return [];
  return [{ key, protocol, port: place.port, on: on.name, ...(from && { from }) }];
}

/** Only root asks, because polkit would prompt any other user for a password. */
const asRoot: Query = (...command) => Deno.uid() === 0 ? query(...command) : Promise.resolve("");

/** One message for each port that is certainly blocked. There are none unless firewalld runs. */
export async function blockedPorts(
  needs: readonly Need[],
  node: string,
  ask: Query = asRoot,
): Promise<string[]> {
  if (needs.length === 0) return [];
  const defaultZone = (await ask("firewall-cmd", "--get-default-zone")).trim();
  if (defaultZone === "") return [];
  const [now, saved] = [new Rules(ask, []), new Rules(ask, ["--permanent"])];
  const found = new Set<string>();
  for (const need of needs) {
    // NetworkManager binds its interfaces at run time, so the saved zones do not list them.
    const usual = interfaceZone(await now.zones(), need.on) ?? defaultZone;
    const blocking = await now.blockingZone(need, usual);
    const zone = blocking ?? await saved.blockingZone(need, usual);
    if (zone === undefined) continue;
    const { key, protocol, port } = need;
    const add = `--zone=${zone} --add-port=${port}/${protocol}`;
    const what = `${protocol.toUpperCase()} port ${port} on ${node}`;
    found.add(
      blocking === undefined
        ? `${key}: firewalld will block ${what} after its next reload. Run ` +
          `"firewall-cmd --permanent ${add}"`
        : `${key}: firewalld blocks ${what}. Run ` +
          `"firewall-cmd ${add} && firewall-cmd --permanent ${add}"`,
    );
  }
  return [...found];
}

/** The runtime or the permanent configuration. Each part is read once, because that is slow. */
class Rules {
  readonly #listings = new Map<string, Promise<Section[]>>();

  constructor(private readonly ask: Query, private readonly options: readonly string[]) {}

  zones(): Promise<Section[]> {
    return this.#list("--list-all-zones");
  }

  /** The zone that rejects the traffic, unless another zone or a policy may accept it. */
  async blockingZone(traffic: Traffic, usual: string): Promise<string | undefined> {
    const zones = await this.zones();
    const zone = sourceZone(zones, traffic) ?? zones.find(({ name }) => name === usual);
    if (zone === undefined) return undefined;
    const candidates = [zone, ...zones.filter((it) => mayApply(it, traffic))];
    if (await this.#anyAccepts(candidates, traffic)) return undefined;
    const policies = (await this.#list("--list-all-policies")).filter(({ values }) =>
      values("egress-zones").includes("HOST") &&
      values("ingress-zones").some((name) => name === "ANY" || name === zone.name)
    );
    return await this.#anyAccepts(policies, traffic) ? undefined : zone.name;
  }

  async #anyAccepts(sections: readonly Section[], traffic: Traffic): Promise<boolean> {
    const service = async (name: string) => (await this.#list(`--info-service=${name}`))[0];
    for (const section of sections) if (await mayAccept(section, traffic, service)) return true;
    return false;
  }

  #list(option: string): Promise<Section[]> {
    const listing = this.#listings.get(option) ??
      this.ask("firewall-cmd", ...this.options, option).then(parseSections);
    this.#listings.set(option, listing);
    return listing;
  }
}
