/**
 * Checks whether an address responds to echo requests (ICMP, RFC 792, and ICMPv6, RFC 4443). It
 * uses a raw socket, which requires CAP_NET_RAW, or a ping socket if net.ipv4.ping_group_range
 * includes the process's group.
 *
 * @module
 */
import { ipBytes } from "../../base/ip.ts";
import { ERRNO } from "../errno.ts";
import { check, closeQuietly, lastErrno, libc, throwErrno } from "../libc.ts";
import { encodeInetSockaddr } from "./sockets.ts";

const AF_INET = 2;
const AF_INET6 = 10;
const SOCK_DGRAM = 2;
const SOCK_RAW = 3;
const SOCK_CLOEXEC = 0o2000000;
const SOCK_NONBLOCK = 0o4000;
const IPPROTO_ICMP = 1;
const IPPROTO_ICMPV6 = 58;
const SOL_RAW = 255;
const ICMP_FILTER = 1;
const ICMP6_FILTER = 1;
const TOKEN_BYTES = 8;
const MESSAGE_BYTES = 8 + TOKEN_BYTES + 4;

/** The echo message types of ICMP and ICMPv6. */
const TYPES = {
  4: { request: 8, reply: 0 },
  6: { request: 128, reply: 129 },
} as const;

const IP_HEADER = { 4: 20, 6: 40 } as const;

/**
 * Sends echo requests to addresses of one family, and receives only the replies to its own
 * requests.
 */
export class EchoSocket {
  readonly #family: 4 | 6;
  readonly #fd: number;
  /** True for a raw IPv4 socket, whose received packets include the IP header. */
  readonly #hasHeader: boolean;
  readonly #token: Uint8Array;
  readonly #buffer = new Uint8Array(2048);
  #closed = false;

  /**
   * @param token eight bytes that identify the replies to this socket
   * @throws {OsError} EPERM or EACCES if neither a raw socket nor a ping socket is permitted
   */
  constructor(family: 4 | 6, token: Uint8Array) {
    if (token.length !== TOKEN_BYTES) throw new RangeError(`a token has ${TOKEN_BYTES} bytes`);
    this.#family = family;
    this.#token = token;
    const domain = family === 4 ? AF_INET : AF_INET6;
    const protocol = family === 4 ? IPPROTO_ICMP : IPPROTO_ICMPV6;
    const flags = SOCK_CLOEXEC | SOCK_NONBLOCK;
    let fd = libc.socket(domain, SOCK_RAW | flags, protocol);
    this.#hasHeader = fd >= 0 && family === 4;
    if (fd >= 0) passRepliesOnly(fd, family);
    else fd = check(libc.socket(domain, SOCK_DGRAM | flags, protocol), "socket", "ICMP");
    this.#fd = fd;
  }

  /**
   * Sends one request. Returns false if it cannot be sent, for example without a route, which
   * callers can treat as a loss.
   *
   * @param number a value from 0 to 2^32 - 1 that the reply echoes
   * @param packet the size to which the IP packet, and therefore the reply, is padded
   */
  send(host: string, number: number, packet = 0): boolean {
    const length = Math.max(MESSAGE_BYTES, packet - IP_HEADER[this.#family]);
    const message = encodeEchoRequest(this.#family, number, this.#token, length);
    const sockaddr = encodeInetSockaddr(host, 0);
    return libc.sendto(this.#fd, message, message.length, 0, sockaddr, sockaddr.length) >= 0;
  }

  /** Returns the request number in the next reply, or undefined if none is waiting. */
  receive(): number | undefined {
    for (;;) {
      const size = libc.recvfrom(this.#fd, this.#buffer, this.#buffer.length, 0, null, null);
      if (size < 0) {
        const errno = lastErrno();
        if (errno === ERRNO.EAGAIN) return undefined;
        if (errno === ERRNO.EINTR) continue;
        // A ping socket also reports ICMP errors. They only mean that a reply will not arrive.
        if (errno === ERRNO.EHOSTUNREACH || errno === ERRNO.ECONNREFUSED) continue;
        // A router has reported that a request exceeded the path MTU.
        if (errno === ERRNO.EMSGSIZE) continue;
        throwErrno("recvfrom", "ICMP");
      }
      const packet = this.#buffer.subarray(0, size);
      const start = this.#hasHeader ? (packet[0]! & 0x0f) * 4 : 0;
      const number = decodeEchoReply(this.#family, packet.subarray(start), this.#token);
      if (number !== undefined) return number;
    }
  }

  /** Closes the socket. A second call does nothing. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    closeQuietly(this.#fd);
  }
}

/** Returns the IP version of an address that has already been validated. */
export function familyOf(host: string): 4 | 6 {
  return ipBytes(host).length === 4 ? 4 : 6;
}

/**
 * Encodes an echo request. The kernel fills in the ICMPv6 checksum and, for a ping socket, the
 * identifier.
 */
export function encodeEchoRequest(
  family: 4 | 6,
  number: number,
  token: Uint8Array,
  length = MESSAGE_BYTES,
): Uint8Array<ArrayBuffer> {
  // The length must be even, because the checksum is computed over 16-bit words.
  const message = new Uint8Array(length - length % 2);
  const view = new DataView(message.buffer);
  message[0] = TYPES[family].request;
  view.setUint16(6, number & 0xffff);
  message.set(token, 8);
  view.setUint32(8 + TOKEN_BYTES, number);
  if (family === 4) view.setUint16(2, internetChecksum(message));
  return message;
}

/**
 * Returns the request number if the message is an echo reply with this token, and otherwise
 * undefined.
 */
export function decodeEchoReply(
  family: 4 | 6,
  message: Uint8Array,
  token: Uint8Array,
): number | undefined {
  if (message.length < MESSAGE_BYTES || message[0] !== TYPES[family].reply) return undefined;
  for (let i = 0; i < TOKEN_BYTES; i++) if (message[8 + i] !== token[i]) return undefined;
  const view = new DataView(message.buffer, message.byteOffset, message.byteLength);
  return view.getUint32(8 + TOKEN_BYTES);
}

/** Computes the RFC 1071 checksum of an even number of bytes. */
export function internetChecksum(bytes: Uint8Array): number {
  let sum = 0;
  for (let i = 0; i < bytes.length; i += 2) sum += (bytes[i]! << 8) | bytes[i + 1]!;
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  return ~sum & 0xffff;
}

/** Installs a filter, without which a raw socket receives all of the machine's ICMP messages. */
function passRepliesOnly(fd: number, family: 4 | 6): void {
  const { reply } = TYPES[family];
  if (family === 4) {
    const blocked = new Uint32Array([~(1 << reply)]);
    check(libc.setsockopt(fd, SOL_RAW, ICMP_FILTER, blocked, 4), "setsockopt", "ICMP_FILTER");
    return;
  }
  const blocked = new Uint32Array(8).fill(0xffff_ffff);
  blocked[reply >> 5]! &= ~(1 << (reply & 31));
  check(
    libc.setsockopt(fd, IPPROTO_ICMPV6, ICMP6_FILTER, blocked, 32),
    "setsockopt",
    "ICMP6_FILTER",
  );
}
