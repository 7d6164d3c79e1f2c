/** Notices the removal of addresses through one rtnetlink(7) subscription for the whole process. */
import { formatIp } from "../../base/ip.ts";
import { closeQuietly, libc } from "../libc.ts";
import { decodeAttributes, decodeMessages } from "./netlink_message.ts";
import { subscribe } from "./netlink_socket.ts";

const RTMGRP = { IPV4_IFADDR: 0x10, IPV6_IFADDR: 0x100 } as const;
const RTM_DELADDR = 21;
const IFA_ADDRESS = 1;
const MSG_DONTWAIT = 0x40;
/** The interval also limits the rate of a contest with a program that keeps removing an address. */
const POLL_MS = 100;
const MESSAGES_PER_POLL = 1_000;

const watches = new Set<{ readonly address: string; readonly removed: () => void }>();
const datagram = new Uint8Array(4096);
let close: (() => void) | undefined;

/**
 * Calls `removed` soon after the address has left any interface. The kernel drops notifications
 * when there are too many, so the caller must not depend on it. Throws an OsError.
 *
 * @returns a function that ends the watch
 */
export function watchRemoval(address: string, removed: () => void): () => void {
  close ??= open();
  const watch = { address, removed };
  watches.add(watch);
  return () => {
    if (!watches.delete(watch) || watches.size > 0) return;
    close?.();
    close = undefined;
  };
}

function open(): () => void {
  const fd = subscribe(RTMGRP.IPV4_IFADDR | RTMGRP.IPV6_IFADDR, "watch addresses");
  const timer = setInterval(() => {
    const gone = takeRemovals(fd);
    for (const { address, removed } of watches) if (gone.has(address)) removed();
  }, POLL_MS);
  return () => {
    clearInterval(timer);
    closeQuietly(fd);
  };
}

function takeRemovals(fd: number): Set<string> {
  const gone = new Set<string>();
  for (let count = 0; count < MESSAGES_PER_POLL; count++) {
    const size = libc.recvfrom(fd, datagram, datagram.length, MSG_DONTWAIT, null, null);
    if (size < 0) break;
    for (const { type, body } of decodeMessages(datagram.subarray(0, size))) {
      const address = type === RTM_DELADDR && decodeAttributes(body, 8).get(IFA_ADDRESS);
      if (address) gone.add(formatIp(address));
    }
  }
  return gone;
}
