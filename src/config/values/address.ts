/**
 * Parses IP addresses, prefixes and `HOST:PORT` endpoints. Host names are not resolved, because a
 * DNS outage must not prevent a cluster from starting. Only heartbeat links accept names.
 *
 * @module
 */

import { formatIp, parseIpv4, parseIpv6 } from "../../base/ip.ts";
import { quote } from "../../base/quote.ts";
import type { IpNetwork } from "../types.ts";

/** An IP address. */
export interface IpAddress {
  readonly family: 4 | 6;
  /** The 4 or 16 bytes of the address, in network order. */
  readonly bytes: readonly number[];
  /** Canonical text: dotted decimal, or RFC 5952. */
  readonly text: string;
}

/** An IP address with a port. */
export interface Endpoint {
  readonly ip: IpAddress;
  readonly port: number;
  /** Canonical text: `192.0.2.1:6940` or `[2001:db8::1]:6940`. */
  readonly text: string;
}

/** A host address with the prefix length of its network. */
export interface IpPrefix {
  readonly ip: IpAddress;
  readonly prefix: number;
}

/** A parsed value or an error message. */
export type Read<T> = { readonly value: T } | { readonly error: string };

/** Reads an IPv4 (dotted decimal, no leading zeros) or IPv6 (RFC 4291, no zone) address. */
export function parseIp(text: string): IpAddress | undefined {
  const bytes = parseIpv4(text) ?? parseIpv6(text);
  if (bytes === undefined) return undefined;
  return { family: bytes.length === 4 ? 4 : 6, bytes: [...bytes], text: formatIp(bytes) };
}

/**
 * Parses `HOST:PORT`, where HOST is an IPv4 address or an IPv6 address in brackets. A wildcard
 * address is accepted only with `any`.
 */
export function parseEndpoint(text: string, { any = false } = {}): Read<Endpoint> {
  const match = /^(?:\[([^\]]*)\]|([^:[\]]*)):(\d{1,5})$/.exec(text);
  if (match === null) {
    const hint = parseIp(text)?.family === 6
      ? `[${text}]:PORT`
      : "192.0.2.1:6940 or [2001:db8::1]:6940";
    return { error: `${quote(text)} is not HOST:PORT; write ${hint}` };
  }
  const [, bracketed, plain, portText = ""] = match;
  const host = bracketed ?? plain ?? "";
  const ip = parseIp(host);
  if (ip === undefined || (ip.family === 6) !== (bracketed !== undefined)) {
    const fix = host.includes("%")
      ? "zones are not supported; write a global address"
      : "host names are not resolved; write the IP address";
    if (/^[\d.]+$/.test(host)) return { error: `${quote(host)} is not an IP address; correct it` };
    return { error: `${quote(host)} is not an IP address, and ${fix}` };
  }
  const port = Number(portText);
  if (port < 1 || port > 65535) return { error: `port ${portText} is not between 1 and 65535` };
  const unusable = any && isUnspecified(ip) ? undefined : whyNoHost(ip);
  if (unusable !== undefined) {
    return { error: `${ip.text} ${unusable}; write the node's own address` };
  }
  const canonical = ip.family === 4 ? `${ip.text}:${port}` : `[${ip.text}]:${port}`;
  return { value: { ip, port, text: canonical } };
}

/** Reads `NETWORK/PREFIX`, or a single address, which is treated as a /32 or /128 network. */
export function parseNetwork(text: string): Read<IpNetwork> {
  const slash = text.indexOf("/");
  const ip = parseIp(slash < 0 ? text : text.slice(0, slash));
  if (ip === undefined) {
    return { error: `${quote(text)} is not NETWORK/PREFIX; write for example 192.0.2.0/24` };
  }
  const bits = ip.bytes.length * 8;
  if (slash < 0) return { value: { bytes: ip.bytes, prefix: bits } };
  const prefixText = text.slice(slash + 1);
  const prefix = /^\d{1,3}$/.test(prefixText) ? Number(prefixText) : NaN;
  if (!(prefix >= 0 && prefix <= bits)) {
    return {
      error: `prefix length ${quote(prefixText)} is not between 0 and ${bits} (IPv${ip.family})`,
    };
  }
  const network = networkBytes(ip.bytes, prefix);
  if (network.some((byte, index) => byte !== ip.bytes[index])) {
    const whole = formatIp(network);
    return { error: `${quote(text)} is a host address, not a network; write ${whole}/${prefix}` };
  }
  return { value: { bytes: network, prefix } };
}

/** Formats a network in CIDR notation, such as `192.0.2.0/24`. */
export function formatNetwork({ bytes, prefix }: IpNetwork): string {
  return `${formatIp(bytes)}/${prefix}`;
}

/** Whether a network contains the address with these 4 or 16 bytes. */
export function inNetwork(bytes: readonly number[], network: IpNetwork): boolean {
  if (bytes.length !== network.bytes.length) return false;
  const masked = networkBytes(bytes, network.prefix);
  return networkBytes(network.bytes, network.prefix).every((byte, at) => byte === masked[at]);
}

/** Whether an address is in 127.0.0.0/8 or is ::1. */
export function isLoopback(ip: IpAddress): boolean {
  return ip.family === 4 ? ip.bytes[0] === 127 : ip.text === "::1";
}

/** Whether an address is the wildcard `0.0.0.0` or `::`. */
export function isUnspecified(ip: IpAddress): boolean {
  return ip.bytes.every((byte) => byte === 0);
}

/** The bytes of the network that contains an address. */
export function networkBytes(bytes: readonly number[], prefix: number): number[] {
  return bytes.map((byte, index) => {
    const bits = Math.min(8, Math.max(0, prefix - index * 8));
    return byte & (0xff << (8 - bits)) & 0xff;
  });
}

/** Parses the `ADDRESS/PREFIX` of a host. Network and broadcast addresses are rejected. */
export function parsePrefix(text: string, hasInterface = false): Read<IpPrefix> {
  const slash = text.indexOf("/");
  const ip = parseIp(slash < 0 ? text : text.slice(0, slash));
  if (ip === undefined) {
    return { error: `${quote(text)} is not ADDRESS/PREFIX; write for example 192.0.2.3/24` };
  }
  const bits = ip.bytes.length * 8;
  const prefixText = slash < 0 ? "" : text.slice(slash + 1);
  if (prefixText === "") {
    const usual = ip.family === 4 ? 24 : 64;
    return { error: `${quote(text)} has no prefix length; write for example ${ip.text}/${usual}` };
  }
  const prefix = /^\d{1,3}$/.test(prefixText) ? Number(prefixText) : NaN;
  if (!(prefix >= 1 && prefix <= bits)) {
    return {
      error: `prefix length ${quote(prefixText)} is not between 1 and ${bits} (IPv${ip.family})`,
    };
  }
  if (isLinkLocal(ip) && !hasInterface) {
    const fix = `{ kind = "ip", address = "${ip.text}/${prefix}", interface = "eth0" }`;
    return {
      error: `${ip.text} is link-local, so it requires an interface; write ${fix}`,
    };
  }
  const unusable = (isLinkLocal(ip) ? undefined : whyNoHost(ip)) ?? whyNoHostIn(ip, prefix);
  if (unusable !== undefined) return { error: `${ip.text} ${unusable}; choose a host address` };
  return { value: { ip, prefix } };
}

/** Returns the reason why an address can never be assigned to a host, or undefined if it can. */
export function whyNoHost(ip: IpAddress): string | undefined {
  const [first = 0] = ip.bytes;
  if (isUnspecified(ip)) return "is the unspecified address";
  if (ip.bytes.every((byte) => byte === 255)) return "is the broadcast address";
  if (ip.family === 4) {
    if (first === 0) return "is in 0.0.0.0/8, which no host can have";
    if (first >= 224 && first < 240) return "is a multicast address";
    if (first >= 240) return "is in the reserved range 240.0.0.0/4";
    return undefined;
  }
  if (first === 0xff) return "is a multicast address";
  const mapped = ip.bytes.slice(0, 10).every((byte) => byte === 0) &&
    ip.bytes[10] === 0xff && ip.bytes[11] === 0xff;
  if (mapped) return `is the IPv4-mapped form of ${ip.bytes.slice(12).join(".")}`;
  if (isLinkLocal(ip)) {
    return "is link-local and cannot be used without a zone";
  }
  return undefined;
}

/** Whether an address is in fe80::/10 (RFC 4291 §2.5.6). */
export function isLinkLocal({ family, bytes: [first, second = 0] }: IpAddress): boolean {
  return family === 6 && first === 0xfe && (second & 0xc0) === 0x80;
}

/**
 * Returns the reason why an address is reserved within its network (RFC 919, 3021, 4291 §2.6.1).
 */
function whyNoHostIn(ip: IpAddress, prefix: number): string | undefined {
  const hostBits = ip.bytes.length * 8 - prefix;
  if (hostBits < 2) return undefined;
  const host = ip.bytes.map((byte, index) => {
    const networkBits = Math.min(8, Math.max(0, prefix - index * 8));
    return { byte, mask: 0xff >> networkBits };
  });
  if (host.every(({ byte, mask }) => (byte & mask) === 0)) {
    return ip.family === 4
      ? `is the network address of its /${prefix}`
      : `is the subnet-router anycast address of its /${prefix}`;
  }
  if (ip.family === 4 && host.every(({ byte, mask }) => (byte & mask) === mask)) {
    return `is the broadcast address of its /${prefix}`;
  }
  return undefined;
}
