/**
 * Prompts the remote end of a TCP connection to check whether the local end still exists.
 *
 * Linux answers an unacceptable segment with an acknowledgement of the sequence number that it
 * expects (RFC 9293, 3.10.7.4). If the address has moved to this machine without the connection,
 * the local kernel answers that acknowledgement with a reset, and the remote end learns that the
 * connection is gone. A working connection is not affected.
 *
 * @module
 */
import { ipBytes } from "../../base/ip.ts";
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

/** Builds a "tickle ACK", an empty segment whose sequence and acknowledgement numbers are zero. */
export function encodeTickleAck({ local, peer }: ConnectionEnds): Uint8Array<ArrayBuffer> {
  const segment = new Uint8Array(HEADER_BYTES);
  const view = new DataView(segment.buffer);
  view.setUint16(0, local.port);
  view.setUint16(2, peer.port);
  segment[12] = (HEADER_BYTES / 4) << 4;
  segment[13] = ACK;
  const [from, to] = [ipBytes(local.host), ipBytes(peer.host)];
  view.setUint16(16, transportChecksum(IPPROTO_TCP, from, to, segment));
  return segment;
}

/**
 * Sends a tickle ACK to the peer. Returns false if the local address is not on this machine. Throws
 * an OsError, which is EPERM without CAP_NET_RAW.
 */
export function sendTickleAck(ends: ConnectionEnds): boolean {
  const { local, peer } = ends;
  const from = encodeInetSockaddr(local.host, 0);
  const kind = SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK;
  const fd = check(libc.socket(from[0]!, kind, IPPROTO_TCP), "socket", "raw TCP");
  try {
    if (libc.bind(fd, from, from.length) < 0) {
      if (lastErrno() === ERRNO.EADDRNOTAVAIL) return false;
      throwErrno("bind", local.host);
    }
    const segment = encodeTickleAck(ends);
    const to = encodeInetSockaddr(peer.host, 0);
    // Errors are ignored, because an unreachable peer may be reachable on the next attempt.
    libc.sendto(fd, segment, segment.length, 0, to, to.length);
    return true;
  } finally {
    closeQuietly(fd);
  }
}
