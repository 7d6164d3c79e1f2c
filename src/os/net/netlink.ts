/**
 * Manages interfaces and their addresses over rtnetlink(7), like `ip link` and `ip address` but
 * without starting a program. Changes require CAP_NET_ADMIN.
 *
 * @module
 */
import { formatIp, ipBytes } from "../../base/ip.ts";
import { ERRNO } from "../errno.ts";
import {
  type Attribute,
  decodeAttributes,
  decodeString,
  encodeMessage,
  nest,
  NLM_F,
  readU32,
  u32,
} from "./netlink_message.ts";
import { dump, failure, NETLINK, request } from "./netlink_socket.ts";

const AF_INET = 2;
const AF_INET6 = 10;
const RTM = { NEWADDR: 20, DELADDR: 21, GETADDR: 22, GETLINK: 18, SETLINK: 19 } as const;
const IFLA = {
  ADDRESS: 1,
  IFNAME: 3,
  MTU: 4,
  LINK: 5,
  MASTER: 10,
  LINKINFO: 18,
  IFALIAS: 20,
  AF_SPEC: 26,
  LINK_NETNSID: 37,
} as const;
/** The attributes of an interface that {@link listInterfaces} decodes. */
const LISTED = Object.values(IFLA).filter((type) => type !== IFLA.AF_SPEC);
const IFLA_INFO_KIND = 1;
/** The attribute inside AF_SPEC that holds the settings of `net.ipv4.conf.INTERFACE`, by number. */
const IFLA_INET_CONF = 1;
const PROMOTE_SECONDARIES = 20;
const IFA = {
  ADDRESS: 1,
  LOCAL: 2,
  LABEL: 3,
  BROADCAST: 4,
  CACHEINFO: 6,
  FLAGS: 8,
  RT_PRIORITY: 9,
} as const;
const IFF = { UP: 0x1, LOOPBACK: 0x8, RUNNING: 0x40 } as const;
const IFA_F = { SECONDARY: 0x01, NODAD: 0x02, DADFAILED: 0x08, TENTATIVE: 0x40 } as const;
const RT_SCOPE_HOST = 254;
const LIFETIME_FOREVER = 0xffffffff;

/** A network interface. */
export interface NetworkInterface {
  readonly index: number;
  readonly name: string;
  /** Link-layer address; undefined where there is none. */
  readonly mac: Uint8Array<ArrayBuffer> | undefined;
  readonly mtu: number;
  /** IFF_* bits. */
  readonly flags: number;
  /** True if the interface is administratively up. */
  readonly up: boolean;
  /** True if the interface is up and has a carrier. */
  readonly running: boolean;
  readonly loopback: boolean;
  /** The type of a virtual interface, such as `bridge` or `vlan`. */
  readonly kind?: string | undefined;
  /** The index of the bridge or bond of which it is a port. */
  readonly master?: number | undefined;
  /** The index of the interface on which it is built, if that is in the same namespace. */
  readonly parent?: number | undefined;
  /** The free text that `ip link` shows as its alias. */
  readonly alias?: string | undefined;
}

/** An address on an interface. */
export interface InterfaceAddress {
  readonly interfaceIndex: number;
  readonly family: 4 | 6;
  readonly address: string;
  readonly prefix: number;
  /** The remaining lifetimes in seconds, or Infinity for a permanent address. */
  readonly preferredLifetime: number;
  readonly validLifetime: number;
  /** When the address was added, in hundredths of a second since the boot. A renewal keeps it. */
  readonly created: number;
  /** The label of an IPv4 address, which is the interface's name by default. */
  readonly label: string | undefined;
  /**
   * True for an IPv4 address that was added after another one in the same subnet. Outgoing
   * connections use the first one.
   */
  readonly secondary: boolean;
  /** IPv6: duplicate address detection is not finished. */
  readonly tentative: boolean;
  /** IPv6: another machine has the address; this one must not use it. */
  readonly duplicate: boolean;
}

export interface AddAddressOptions {
  /** Seconds after which the kernel removes the address; a whole number. Default: never. */
  readonly validLifetime?: number;
  /**
   * The seconds after which the address is no longer used for new connections. The default is
   * `validLifetime`.
   */
  readonly preferredLifetime?: number;
  /** IPv6: let the kernel check for a duplicate first, during which the address is unusable. */
  readonly detectDuplicate?: boolean;
  /** The label of an IPv4 address, conventionally `INTERFACE:NAME`. It has at most 15 bytes. */
  readonly label?: string | undefined;
  /** The metric of the route to its network. */
  readonly metric?: number | undefined;
}

/** All interfaces of this network namespace. Throws an OsError. */
export function listInterfaces(): NetworkInterface[] {
  return dump(RTM.GETLINK, 16, "list interfaces").map((body) => {
    // struct ifinfomsg: family, pad, type (16 bit), index, flags, change.
    const view = new DataView(body.buffer, body.byteOffset);
    const attributes = decodeAttributes(body, 16, LISTED);
    const flags = view.getUint32(8, true);
    const mac = attributes.get(IFLA.ADDRESS);
    const mtu = attributes.get(IFLA.MTU);
    const info = attributes.get(IFLA.LINKINFO);
    const kind = info && decodeAttributes(info, 0, [IFLA_INFO_KIND]).get(IFLA_INFO_KIND);
    const alias = attributes.get(IFLA.IFALIAS);
    const master = attributes.get(IFLA.MASTER);
    const parent = attributes.has(IFLA.LINK_NETNSID) ? undefined : attributes.get(IFLA.LINK);
    return {
      index: view.getInt32(4, true),
      name: decodeString(attributes.get(IFLA.IFNAME) ?? new Uint8Array()),
      mac: mac === undefined || mac.length === 0 ? undefined : mac,
      mtu: mtu === undefined ? 0 : readU32(mtu),
      flags,
      up: (flags & IFF.UP) !== 0,
      running: (flags & IFF.RUNNING) !== 0,
      loopback: (flags & IFF.LOOPBACK) !== 0,
      kind: kind && decodeString(kind),
      master: master && readU32(master),
      parent: parent && readU32(parent),
      alias: alias && decodeString(alias),
    };
  });
}

/** The interface with this name; undefined if there is none. */
export function interfaceByName(name: string): NetworkInterface | undefined {
  return listInterfaces().find((candidate) => candidate.name === name);
}

/**
 * The IPv4 and IPv6 addresses of this network namespace. Throws an OsError.
 *
 * @param within lists only this address, or its network if a prefix is given, which is much faster
 */
export function listAddresses(within?: string, prefix = 128): InterfaceAddress[] {
  const wanted = within === undefined ? undefined : ipBytes(within);
  const start = wanted?.slice(0, prefix >> 3);
  const found: InterfaceAddress[] = [];
  for (const body of dump(RTM.GETADDR, 8, "list addresses")) {
    // struct ifaddrmsg: family, prefix length, flags, scope, index (32 bit).
    const family = body[0];
    if (family !== AF_INET && family !== AF_INET6) continue;
    if (start !== undefined && !mentions(body, start)) continue;
    const attributes = decodeAttributes(body, 8);
    // On a point-to-point link ADDRESS is the other end, LOCAL this one; IPv6 may lack LOCAL.
    const address = attributes.get(IFA.LOCAL) ?? attributes.get(IFA.ADDRESS);
    if (address === undefined || wanted && !sameNetwork(address, wanted, prefix)) continue;
    const flags = attributes.get(IFA.FLAGS);
    const bits = flags === undefined ? body[2]! : readU32(flags);
    const cache = attributes.get(IFA.CACHEINFO);
    const lifetime = (offset: number) => {
      const seconds = cache === undefined ? LIFETIME_FOREVER : readU32(cache, offset);
      return seconds === LIFETIME_FOREVER ? Infinity : seconds;
    };
    const label = attributes.get(IFA.LABEL);
    found.push({
      interfaceIndex: readU32(body, 4),
      family: family === AF_INET ? 4 : 6,
      address: formatIp(address),
      prefix: body[1]!,
      preferredLifetime: lifetime(0),
      validLifetime: lifetime(4),
      created: cache === undefined ? 0 : readU32(cache, 8),
      label: label === undefined ? undefined : decodeString(label),
      secondary: family === AF_INET && (bits & IFA_F.SECONDARY) !== 0,
      tentative: (bits & IFA_F.TENTATIVE) !== 0,
      duplicate: (bits & IFA_F.DADFAILED) !== 0,
    });
  }
  return found;
}

/** Whether an attribute may begin with these bytes. Attributes are aligned to four bytes. */
function mentions(body: Uint8Array, bytes: Uint8Array): boolean {
  for (let at = 0; at < body.length; at += 4) {
    let same = 0;
    while (same < bytes.length && body[at + same] === bytes[same]) same++;
    if (same === bytes.length) return true;
  }
  return false;
}

function addressHeader(ip: Uint8Array, prefix: number, interfaceIndex: number): Uint8Array {
  if (!Number.isInteger(prefix) || prefix < 0 || prefix > ip.length * 8) {
    throw new RangeError(`/${prefix} is not a valid prefix length for ${formatIp(ip)}`);
  }
  const header = new Uint8Array(8);
  header[0] = ip.length === 4 ? AF_INET : AF_INET6;
  header[1] = prefix;
  // Newer kernels accept addresses in 127.0.0.0/8 only with host scope.
  if (ip.length === 4 && ip[0] === 127) header[3] = RT_SCOPE_HOST;
  header.set(u32(interfaceIndex), 4);
  return header;
}

function broadcastOf(ip: Uint8Array, prefix: number): Uint8Array {
  return ip.map((byte, index) => byte | (0xff >> Math.min(8, Math.max(0, prefix - index * 8))));
}

/**
 * Adds an address to an interface, or updates its lifetimes if it exists. An address with a
 * lifetime expires if the agent dies and stops renewing it. Throws an OsError.
 */
export function addAddress(
  interfaceIndex: number,
  address: string,
  prefix: number,
  options: AddAddressOptions = {},
): void {
  const ip = ipBytes(address);
  const header = addressHeader(ip, prefix, interfaceIndex);
  const valid = options.validLifetime ?? LIFETIME_FOREVER;
  const preferred = options.preferredLifetime ?? valid;
  const lifetimes = new Uint8Array(16);
  lifetimes.set(u32(preferred), 0);
  lifetimes.set(u32(valid), 4);
  const attributes: Attribute[] = [
    [IFA.LOCAL, ip],
    [IFA.ADDRESS, ip],
    [IFA.CACHEINFO, lifetimes],
  ];
  if (ip.length === 4 && prefix < 31) {
    attributes.push([IFA.BROADCAST, broadcastOf(ip, prefix)]);
  }
  if (ip.length === 4 && options.label !== undefined) {
    attributes.push([IFA.LABEL, new TextEncoder().encode(`${options.label}\0`)]);
  }
  if (options.metric !== undefined) attributes.push([IFA.RT_PRIORITY, u32(options.metric)]);
  if (ip.length === 16 && options.detectDuplicate !== true) {
    attributes.push([IFA.FLAGS, u32(IFA_F.NODAD)]);
  }
  const what = `add address ${address}/${prefix} to interface ${interfaceIndex}`;
  const flags = NLM_F.CREATE | NLM_F.REPLACE;
  const { errno, text } = request(NETLINK.ROUTE, RTM.NEWADDR, flags, header, attributes, what);
  // EEXIST can occur despite REPLACE. The address is present, so this counts as success.
  if (errno !== 0 && errno !== ERRNO.EEXIST) throw failure(what, errno, text);
}

/**
 * Enables `promote_secondaries` on an interface. Without it, Linux removes all IPv4 addresses of a
 * subnet when the first one is deleted or expires. Throws an OsError.
 */
export function promoteSecondaries(interfaceIndex: number): void {
  const header = new Uint8Array(16);
  header.set(u32(interfaceIndex), 4);
  const settings = nest([[IFLA_INET_CONF, nest([[PROMOTE_SECONDARIES, u32(1)]])]]);
  const what = `set promote_secondaries of interface ${interfaceIndex}`;
  const attributes: Attribute[] = [[IFLA.AF_SPEC, nest([[AF_INET, settings]])]];
  const { errno, text } = request(NETLINK.ROUTE, RTM.SETLINK, 0, header, attributes, what);
  if (errno !== 0) throw failure(what, errno, text);
}

/**
 * Deletes an address, which can also delete others unless {@link promoteSecondaries} was called.
 * Returns false if the address or the interface does not exist. Throws an OsError.
 */
export function deleteAddress(interfaceIndex: number, address: string, prefix: number): boolean {
  const ip = ipBytes(address);
  const header = addressHeader(ip, prefix, interfaceIndex);
  const what = `delete address ${address}/${prefix} from interface ${interfaceIndex}`;
  const attributes: Attribute[] = [[IFA.LOCAL, ip], [IFA.ADDRESS, ip]];
  const { errno, text } = request(NETLINK.ROUTE, RTM.DELADDR, 0, header, attributes, what);
  if (errno === 0) return true;
  if (errno === ERRNO.EADDRNOTAVAIL || errno === ERRNO.ENODEV) return false;
  throw failure(what, errno, text);
}

/** Builds the message that deletes an address, for another process to send. */
export function addressDeletion(
  interfaceIndex: number,
  address: string,
  prefix: number,
): Uint8Array {
  const ip = ipBytes(address);
  const header = addressHeader(ip, prefix, interfaceIndex);
  return encodeMessage(RTM.DELADDR, NLM_F.REQUEST, 0, header, [[IFA.LOCAL, ip], [IFA.ADDRESS, ip]]);
}

/** Whether the first `prefix` bits of two addresses are equal. */
export function sameNetwork(a: Uint8Array, b: Uint8Array, prefix: number): boolean {
  if (a.length !== b.length) return false;
  for (let index = 0; index < a.length; index++) {
    const bits = Math.min(8, Math.max(0, prefix - index * 8));
    const mask = 0xff & ~(0xff >> bits);
    if ((a[index]! & mask) !== (b[index]! & mask)) return false;
  }
  return true;
}

/**
 * Chooses the interface for `address`/`prefix`, or returns undefined. In order of preference, it
 * has another address in that subnet, has the address itself, or has the smallest subnet that
 * contains the address (as needed for /32). Ties go to an interface that is up, then to an equal
 * prefix length, and then to the lowest index.
 */
export function findInterfaceFor(
  address: string,
  prefix: number,
  among: readonly NetworkInterface[] = listInterfaces(),
  addresses: readonly InterfaceAddress[] = listAddresses(),
): NetworkInterface | undefined {
  const ip = ipBytes(address);
  const interfaces = new Map(among.map((entry) => [entry.index, entry]));
  let best: { readonly rank: number; readonly entry: NetworkInterface } | undefined;
  for (const other of addresses) {
    const entry = interfaces.get(other.interfaceIndex);
    const rank = entry === undefined ? Infinity : rankOf(entry, other, ip, prefix);
    if (entry === undefined || rank === Infinity) continue;
    if (
      best === undefined || rank < best.rank ||
      (rank === best.rank && entry.index < best.entry.index)
    ) {
      best = { rank, entry };
    }
  }
  return best?.entry;
}

/**
 * Ranks an interface that has the address `other` as a place for `ip`. Lower is better, and
 * Infinity means unsuitable.
 */
function rankOf(
  { up, loopback }: NetworkInterface,
  other: InterfaceAddress,
  ip: Uint8Array,
  prefix: number,
): number {
  const its = ipBytes(other.address);
  const isItself = sameNetwork(its, ip, 8 * ip.length);
  if (sameNetwork(its, ip, prefix)) {
    // Rank the loopback interface last, because direct routing puts the address there on every
    // machine.
    const last = isItself && loopback ? 1_000 : 0;
    return last + (isItself ? 4 : 0) + (up ? 0 : 2) + (other.prefix === prefix ? 0 : 1);
  }
  return sameNetwork(its, ip, other.prefix) ? (up ? 10 : 500) + 128 - other.prefix : Infinity;
}
