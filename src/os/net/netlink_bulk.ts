/**
 * Netlink requests that concern thousands of objects. The kernel works inside the calls that send
 * and receive, so they run on another thread, and the caller's thread sees one datagram at a time.
 */
import { check, closeQuietly, libc, OsError } from "../libc.ts";
import {
  type Attribute,
  decodeAcknowledgement,
  decodeMessages,
  encodeMessage,
  NLM_F,
  NLMSG,
  readU32,
} from "./netlink_message.ts";
import { openNetlink } from "./netlink_socket.ts";

const MSG_DONTWAIT = 0x40;
const HEADER = 16;
/** The kernel puts at most this many bytes of a dump into one datagram. */
const DATAGRAM_BYTES = 32_768;

const reply = new Uint8Array(8192);

const background = Deno.dlopen("libc.so.6", {
  send: { parameters: ["i32", "buffer", "usize", "i32"], result: "i32", nonblocking: true },
  recv: { parameters: ["i32", "buffer", "usize", "i32"], result: "i32", nonblocking: true },
  close: { parameters: ["i32"], result: "i32", nonblocking: true },
}).symbols;

export interface DumpRequest {
  readonly protocol: number;
  readonly type: number;
  readonly fixed: Uint8Array;
  readonly attributes: readonly Attribute[];
  readonly what: string;
}

/** Passes the body of each message to `visit`, which must not keep the buffer, until `isDone`. */
export async function visitDump(
  { protocol, type, fixed, attributes, what }: DumpRequest,
  visit: (bytes: Uint8Array, start: number, end: number) => void,
  isDone = () => false,
): Promise<void> {
  const [fd, bytes] = [openNetlink(protocol, what), new Uint8Array(DATAGRAM_BYTES)];
  try {
    await send(fd, encodeMessage(type, NLM_F.REQUEST | NLM_F.DUMP, 1, fixed, attributes), what);
    while (!isDone()) {
      const size = await background.recv(fd, bytes, BigInt(bytes.length), MSG_DONTWAIT);
      if (size < HEADER) throw new Error(`netlink ${what}: the reply is incomplete`);
      for (let at = 0; at < size; at += (readU32(bytes, at) + 3) & ~3) {
        const kind = readU32(bytes, at + 4) & 0xffff;
        if (kind === NLMSG.DONE || kind === NLMSG.ERROR) {
          const errno = readU32(bytes, at + HEADER) | 0;
          if (errno < 0) throw new OsError("netlink", errno, what);
          return;
        }
        visit(bytes, at + HEADER, at + readU32(bytes, at));
      }
    }
  } finally {
    closeQuietly(fd);
  }
}

/** Sends several requests at once, and returns the error numbers of those that were refused. */
export async function sendBatch(
  fd: number,
  requests: readonly Uint8Array[],
  what: string,
): Promise<number[]> {
  const batch = new Uint8Array(requests.reduce((sum, { length }) => sum + length, 0));
  requests.reduce((at, request) => (batch.set(request, at), at + request.length), 0);
  await send(fd, batch, what);
  const errors: number[] = [];
  for (let size; (size = libc.recvfrom(fd, reply, reply.length, MSG_DONTWAIT, null, null)) > 0;) {
    for (const message of decodeMessages(reply.subarray(0, size))) {
      if (message.type === NLMSG.ERROR) errors.push(decodeAcknowledgement(message).errno);
    }
  }
  return errors;
}

/**
 * Sends a few quick requests from the caller's thread. Their replies must fit into the socket's buffer.
 * `visit` gets each whole message, and must not keep the buffer.
 */
export function queryBatch(
  fd: number,
  requests: Uint8Array<ArrayBuffer>,
  what: string,
  visit: (message: Uint8Array) => void,
): void {
  check(libc.sendto(fd, requests, requests.length, 0, null, 0), "netlink", what);
  while (libc.recvfrom(fd, reply, reply.length, MSG_DONTWAIT, null, null) > 0) visit(reply);
}

/** Closes a socket whose objects the kernel takes a while to remove. */
export async function closeInBackground(fd: number): Promise<void> {
  await background.close(fd);
}

/** Returns the offset of an attribute's value, or -1. Each further type is nested in the previous. */
export function findAttribute(
  bytes: Uint8Array,
  start: number,
  end: number,
  path: readonly number[],
): number {
  for (let at = start, depth = 0; at + 4 <= end;) {
    const header = readU32(bytes, at);
    const length = Math.max(4, header & 0xffff);
    if ((header >>> 16 & 0x3fff) !== path[depth]) at += (length + 3) & ~3;
    else if (++depth === path.length) return at + 4;
    else [at, end] = [at + 4, at + length];
  }
  return -1;
}

async function send(fd: number, bytes: Uint8Array<ArrayBuffer>, what: string): Promise<void> {
  const sent = await background.send(fd, bytes, BigInt(bytes.length), 0);
  // The errno is not available, because it belongs to the other thread.
  if (sent < 0) throw new Error(`netlink ${what}: the request could not be sent`);
}
