/** Reads the hosts of a DRBD resource, with their disks and the connections between them. */

import { parseEndpoint, parseIp } from "../../config/values/address.ts";
import type { Draft, NodeDraft } from "../result/draft.ts";
import { effective, type Item } from "../tree/item.ts";
import { refuseValue, takeInteger } from "../tree/values.ts";

/** One volume as one host has it. */
export interface Disk {
  /** The DRBD device, such as `/dev/drbd0`. */
  readonly device: string;
  /** The path that the file gives, which can be a link such as `/dev/drbd_data`. */
  readonly path: string;
  /** The backing disk, or undefined on a diskless host. */
  readonly disk: string | undefined;
  /** The statements that apply to it, from the most general to the most specific. */
  readonly statements: readonly Item[];
}

/** An `on` or `floating` section. */
export interface Host {
  readonly section: Item;
  readonly node: NodeDraft;
  /** `HOST:PORT`, if the section has one. */
  readonly address: string | undefined;
  /** The host's volumes by their number. */
  readonly disks: ReadonlyMap<number, Disk>;
}

const DEFAULT_PORT = 7788;

/** The hosts of a resource, in the order of the file. */
export function hostsOf(resource: Item, draft: Draft): Host[] {
  return resource.all("on", "floating").map((section) => {
    const own = section.name === "on" ? effective(section.children, "address") : section;
    const address = own && takeEndpoint(own, 0);
    const node = section.name === "on"
      ? draft.node(section.takeValue(), section)
      : address && draft.nodeAt(hostOf(address)) || draft.placeholder(section);
    if (address !== undefined) node.addresses.add(hostOf(address));
    return { section, node, address, disks: disksOf([resource, section]) };
  });
}

/** The volumes that these sections define. A later section overrides an earlier one. */
export function disksOf(sections: readonly Item[]): ReadonlyMap<number, Disk> {
  const volumes = new Map<number, readonly Item[]>();
  const shared = sections.flatMap(({ children }) => children).filter((it) => it.name !== "volume");
  for (const volume of sections.flatMap((section) => section.all("volume"))) {
    const number = takeInteger(volume);
    volumes.set(number, [...volumes.get(number) ?? shared, ...volume.children]);
  }
  if (volumes.size === 0) volumes.set(0, shared);
  return new Map([...volumes].map(([number, statements]) => {
    const disk = effective(statements, "disk")?.takeValue();
    const names = deviceOf(effective(statements, "device"), number);
    return [number, { ...names, disk: disk === "none" ? undefined : disk, statements }];
  }));
}

/** `device [PATH] [minor NUMBER]`. */
function deviceOf(item: Item | undefined, number: number): Pick<Disk, "device" | "path"> {
  const { args = [] } = item ?? {};
  const at = args.indexOf("minor");
  const given = at === 0 ? undefined : args[0];
  const minor = at < 0 ? /(?<!\d)\d+$/.exec(given ?? `${number}`)?.[0] : args[at + 1];
  if (!/^\d{1,15}$/.test(minor ?? "")) {
    refuseValue(item!, 'a device such as /dev/drbd0 or "minor 0"');
  }
  item?.takeAt(0, at, at + 1);
  return { device: `/dev/drbd${minor}`, path: given ?? `/dev/drbd${minor}` };
}

/** Translates `[FAMILY] ADDRESS[:PORT]`, which begins at this argument. */
function takeEndpoint(item: Item, from: number): string | undefined {
  const hasFamily = /^(ipv[46]|ssocks|sdp|sci)$/.test(item.args[from] ?? "");
  if (item.args[from]?.startsWith("ipv")) item.takeAt(from);
  const at = from + Number(hasFamily);
  const text = item.takeAt(at).args[at] ?? "";
  const whole = /:\d+$/.test(text) ? text : `${text}:${DEFAULT_PORT}`;
  const ip = parseIp(hostOf(whole)) ?? refuseValue(item, "an IP address with a port");
  const read = parseEndpoint(whole);
  if ("value" in read && ip.bytes[0] !== 127) return read.value.text;
  item.requires("other nodes cannot reach this address, so the replica uses the node's first link");
  return undefined;
}

function hostOf(endpoint: string): string {
  return endpoint.replace(/:\d+$/, "").replace(/^\[|\]$/g, "");
}

/** The connections between the two hosts that keep their replicas. */
export interface Connections {
  readonly sections: readonly Item[];
  /** `HOST:PORT` of each path, for the hosts to which the connections give addresses. */
  readonly addresses: ReadonlyMap<Host, readonly string[]>;
}

/** Reads all connections. The addresses of all hosts become known, for their links. */
export function connectionsOf(
  resource: Item,
  hosts: readonly Host[],
  pair: readonly Host[],
): Connections {
  const sections: Item[] = [];
  const addresses = new Map<Host, string[]>();
  const named = (name: string, item: Item) =>
    hosts.find(({ section }) => section.value === name) ??
      item.refuse(`resource ${resource.value} has no section "on ${name}"`);
  for (const connection of resource.all("connection", "connection-mesh")) {
    const parts = [connection.take(1), ...connection.all("path").map((path) => path.take())];
    const ends = parts.flatMap((part) => part.all("host")).map((item) => {
      const host = named(item.takeValue(), item);
      return { host, address: endOf(item, host) };
    });
    const members = [
      ...ends.map(({ host }) => host),
      ...connection.all("hosts").flatMap((it) => it.take(Infinity).args.map((n) => named(n, it))),
    ];
    if (!pair.every((host) => members.includes(host))) {
      for (const section of connection.children.filter(({ name }) => name === "net")) {
        section.lose("this connection leads to a node that stores no replica", "difference");
      }
      continue;
    }
    sections.push(connection);
    for (const { host, address } of ends) {
      if (address !== undefined) addresses.set(host, [...addresses.get(host) ?? [], address]);
    }
  }
  return { sections, addresses };
}

/** `host NAME [address [FAMILY] ADDRESS] [port PORT] [via …]`. */
function endOf(item: Item, { node, address: own }: Host): string | undefined {
  const { args } = item;
  let address = own;
  if (args[1] === "address") address = takeEndpoint(item.takeAt(1), 2);
  else if (args[1] === "port") address = own?.replace(/\d+$/, takePort(item));
  if (address !== undefined) node.addresses.add(hostOf(address));
  const via = args.indexOf("via");
  if (via >= 0) {
    item.take(Infinity).requires(
      args[via + 1] === "outside-address"
        ? "the nodes are behind NAT, but bascule uses the same address to listen and to connect. " +
          "The nodes must reach each other at their own addresses, for example through a VPN"
        : "DRBD Proxy is not used, so the replicas must reach each other directly",
    );
  }
  return address;
}

function takePort(host: Item): string {
  const port = host.takeAt(1, 2).args[2] ?? "";
  return /^\d{1,5}$/.test(port) ? port : refuseValue(host, "given a port number");
}
