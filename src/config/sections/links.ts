/**
 * Reads the heartbeat links of all nodes: UDP addresses on shared networks, and serial cables
 * between two nodes.
 *
 * @module
 */

import { parseIp } from "../values/address.ts";
import type { Claims } from "../values/claims.ts";
import type { Place, Problems } from "../syntax/problem.ts";
import { fail, type Field, type Reader, text } from "../syntax/schema.ts";
import type { LinkConfig, SerialLinkConfig, UdpLinkConfig } from "../types.ts";
import { formatEndpoint } from "../../base/ip.ts";
import { boundAddressOf, publicEndOf } from "../constraints/link_addresses.ts";
import { udpTable, udpUrl } from "./udp_link.ts";

/** The supported serial speeds in bits per second. Lower speeds are too slow for heartbeats. */
const SPEEDS = [9600, 19200, 38400, 57600, 115_200, 230_400, 460_800, 921_600];
const DEFAULT_SPEED = 115_200;
const FORMS = "udp://HOST:PORT or serial:/dev/ttyS0";

/** Reads a link of the form `udp://HOST:PORT` or `serial:DEVICE`, or a table. */
export const link: Reader<LinkConfig> = (value, problems) => {
  if (value.kind === "table") return udpTable(value, problems);
  const address = text(value, problems);
  if (address === undefined) return undefined;
  if (address.startsWith("serial:")) {
    const read = serial(address);
    return typeof read === "string" ? fail(value, read, problems) : read;
  }
  if (!address.startsWith("udp://")) {
    return fail(value, `${JSON.stringify(address)} is not a link; write ${FORMS}`, problems);
  }
  return udpUrl(value, problems);
};

/**
 * Parses `serial:DEVICE` or `serial:DEVICE,SPEED`, the notation of kernel consoles. A string result
 * is an error message.
 */
function serial(address: string): SerialLinkConfig | string {
  const [device = "", speed, ...rest] = address.slice("serial:".length).split(",");
  if (!device.startsWith("/dev/") || rest.length > 0) {
    return `${JSON.stringify(address)} is not a valid serial link; write serial:/dev/ttyS0, or ` +
      "serial:/dev/ttyS0,57600 for a different speed";
  }
  const known = speed === undefined ? DEFAULT_SPEED : SPEEDS.find((each) => `${each}` === speed);
  if (known === undefined) {
    return `${speed} is not a supported serial speed; write one of ${SPEEDS.join(", ")}`;
  }
  return { address, device, speed: known };
}

/** The network or cable that connects the links at the same position in each node's list. */
interface Path {
  readonly first: LinkConfig;
  readonly at: Place;
  /** The number of nodes that have a link at this position. */
  count: number;
  /** The first of those links that is roaming. */
  roaming?: Place;
}

/** Checks the links of the nodes against each other. */
export class LinkPlan {
  readonly #claims: Claims;
  readonly #problems: Problems;
  /** The paths, by their position in `links`. */
  readonly #paths = new Map<number, Path>();

  constructor(claims: Claims, problems: Problems) {
    this.#claims = claims;
    this.#problems = problems;
  }

  /** Adds the links of a node, and checks them against those of the earlier nodes. */
  add(links: readonly Field<LinkConfig>[], isWitness: boolean): void {
    this.#checkBindings(links, isWitness);
    this.#checkOrder(links);
    const places = new Map<string, Place>();
    for (const [index, { value, at }] of links.entries()) {
      if ("device" in value) this.#checkDevice(value, at, places);
      else this.#checkAddress(value, at, places);
      const path: Path = this.#paths.get(index) ?? { first: value, at, count: 0 };
      this.#paths.set(index, path);
      path.count++;
      const problem = mismatch(value, path) ?? secondRoaming(value, at, path);
      if (problem !== null) this.#problems.error(at, problem);
    }
  }

  /** Reports serial cables with only one end. Call it after all nodes have been added. */
  checkCables(): void {
    for (const { first, at, count } of this.#paths.values()) {
      if (!("device" in first) || count > 1) continue;
      this.#problems.error(
        at,
        "no other node has the other end of this serial cable; add a serial link at the same " +
          "position in that node's links",
      );
    }
  }

  #checkAddress(link: UdpLinkConfig, at: Place, hosts: Map<string, Place>): void {
    const end = publicEndOf(link);
    // Machines behind different routers may bind the same private address, so it is not claimed.
    if (end === null) return;
    const { host } = end;
    const first = this.#claims.claim(`address ${formatEndpoint(end)}`, at, this.#problems);
    for (const each of new Set([host, link.host])) this.#claims.note(`host ${each}`, at);
    const same = hosts.get(host);
    if (first && same !== undefined) {
      this.#problems.warning(
        at,
        `${same.key} has the same IP address, so both links would fail together; use an ` +
          "address on a second network",
      );
    }
    hosts.set(host, at);
  }

  #checkBindings(links: readonly Field<LinkConfig>[], isWitness: boolean): void {
    for (const [index, { value, at }] of links.entries()) {
      const rival = links.slice(0, index).find((other) => bindSamePort(other.value, value));
      if (rival !== undefined) {
        this.#problems.error(
          at,
          `${rival.at.key} binds the same local port; give each link its own port or bind address`,
        );
      } else if (!isWitness && "host" in value && boundAddressOf(value) === null) {
        this.#problems.warning(
          at,
          "this link is bound to no particular address, so its heartbeats cannot show whether the " +
            'node reaches its clients; write the link as a table with bind = "ADDRESS"',
        );
      }
    }
  }

  /** The file has no netmasks, so only two links that fit each other's position are reported. */
  #checkOrder(links: readonly Field<LinkConfig>[]): void {
    const fits = (link: number, position: number) =>
      areNeighbours(links[link]!.value, this.#paths.get(position)?.first);
    for (const [one, { at }] of links.entries()) {
      const other = links.findIndex((_, other) =>
        other > one && fits(one, other) && fits(other, one) && !fits(one, one)
      );
      if (other < 0) continue;
      this.#problems.warning(
        at,
        `this link seems to be on the network of ${this.#paths.get(other)!.at.key}, but it is ` +
          `connected to ${this.#paths.get(one)!.at.key}, which has the same position; list the ` +
          "networks in the same order on every node",
      );
    }
  }

  #checkDevice({ device }: SerialLinkConfig, at: Place, devices: Map<string, Place>): void {
    const same = devices.get(device);
    if (same !== undefined) {
      this.#problems.error(
        at,
        `${same.key} already uses ${device}; specify a different serial device`,
      );
    }
    devices.set(device, at);
  }
}

/**
 * Returns the reason why a link cannot connect to the first link at the same position, or null if
 * it can.
 */
function mismatch(link: LinkConfig, { first, at, count }: Path): string | null {
  if ("device" in link && "device" in first) {
    if (count > 2) {
      return `a serial cable connects only two nodes, and ${at.key} is already connected to ` +
        "another node; remove this link";
    }
    if (link.speed === first.speed) return null;
    return `this link runs at ${link.speed} bit/s, but ${at.key} runs at ${first.speed} bit/s; ` +
      "both ends must use the same speed";
  }
  if ("device" in link || "device" in first) {
    const [here, there] = "device" in link
      ? ["a serial link", "a UDP link"]
      : ["a UDP link", "a serial link"];
    return `this is ${here}, but ${at.key} is ${there}; links at the same position are connected ` +
      "to each other, so list serial links after the UDP links that all nodes have";
  }
  const [here, there] = [link, first].map(({ host }) => parseIp(host)!.family);
  if (here === there) return null;
  const fix = [link, first].some(({ host }) => host === "0.0.0.0")
    ? ', and a host name or a roaming link uses IPv6 only with bind = "::"'
    : "";
  return `this is IPv${here}, but ${at.key} is IPv${there}; links at the same position must be ` +
    `on the same network${fix}`;
}

/** Whether two links are reached in the same /24 of IPv4, or the same /64 of IPv6. */
function areNeighbours(one: LinkConfig, other: LinkConfig | undefined): boolean {
  const [here, there] = [one, other].map((link) => {
    const ip = link && "host" in link ? parseIp(publicEndOf(link)?.host ?? "") : undefined;
    return ip?.bytes.slice(0, ip.family === 4 ? 3 : 8).join();
  });
  return here !== undefined && here === there;
}

function secondRoaming(link: LinkConfig, at: Place, path: Path): string | null {
  if ("device" in link || link.reachedAt !== null) return null;
  path.roaming ??= at;
  if (path.roaming === at) return null;
  return `${path.roaming.key} is also roaming, so these two nodes could not find each other; ` +
    "give one of them a url, or list their private addresses if they are behind the same router";
}

/** Two links without a separate local address are already compared by their claims. */
function bindSamePort(one: LinkConfig, other: LinkConfig): boolean {
  if ("device" in one || "device" in other || one.port !== other.port) return false;
  if (one.reachedAt === undefined && other.reachedAt === undefined) return false;
  // An IPv6 wildcard also occupies the port for IPv4.
  const covers = (wide: string, host: string) =>
    wide === host || wide === "::" || wide === "0.0.0.0" && !host.includes(":");
  return covers(one.host, other.host) || covers(other.host, one.host);
}
