/**
 * Reads the kernel's state of a TCP connection (`struct tcp_info` in linux/tcp.h).
 *
 * @module
 */
import { libc } from "../libc.ts";

const IPPROTO_TCP = 6;
const TCP_INFO = 11;
/** The value of `tcpi_state`, which is the first byte, once the peer has acknowledged a FIN. */
const TCP_FIN_WAIT2 = 5;
/** The offset of `tcpi_retransmits`. */
const RETRANSMITS = 2;
/** The offset of `tcpi_last_data_recv`, which is in milliseconds. */
const LAST_DATA = 52;
/** The offset of `tcpi_pmtu`. */
const PATH_MTU = 60;
/** The offset of `tcpi_rtt`, which is in microseconds. */
const RTT = 68;
/** The offsets of the counters of the same names. The times are in microseconds. */
const TOTAL_RETRANS = 100;
const BYTES_ACKED = 120;
const DATA_SEGS_OUT = 156;
const BUSY_TIME = 168;
const RWND_LIMITED = 176;
const DSACK_DUPS = 216;
const BYTES = 220;

/** Returns the beginning of `struct tcp_info`, or null if it is unavailable. */
function tcpInfo(fd: number, needed = RTT + 4): DataView | null {
  const info = new DataView(new ArrayBuffer(BYTES));
  const length = new Uint32Array([BYTES]);
  const result = libc.getsockopt(fd, IPPROTO_TCP, TCP_INFO, new Uint8Array(info.buffer), length);
  return result < 0 || length[0]! < needed ? null : info;
}

/** The round-trip time of an established connection in microseconds, or NaN if it is unknown. */
export function roundTrip(fd: number): number {
  return tcpInfo(fd)?.getUint32(RTT, true) ?? NaN;
}

/** The milliseconds since the connection last received data, or 0 if that is unknown. */
export function receiveIdleMs(fd: number): number {
  return tcpInfo(fd)?.getUint32(LAST_DATA, true) ?? 0;
}

/** Whether the peer has acknowledged all data and the end of sending, but has not closed yet. */
export function isEndAcknowledged(fd: number): boolean {
  return tcpInfo(fd)?.getUint8(0) === TCP_FIN_WAIT2;
}

/** The kernel's estimate of the connection's path MTU in bytes, or 0 if it is unknown. */
export function pathMtu(fd: number): number {
  return tcpInfo(fd)?.getUint32(PATH_MTU, true) ?? 0;
}

/** The number of consecutive retransmissions that the peer has not acknowledged. */
export function retransmissions(fd: number): number {
  return tcpInfo(fd)?.getUint8(RETRANSMITS) ?? 0;
}

/** What a connection has sent since it was opened, or null if the kernel does not count that. */
export function sentTraffic(
  fd: number,
): { bytes: number; packets: number; lostPackets: number; waitedMs: number } | null {
  const info = tcpInfo(fd, BYTES);
  if (info === null) return null;
  const long = (at: number) => Number(info.getBigUint64(at, true));
  return {
    bytes: long(BYTES_ACKED),
    packets: info.getUint32(DATA_SEGS_OUT, true),
    // A packet that arrived twice was only late (RFC 2883).
    lostPackets: info.getUint32(TOTAL_RETRANS, true) - info.getUint32(DSACK_DUPS, true),
    // A full receive window means that the receiver is slow, not the network.
    waitedMs: (long(BUSY_TIME) - long(RWND_LIMITED)) / 1000,
  };
}
