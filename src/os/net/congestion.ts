/**
 * Selects the congestion control algorithm of a TCP connection.
 *
 * BBR, the default in some distributions, paces packets with a timer. This suits long-distance
 * links but is expensive on a local network. A frame of 128 KiB is sent in several parts, each of
 * which wakes both ends, and needs a third more processor time in total.
 *
 * @module
 */
import { libc } from "../libc.ts";
import { roundTrip } from "./tcp_info.ts";

const IPPROTO_TCP = 6;
const TCP_CONGESTION = 13;
const NAME_BYTES = 16;
/** A peer with a round-trip time below this many microseconds counts as local. */
const LOCAL_RTT_US = 2000;

/** Returns the connection's algorithm, such as `cubic`, or an empty string if it is unknown. */
export function congestionControl(fd: number): string {
  const name = new Uint8Array(NAME_BYTES);
  const length = new Uint32Array([name.length]);
  if (libc.getsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, name, length) < 0) return "";
  return new TextDecoder().decode(name).split("\0")[0]!;
}

/** Returns false if the algorithm is unavailable or not permitted. */
export function setCongestionControl(fd: number, name: string): boolean {
  const bytes = new TextEncoder().encode(name);
  return libc.setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, bytes, bytes.length) >= 0;
}

/**
 * Replaces BBR on a connection to a local peer, to avoid its pacing timer. Other algorithms are
 * left unchanged.
 */
export function doNotPace(fd: number): void {
  if (!congestionControl(fd).startsWith("bbr") || !(roundTrip(fd) < LOCAL_RTT_US)) return;
  if (!setCongestionControl(fd, "cubic")) setCongestionControl(fd, "reno");
}
