/**
 * Has the other end of a TCP connection look whether this end is still there.
 *
 * Linux answers a segment that fits nowhere with one that says what it expects (RFC 9293, 3.10.7.4). If the
 * address has come to this machine and the connection has not, the kernel here answers that with a reset, and
 * the other end knows. A connection that lives is not hurt by it.
 *
 * @module
 */
import { parseIp } from "./address.ts";
import { ERRNO } from "../errno.ts";
import { transportChecksum } from "./frames.ts";
import { check, closeQuietly, lastErrno, libc, throwErrno } from "../libc.ts";
import { type ConnectionEnds, encodeInetSockaddr } from "./sockets.ts";

const SOCK_RAW = 3;
const SOCK_CLOEXEC = 0o2000000;
const SOCK_NONBLOCK = 0o4000;
const IPPROTO_TCP = 6;
const HEADER_BYTES = 20;
const ACK = 0x10;

/** A segment from the local end, without data, that acknowledges nothing that was ever sent. */
export function strayAcknowledgement({ local, peer }: ConnectionEnds): Uint8Array<ArrayBuffer> {
  const segment = new Uint8Array(HEADER_BYTES);
  const view = new DataView(segment.buffer);
  view.setUint16(0, local.port);
  view.setUint16(2, peer.port);
  segment[12] = (HEADER_BYTES / 4) << 4;
  segment[13] = ACK;
  const [from, to] = [parseIp(local.host), parseIp(peer.host)];
  view.setUint16(16, transportChecksum(IPPROTO_TCP, from, to, segment));
  return segment;
}

/**
 * Prompts the other end. False: the local address is not on this machine. Throws an OsError, EPERM without
 * CAP_NET_RAW.
 */
export function promptPeer(ends: ConnectionEnds): boolean {
  const { local, peer } = ends;
  const from = encodeInetSockaddr(local.host, 0);
  const kind = SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK;
  const fd = check(libc.socket(from[0]!, kind, IPPROTO_TCP), "socket", "raw TCP");
  try {
    if (libc.bind(fd, from, from.length) < 0) {
      if (lastErrno() === ERRNO.EADDRNOTAVAIL) return false;
      throwErrno("bind", local.host);
    }
    const segment = strayAcknowledgement(ends);
    const to = encodeInetSockaddr(peer.host, 0);
    // Whoever cannot be reached now may be the next time.
    libc.sendto(fd, segment, segment.length, 0, to, to.length);
    return true;
  } finally {
    closeQuietly(fd);
  }
}
