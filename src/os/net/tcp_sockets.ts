/** Lists and resets the TCP sockets of all processes in this network namespace (sock_diag(7)). */
import {
  type ConnectionKey,
  KEY_FLAGS,
  keyAt,
  localAddressOf,
  remoteAddressOf,
  writeWords,
} from "../../base/connection_key.ts";
import { ERRNO } from "../errno.ts";
import { closeQuietly, OsError } from "../libc.ts";
import {
  type DumpRequest,
  findAttribute,
  queryBatch,
  sendBatch,
  visitDump,
} from "./netlink_bulk.ts";
import { encodeMessage, NLM_F, NLMSG, readU32, u32 } from "./netlink_message.ts";
import { NETLINK, openNetlink } from "./netlink_socket.ts";

/** Unlike its successor, this request lists both families in one pass over the kernel's table. */
const TCPDIAG_GETSOCK = 18;
const SOCK_DIAG_BY_FAMILY = 20;
const SOCK_DESTROY = 21;
const INET_DIAG_INFO = 2;
const AF_INET = 2;
const AF_INET6 = 10;
const IPPROTO_TCP = 6;
/**
 * The states in which a client may be waiting: ESTABLISHED, SYN_RECV, FIN_WAIT1, CLOSE_WAIT,
 * LAST_ACK and CLOSING.
 */
const OPEN_STATES = [1, 3, 4, 8, 9, 11].reduce((mask, state) => mask | 1 << state, 0);
const LISTEN = 10;
const [SYN_RECV, FIN_WAIT2, TIME_WAIT] = [3, 5, 6];
/** Offsets in `struct nlmsghdr`. */
const HEADER = { type: 4, sequence: 8, end: 16 } as const;
/** Offsets in `struct inet_diag_msg`. */
const MESSAGE = {
  state: 1,
  retransmits: 3,
  id: 4,
  local: 8,
  remote: 24,
  interface: 40,
  cookie: 44,
  idEnd: 52,
  unread: 56,
  inode: 68,
  attributes: 72,
} as const;
/** Offsets in `struct tcp_info`. */
const INFO = {
  lastDataReceived: 52,
  bytesAcknowledged: 120,
  bytesReceived: 128,
  dataSegmentsReceived: 152,
} as const;
/** The refusals of this many requests fit into the receive buffer of a netlink socket. */
const BATCH = 100;

/** One end of a connection. */
export interface TcpSocket {
  readonly key: ConnectionKey;
  /** The milliseconds since the other end last sent data, or Infinity if it never has. */
  readonly silentFor: number;
  /** How often the oldest unacknowledged data has been sent again after a timeout. */
  readonly retransmits: number;
  /** Identifies the socket among the open files of a process. It is 0 if no process has it. */
  readonly inode: number;
  /** The start of the kernel's description. Its cookie excludes a later socket with the same ports. */
  readonly id: Uint8Array;
}

/** What a connection has carried, as its local process sees it. */
export interface Transfer {
  /** The bytes that the other end has acknowledged. Retransmissions to a dead client add nothing. */
  readonly sent: number;
  /** The bytes that the process has read. Those that wait in the kernel are not included. */
  readonly read: number;
  /** The process has closed the connection first, and the kernel has discarded its counters. */
  readonly isOver: boolean;
}

/** Reports each open connection. */
export function visitSockets(visit: (key: ConnectionKey) => void): Promise<void> {
  return visitDump(requestFor(0), (bytes, start) => visit(keyOf(bytes, start)));
}

/** Reports each open connection with its details. */
export function describeSockets(visit: (socket: TcpSocket) => void): Promise<void> {
  return visitDump(requestFor(1 << INET_DIAG_INFO - 1), (bytes, start, end) => {
    const info = findAttribute(bytes, start + MESSAGE.attributes, end, [INET_DIAG_INFO]);
    const hasReceived = info >= 0 && readU32(bytes, info + INFO.dataSegmentsReceived) > 0;
    const silentFor = hasReceived ? readU32(bytes, info + INFO.lastDataReceived) : Infinity;
    const [inode, id] = [
      readU32(bytes, start + MESSAGE.inode),
      bytes.slice(start, start + MESSAGE.idEnd),
    ];
    const retransmits = bytes[start + MESSAGE.retransmits]!;
    visit({ key: keyOf(bytes, start), silentFor, retransmits, inode, id });
  });
}

/** The open and the recently closed connections of one local port. */
export async function transfersOn(port: number): Promise<Map<ConnectionKey, Transfer>> {
  const states = OPEN_STATES & ~(1 << SYN_RECV) | 1 << FIN_WAIT2 | 1 << TIME_WAIT;
  const request = requestFor(1 << INET_DIAG_INFO - 1, states);
  request.fixed.set([port >> 8, port & 255], MESSAGE.id);
  const found = new Map<ConnectionKey, Transfer>();
  await visitDump(request, (bytes, start, end) => {
    const info = findAttribute(bytes, start + MESSAGE.attributes, end, [INET_DIAG_INFO]);
    const long = (at: number) =>
      readU32(bytes, info + at) + 2 ** 32 * readU32(bytes, info + at + 4);
    const transfer = info < 0 ? { sent: 0, read: 0, isOver: true } : {
      sent: long(INFO.bytesAcknowledged),
      read: long(INFO.bytesReceived) - readU32(bytes, start + MESSAGE.unread),
      isOver: false,
    };
    found.set(keyOf(bytes, start), transfer);
  });
  return found;
}

/**
 * Returns the connections that have no socket in any state. It takes up to {@linkcode BATCH} of them.
 *
 * @param interfaceIndex the interface of their local address, to which a socket may be bound
 */
export function withoutSockets(
  connections: readonly ConnectionKey[],
  interfaceIndex: number,
): ConnectionKey[] {
  if (connections.length === 0) return [];
  const what = "look up TCP sockets";
  const fd = openNetlink(NETLINK.SOCK_DIAG, what);
  try {
    const ended: ConnectionKey[] = [];
    queryBatch(fd, lookups(connections, interfaceIndex), what, (reply) => {
      const isError = (readU32(reply, HEADER.type) & 0xffff) === NLMSG.ERROR;
      const errno = isError ? -(readU32(reply, HEADER.end) | 0) : 0;
      if (isError && errno !== ERRNO.ENOENT) throw new OsError("netlink", errno, what);
      // Like a segment, a lookup finds the listening socket if there is no connection.
      if (isError || reply[HEADER.end + MESSAGE.state] === LISTEN) {
        ended.push(connections[readU32(reply, HEADER.sequence)]!);
      }
    });
    return ended;
  } finally {
    closeQuietly(fd);
  }
}

/**
 * Aborts the connections. The process gets ECONNABORTED, and the other end gets a reset if it can be
 * reached. Rejects with EOPNOTSUPP if the kernel was built without CONFIG_INET_DIAG_DESTROY.
 */
export async function resetSockets(sockets: readonly TcpSocket[]): Promise<void> {
  const what = "reset TCP sockets";
  const fd = openNetlink(NETLINK.SOCK_DIAG, what);
  try {
    for (let at = 0; at < sockets.length; at += BATCH) {
      const errors = await sendBatch(fd, sockets.slice(at, at + BATCH).map(destruction), what);
      // The other errors concern sockets that were closed in the meantime.
      const errno = errors.find((each) => each === ERRNO.EOPNOTSUPP || each === ERRNO.EPERM);
      if (errno !== undefined) throw new OsError("netlink", errno, what);
    }
  } finally {
    closeQuietly(fd);
  }
}

function requestFor(extensions: number, states = OPEN_STATES): DumpRequest {
  // struct inet_diag_req: family, two lengths, extensions, socket ID, states, tables.
  const fixed = new Uint8Array(60);
  fixed[3] = extensions;
  fixed.set(u32(states), MESSAGE.idEnd);
  const what = "list TCP sockets";
  return { protocol: NETLINK.SOCK_DIAG, type: TCPDIAG_GETSOCK, fixed, attributes: [], what };
}

function destruction({ id }: TcpSocket): Uint8Array {
  return requestAbout(id, SOCK_DESTROY);
}

/** Fills in copies of one request, because a round may need 200,000 of them. */
function lookups(keys: readonly ConnectionKey[], interfaceIndex: number): Uint8Array<ArrayBuffer> {
  // A cookie whose bits are all set matches any socket.
  const id = new Uint8Array(MESSAGE.idEnd).fill(0xff, MESSAGE.cookie);
  id.set(u32(interfaceIndex), MESSAGE.interface);
  const request = requestAbout(id, SOCK_DIAG_BY_FAMILY);
  const bytes = new Uint8Array(keys.length * request.length);
  keys.forEach((key, n) => {
    const at = n * request.length;
    // The socket ID is the end of the request.
    const fields = at + request.length - MESSAGE.idEnd;
    bytes.set(request, at);
    bytes[at + HEADER.sequence] = n;
    bytes[at + HEADER.end] = key.charCodeAt(0) & KEY_FLAGS.IPV6 ? AF_INET6 : AF_INET;
    writeWords(bytes, fields + MESSAGE.id, key.slice(1, 3));
    writeWords(bytes, fields + MESSAGE.local, localAddressOf(key));
    writeWords(bytes, fields + MESSAGE.remote, remoteAddressOf(key));
  });
  return bytes;
}

function requestAbout(id: Uint8Array, type: number): Uint8Array {
  // struct inet_diag_req_v2: family, protocol, extensions, padding, states, socket ID.
  const fixed = new Uint8Array(56);
  fixed.set([id[0]!, IPPROTO_TCP]);
  fixed.set(id.slice(MESSAGE.id), 8);
  return encodeMessage(type, NLM_F.REQUEST, 1, fixed, []);
}

/** A socket of both families reports an IPv4 connection with addresses of the form ::ffff:a.b.c.d. */
function keyOf(bytes: Uint8Array, start: number): ConnectionKey {
  const [local, isLong] = [start + MESSAGE.local, bytes[start] === AF_INET6];
  const isMapped = isLong && readU32(bytes, local) === 0 && readU32(bytes, local + 4) === 0 &&
    readU32(bytes, local + 8) === 0xffff0000;
  const skipped = isMapped ? 12 : 0;
  return keyAt(bytes, isLong && !isMapped ? KEY_FLAGS.IPV6 : 0, {
    localPort: start + MESSAGE.id,
    remotePort: start + MESSAGE.id + 2,
    local: local + skipped,
    remote: start + MESSAGE.remote + skipped,
  });
}
