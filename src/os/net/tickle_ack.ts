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
import { type ConnectionKey, KEY_FLAGS, keyBytes } from "../../base/connection_key.ts";
import { ERRNO } from "../errno.ts";
import { transportChecksum } from "./frames.ts";
import { check, closeQuietly, lastErrno, libc, OsError, throwErrno } from "../libc.ts";
import { encodeInetSockaddr } from "./sockets.ts";

const SOCK_RAW = 3;
const SOCK_CLOEXEC = 0o2000000;
const SOCK_NONBLOCK = 0o4000;
const IPPROTO_TCP = 6;
const HEADER_BYTES = 20;
const SYN = 0x02;
const ACK = 0x10;

/**
 * The most connections for one call. Their segments fit into the socket's buffer even if all of them
 * wait for the addresses of absent neighbours.
 */
export const TICKLE_BATCH = 64;

const segment = new Uint8Array(new ArrayBuffer(HEADER_BYTES));

/**
 * Sends "tickle ACKs", which are empty segments whose sequence and acknowledgement numbers are zero.
 * Returns false if the address is not on this machine. Throws an OsError, which is EPERM without
 * CAP_NET_RAW, or if the local firewall has dropped all segments for a client.
 *
 * @param address the local address of all connections, with its zone if it is link-local
 */
export function sendTickleAcks(address: string, connections: readonly ConnectionKey[]): boolean {
  const sockaddr = encodeInetSockaddr(address, 0);
  const kind = SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK;
  const fd = check(libc.socket(sockaddr[0]!, kind, IPPROTO_TCP), "socket", "raw TCP");
  try {
    if (libc.bind(fd, sockaddr, sockaddr.length) < 0) {
      if (lastErrno() === ERRNO.EADDRNOTAVAIL) return false;
      throwErrno("bind", address);
    }
    let isFiltered = false;
    for (const key of connections) {
      let isDropped = true;
      const bytes = keyBytes(key);
      const [local, remote] = [bytes.slice(6, key.length + 3), bytes.slice(key.length + 3)];
      sockaddr.set(remote, remote.length === 4 ? 4 : 8);
      for (const flags of flagsFor(key)) {
        segment.fill(0).set(bytes.slice(2, 6));
        segment.set([(HEADER_BYTES / 4) << 4, flags], 12);
        const checksum = transportChecksum(IPPROTO_TCP, local, remote, segment);
        segment.set([checksum >> 8, checksum], 16);
        const sent = libc.sendto(fd, segment, segment.length, 0, sockaddr, sockaddr.length);
        // Other errors are ignored, because an unreachable peer may be reachable on the next attempt.
        isDropped &&= sent < 0 && lastErrno() === ERRNO.EPERM;
      }
      isFiltered ||= isDropped;
    }
    if (isFiltered) throw new OsError("sendto", ERRNO.EPERM, "through the local firewall");
    return true;
  } finally {
    closeQuietly(fd);
  }
}

/**
 * A client's stateful firewall drops a plain ACK outside the window, but passes one with SYN, which
 * the client also answers (RFC 5961, 4.2). The plain ACK lets that answer through the local firewall,
 * which tracks it as an outgoing connection. For the same reason it would prevent a translation, and
 * so break a connection to another machine that has survived.
 */
function flagsFor(key: ConnectionKey): readonly number[] {
  return key.charCodeAt(0) & KEY_FLAGS.TRANSLATED ? [SYN | ACK] : [ACK, SYN | ACK];
}
