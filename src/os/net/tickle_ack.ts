/**
 * Prompts the remote end of a TCP connection to check whether the local end still exists.
 *
 * The remote end answers a SYN-ACK with an acknowledgement of the sequence number that it expects
 * (RFC 5961, 4.2). If the address has moved to this machine without the connection, that
 * acknowledgement is answered with a reset, and the remote end learns that the connection is gone. A
 * working connection is not affected.
 *
 * The usual tickle is a plain ACK, which is never sent here. Netfilter would take it for an outgoing
 * connection, and reject the client's next SYN from the same port for five minutes. A SYN-ACK creates
 * no entry on any machine, and passes a firewall that still tracks the connection.
 *
 * @module
 */
import { type ConnectionKey, keyBytes } from "../../base/connection_key.ts";
import { ERRNO } from "../errno.ts";
import { transportChecksum } from "./frames.ts";
import { check, closeQuietly, lastErrno, libc, OsError, throwErrno } from "../libc.ts";
import { TCP_FLAG } from "./nftables.ts";
import { encodeInetSockaddr } from "./sockets.ts";

const SOCK_RAW = 3;
const SOCK_CLOEXEC = 0o2000000;
const SOCK_NONBLOCK = 0o4000;
const IPPROTO_TCP = 6;
const HEADER_BYTES = 20;

/**
 * The most connections for one call. Their segments fit into the socket's buffer even if all of them
 * wait for the addresses of absent neighbours.
 */
export const TICKLE_BATCH = 64;

/**
 * A client may be connecting again from the same port. Its firewall then takes the tickle for the
 * server's answer, and would stop scaling the client's window unless the tickle has this option.
 */
const TICKLE = segmentWith(TCP_FLAG.SYN | TCP_FLAG.ACK, [1, 3, 3, 14]);
/**
 * In Linux 6.1, that firewall also records the tickle's sequence number, and may then reject the real answer. A reset
 * with the number zero makes netfilter forget an unanswered SYN. The client ignores it in every state.
 */
const RETRACTION = segmentWith(TCP_FLAG.RST, []);

/**
 * Sends "tickle ACKs", which are empty segments whose sequence and acknowledgement numbers are zero.
 * Returns false if the address is not on this machine. Throws an OsError, which is EPERM without
 * CAP_NET_RAW, or if the local firewall has dropped a tickle.
 *
 * @param address the local address of all connections, with its zone if it is link-local
 * @param hasEnded whether no machine can still serve a connection. Otherwise it is sent no reset,
 *   because some firewalls do not check the sequence number.
 */
export function sendTickleAcks(
  address: string,
  connections: readonly ConnectionKey[],
  hasEnded: (key: ConnectionKey) => boolean,
): boolean {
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
      const bytes = keyBytes(key);
      const [local, remote] = [bytes.slice(6, key.length + 3), bytes.slice(key.length + 3)];
      sockaddr.set(remote, remote.length === 4 ? 4 : 8);
      const send = (segment: Uint8Array<ArrayBuffer>) => {
        segment.fill(0, 16, 18).set(bytes.slice(2, 6));
        const checksum = transportChecksum(IPPROTO_TCP, local, remote, segment);
        segment.set([checksum >> 8, checksum], 16);
        return libc.sendto(fd, segment, segment.length, 0, sockaddr, sockaddr.length) >= 0;
      };
      // Other errors are ignored, because an unreachable peer may be reachable on the next attempt.
      if (!send(TICKLE)) isFiltered ||= lastErrno() === ERRNO.EPERM;
      else if (hasEnded(key)) send(RETRACTION);
    }
    if (isFiltered) throw new OsError("sendto", ERRNO.EPERM, "through the local firewall");
    return true;
  } finally {
    closeQuietly(fd);
  }
}

function segmentWith(flags: number, options: readonly number[]): Uint8Array<ArrayBuffer> {
  const segment = new Uint8Array(new ArrayBuffer(HEADER_BYTES + options.length));
  segment.set([(segment.length / 4) << 4, flags], 12);
  segment.set(options, HEADER_BYTES);
  return segment;
}
