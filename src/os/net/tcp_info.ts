/**
 * Reads the kernel's state of a TCP connection (`struct tcp_info` in linux/tcp.h).
 *
 * @module
 */
import { libc } from "../libc.ts";

const IPPROTO_TCP = 6;
const TCP_INFO = 11;
/** `tcpi_retransmits`. */
const RETRANSMITS = 2;
/** `tcpi_last_data_recv`, milliseconds. */
const LAST_DATA = 52;
/** `tcpi_pmtu`. */
const PATH_MTU = 60;
/** `tcpi_rtt`, microseconds. */
const RTT = 68;
const BYTES = 104;

/** The first bytes of the structure; null if the kernel does not give them. */
function tcpInfo(fd: number): DataView | null {
  const info = new DataView(new ArrayBuffer(BYTES));
  const length = new Uint32Array([BYTES]);
  const result = libc.getsockopt(fd, IPPROTO_TCP, TCP_INFO, new Uint8Array(info.buffer), length);
  return result < 0 || length[0]! < RTT + 4 ? null : info;
}

/** Round trip of a TCP connection that stands, microseconds; NaN if it cannot be told. */
export function roundTrip(fd: number): number {
  return tcpInfo(fd)?.getUint32(RTT, true) ?? NaN;
}

/** For how long nothing has come over a TCP connection, milliseconds; 0 if it cannot be told. */
export function silence(fd: number): number {
  return tcpInfo(fd)?.getUint32(LAST_DATA, true) ?? 0;
}

/** The longest packet that the kernel takes the path of a TCP connection for, bytes; 0 if it cannot be told. */
export function pathMtu(fd: number): number {
  return tcpInfo(fd)?.getUint32(PATH_MTU, true) ?? 0;
}

/** How often in a row a TCP connection has sent the same again because no answer came. */
export function retransmissions(fd: number): number {
  return tcpInfo(fd)?.getUint8(RETRANSMITS) ?? 0;
}
