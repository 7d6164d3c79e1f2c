/** Notices the removal of addresses through one rtnetlink(7) subscription for the whole process. */
import { formatIp } from "../../base/ip.ts";
import { createEvent, signalEvent } from "../io/eventfd.ts";
import { pause } from "../process/timers.ts";
import { closeQuietly, libc } from "../libc.ts";
import { decodeAttributes, decodeMessages } from "./netlink_message.ts";
import { subscribe } from "./netlink_socket.ts";

const RTMGRP = { IPV4_IFADDR: 0x10, IPV6_IFADDR: 0x100 } as const;
const RTM_DELADDR = 21;
const IFA_ADDRESS = 1;
const MSG_DONTWAIT = 0x40;
const POLLIN = 1;
const SOL_SOCKET = 1;
const SO_ATTACH_FILTER = 26;
/**
 * The milliseconds before and after each reaction. They let `ip address flush` finish, and limit the
 * rate of a contest with a program that keeps removing an address.
 */
const PAUSE_MS = 50;
const MESSAGES_PER_POLL = 1_000;

/** A socket filter that passes only removals, because each renewal causes a notification too. */
const ONLY_REMOVALS = Uint32Array.from([
  [0x30, 4], // Load the low byte of the message type.
  [0x15 | 1 << 24, RTM_DELADDR], // Skip one instruction unless it has this value.
  [0x06, 0xffff], // Accept.
  [0x06, 0], // Drop.
].flat());

const background = Deno.dlopen("libc.so.6", {
  poll: { parameters: ["buffer", "u64", "i32"], result: "i32", nonblocking: true },
}).symbols;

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
  using opened = new DisposableStack();
  const groups = RTMGRP.IPV4_IFADDR | RTMGRP.IPV6_IFADDR;
  const fd = opened.adopt(subscribe(groups, "watch addresses"), closeQuietly);
  const event = opened.adopt(createEvent(), closeQuietly);
  const program = Deno.UnsafePointer.value(Deno.UnsafePointer.of(ONLY_REMOVALS.buffer));
  const filter = BigUint64Array.of(BigInt(ONLY_REMOVALS.length / 2), program);
  libc.setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, filter, filter.byteLength);
  const [closed, descriptors] = [new AbortController(), opened.move()];
  void follow(fd, event, closed.signal).finally(() => descriptors.dispose());
  return () => {
    closed.abort("closed");
    signalEvent(event);
  };
}

/** Waits on another thread, which `event` wakes when the subscription is closed. */
async function follow(fd: number, event: number, closed: AbortSignal): Promise<void> {
  const polled = Int32Array.of(fd, POLLIN, event, POLLIN);
  for (;;) {
    await pause(PAUSE_MS, closed);
    if (!closed.aborted) await background.poll(polled, 2n, -1);
    await pause(PAUSE_MS, closed);
    if (closed.aborted) return;
    const gone = takeRemovals(fd);
    for (const { address, removed } of watches) if (gone.has(address)) removed();
  }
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
