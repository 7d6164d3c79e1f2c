/**
 * Sends requests to the kernel over netlink(7). Each call opens a socket, sends the request, reads
 * the reply and closes the socket. The kernel replies immediately.
 *
 * @module
 */
import { ERRNO } from "../errno.ts";
import { check, closeQuietly, lastErrno, libc, OsError, throwErrno } from "../libc.ts";
import {
  type Attribute,
  decodeAcknowledgement,
  decodeMessages,
  encodeMessage,
  type NetlinkMessage,
  NLM_F,
  NLMSG,
} from "./netlink_message.ts";

/** The netlink protocols, each of which addresses one subsystem of the kernel. */
export const NETLINK = { ROUTE: 0, SOCK_DIAG: 4, NETFILTER: 12, UEVENT: 15, GENERIC: 16 } as const;

const AF_NETLINK = 16;
const SOCK_RAW = 3;
const SOCK_CLOEXEC = 0o2000000;
const SOL_SOCKET = 1;
const SO_RCVTIMEO = 20;
const SOL_NETLINK = 270;
const NETLINK_EXT_ACK = 11;
const RECEIVE_TIMEOUT_S = 5;
const RTMGRP_LINK = 1;
const MSG_DONTWAIT = 0x40;

const background = Deno.dlopen("libc.so.6", {
  sendto: {
    parameters: ["i32", "buffer", "usize", "i32", "buffer", "u32"],
    result: "i32",
    nonblocking: true,
  },
});

let lastSequence = 0;

/** Opens a socket. Throws an OsError. */
export function openNetlink(protocol: number, what: string): number {
  const type = SOCK_RAW | SOCK_CLOEXEC;
  const fd = check(libc.socket(AF_NETLINK, type, protocol), "socket", "netlink");
  try {
    const timeout = new BigInt64Array([BigInt(RECEIVE_TIMEOUT_S), 0n]);
    check(libc.setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, timeout, 16), "setsockopt", what);
    // This fails before Linux 4.12, where errors then have no message.
    libc.setsockopt(fd, SOL_NETLINK, NETLINK_EXT_ACK, new Int32Array([1]), 4);
    return fd;
  } catch (error) {
    closeQuietly(fd);
    throw error;
  }
}

function withSocket<T>(protocol: number, what: string, use: (fd: number) => T): T {
  const fd = openNetlink(protocol, what);
  try {
    return use(fd);
  } finally {
    closeQuietly(fd);
  }
}

function send(fd: number, request: Uint8Array<ArrayBuffer>, what: string): void {
  check(libc.sendto(fd, request, request.length, 0, null, 0), "netlink", what);
}

const datagram = new Uint8Array(65536);

/** Receives one datagram and returns its messages that belong to the request `sequence`. */
function receive(fd: number, sequence: number, what: string): NetlinkMessage[] {
  for (;;) {
    const got = libc.recvfrom(fd, datagram, datagram.length, 0, null, null);
    if (got >= 0) {
      const answers = decodeMessages(datagram.slice(0, got));
      return answers.filter((message) => message.sequence === sequence);
    }
    if (lastErrno() !== ERRNO.EINTR) throwErrno("netlink", what);
  }
}

/** Creates the error for a rejected request, including the kernel's message if there is one. */
export function failure(what: string, errno: number, text: string): OsError {
  return new OsError("netlink", errno, text === "" ? what : `${what}: ${text}`);
}

/** Requests an rtnetlink dump and returns the bodies of its messages. Throws an OsError. */
export function dump(type: number, fixedLength: number, what: string): Uint8Array<ArrayBuffer>[] {
  return dumpOf(NETLINK.ROUTE, type, new Uint8Array(fixedLength), what);
}

/**
 * Requests the dump that the header `fixed` describes, and returns the bodies of its messages.
 * Throws an OsError.
 */
export function dumpOf(
  protocol: number,
  type: number,
  fixed: Uint8Array,
  what: string,
): Uint8Array<ArrayBuffer>[] {
  // Retry if the kernel reports that the list changed during the dump.
  for (let attempt = 0; attempt < 10; attempt++) {
    const found = withSocket(protocol, what, (fd) => dumpOnce(fd, type, fixed, what));
    if (found !== undefined) return found;
  }
  throw new Error(`netlink ${what}: the list changed during each of ten attempts`);
}

function dumpOnce(
  fd: number,
  type: number,
  fixed: Uint8Array,
  what: string,
): Uint8Array<ArrayBuffer>[] | undefined {
  const sequence = ++lastSequence;
  const flags = NLM_F.REQUEST | NLM_F.DUMP;
  send(fd, encodeMessage(type, flags, sequence, fixed, []), what);
  const bodies: Uint8Array<ArrayBuffer>[] = [];
  let interrupted = false;
  for (let datagrams = 0; datagrams < 100_000; datagrams++) {
    for (const message of receive(fd, sequence, what)) {
      interrupted ||= (message.flags & NLM_F.DUMP_INTERRUPTED) !== 0;
      if (message.type === NLMSG.DONE) return interrupted ? undefined : bodies;
      if (message.type === NLMSG.ERROR) {
        const { errno, text } = decodeAcknowledgement(message);
        throw failure(what, errno, text);
      }
      bodies.push(message.body);
    }
  }
  throw new Error(`netlink ${what}: the reply is incomplete`);
}

/** The kernel's reply to a request. An errno of 0 means success. */
export interface Acknowledgement {
  readonly errno: number;
  readonly text: string;
}

/** Sends a request and returns its acknowledgement. Throws an OsError if there is none. */
export function request(
  protocol: number,
  type: number,
  flags: number,
  fixed: Uint8Array,
  attributes: readonly Attribute[],
  what: string,
): Acknowledgement {
  return withSocket(protocol, what, (fd) => {
    const sequence = ++lastSequence;
    const asked = NLM_F.REQUEST | NLM_F.ACK | flags;
    send(fd, encodeMessage(type, asked, sequence, fixed, attributes), what);
    return acknowledgement(fd, sequence, what);
  });
}

/**
 * Sends a slow request from another thread, because the kernel executes a request inside the send
 * call.
 */
export function requestInBackground(
  protocol: number,
  type: number,
  fixed: Uint8Array,
  attributes: readonly Attribute[],
  what: string,
): Promise<Acknowledgement> {
  return withAnswer(protocol, type, NLM_F.ACK, fixed, attributes, what, acknowledgement);
}

/** Sends a request from another thread. The reply can then be read without blocking. */
async function withAnswer<T>(
  protocol: number,
  type: number,
  flags: number,
  fixed: Uint8Array,
  attributes: readonly Attribute[],
  what: string,
  read: (fd: number, sequence: number, what: string) => T,
): Promise<T> {
  const fd = openNetlink(protocol, what);
  try {
    const sequence = ++lastSequence;
    const message = encodeMessage(type, NLM_F.REQUEST | flags, sequence, fixed, attributes);
    const sent = await background.symbols.sendto(fd, message, BigInt(message.length), 0, null, 0);
    // The errno is not available, because it belongs to the other thread.
    if (sent < 0) throw new Error(`netlink ${what}: the request could not be sent`);
    return read(fd, sequence, what);
  } finally {
    closeQuietly(fd);
  }
}

function acknowledgement(fd: number, sequence: number, what: string): Acknowledgement {
  for (let datagrams = 0; datagrams < 1000; datagrams++) {
    for (const message of receive(fd, sequence, what)) {
      if (message.type === NLMSG.ERROR) return decodeAcknowledgement(message);
    }
  }
  throw new Error(`netlink ${what}: no acknowledgement`);
}

/**
 * Sends a query and returns the body of its single reply, or rejects with an OsError. It uses
 * another thread, because generic netlink blocks a request while it executes others.
 */
export function queryInBackground(
  protocol: number,
  type: number,
  fixed: Uint8Array,
  attributes: readonly Attribute[],
  what: string,
): Promise<Uint8Array<ArrayBuffer>> {
  return withAnswer(protocol, type, 0, fixed, attributes, what, reply);
}

/** Sends an rtnetlink query and returns the body of its single reply. Throws an OsError. */
export function query(
  type: number,
  fixed: Uint8Array,
  attributes: readonly Attribute[],
  what: string,
): Uint8Array<ArrayBuffer> {
  return withSocket(NETLINK.ROUTE, what, (fd) => {
    const sequence = ++lastSequence;
    send(fd, encodeMessage(type, NLM_F.REQUEST, sequence, fixed, attributes), what);
    return reply(fd, sequence, what);
  });
}

function reply(fd: number, sequence: number, what: string): Uint8Array<ArrayBuffer> {
  const [answer] = receive(fd, sequence, what);
  if (answer === undefined) throw new Error(`netlink ${what}: no answer`);
  if (answer.type !== NLMSG.ERROR) return answer.body;
  const { errno, text } = decodeAcknowledgement(answer);
  throw failure(what, errno, text);
}

/** Opens a socket that receives these multicast groups of a protocol. Throws an OsError. */
export function subscribe(groups: number, what: string, protocol: number = NETLINK.ROUTE): number {
  const fd = openNetlink(protocol, what);
  // struct sockaddr_nl: family and padding, port, multicast groups.
  const address = new Uint32Array([AF_NETLINK, 0, groups]);
  try {
    check(libc.bind(fd, address, address.byteLength), "bind", "netlink");
    return fd;
  } catch (error) {
    closeQuietly(fd);
    throw error;
  }
}

/** A subscription to the changes of network interfaces. It is far cheaper than listing them. */
export class LinkChanges {
  readonly #fd = subscribe(RTMGRP_LINK, "watch interfaces");

  /** Whether any interface has changed since the last call. */
  take(): boolean {
    for (let count = 0; count < 1000; count++) {
      const got = libc.recvfrom(this.#fd, datagram, datagram.length, MSG_DONTWAIT, null, null);
      // Any other error means that notifications were lost.
      if (got < 0) return count > 0 || lastErrno() !== ERRNO.EAGAIN;
    }
    return true;
  }

  /** Ends the subscription. */
  close(): void {
    closeQuietly(this.#fd);
  }
}
