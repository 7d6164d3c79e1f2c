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
/** Round trips below this are those of neighbours, microseconds. */
const NEAR = 2000;

/** Name of the connection's congestion control, as `cubic`; "" if it cannot be told. */
export function congestionControl(fd: number): string {
  const name = new Uint8Array(NAME_BYTES);
  const length = new Uint32Array([name.length]);
  if (libc.getsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, name, length) < 0) return "";
  return new TextDecoder().decode(name).split("\0")[0]!;
}

/** Chooses another one; false if the kernel has or allows none of that name. */
export function setCongestionControl(fd: number, name: string): boolean {
  const bytes = new TextEncoder().encode(name);
  return libc.setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, bytes, bytes.length) >= 0;
}

/** Does without BBR's timer on a connection to a neighbour. Whoever chose another one keeps it. */
export function doNotPace(fd: number): void {
  if (!congestionControl(fd).startsWith("bbr") || !(roundTrip(fd) < NEAR)) return;
  if (!setCongestionControl(fd, "cubic")) setCongestionControl(fd, "reno");
}
