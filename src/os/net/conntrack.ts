/**
 * Queries netfilter's connection tracking. It alone knows the connections whose destination is
 * translated, such as those to the published port of a container, because they have no socket in this
 * network namespace. The constants are from linux/netfilter/nfnetlink_conntrack.h.
 */
import {
  type ConnectionKey,
  isTranslated,
  KEY_FLAGS,
  keyAt,
  localAddressOf,
  remoteAddressOf,
  writeWords,
} from "../../base/connection_key.ts";
import { closeQuietly } from "../libc.ts";
import { findAttribute, queryBatch, visitDump } from "./netlink_bulk.ts";
import { encodeMessage, nest, NLM_F, NLMSG, readU32, u32 } from "./netlink_message.ts";
import { NETLINK, openNetlink } from "./netlink_socket.ts";

const IPCTNL_MSG_CT_GET = 0x101;
const CTA = { TUPLE_ORIG: 1, STATUS: 3, STATUS_MASK: 26 } as const;
const NLA_F_NESTED = 0x8000;
const IPPROTO_TCP = 6;
/** The offsets in a netlink message of its type, its sequence number and its attributes. */
const MESSAGE = { type: 4, sequence: 8, attributes: 20 } as const;
const IPS_DST_NAT = 0x20;
const AF_INET = 2;
const AF_INET6 = 10;
/** The paths to nested attributes. The addresses and ports are those that the client uses. */
const PATH = {
  status: [CTA.STATUS],
  tcpState: [4, 1, 1],
  source: { 4: [1, 1, 1], 6: [1, 1, 3] },
  destination: { 4: [1, 1, 2], 6: [1, 1, 4] },
  sourcePort: [1, 2, 2],
  destinationPort: [1, 2, 3],
} as const;
/** SYN_RECV, ESTABLISHED, FIN_WAIT and CLOSE_WAIT. */
const OPEN_STATES: readonly (number | undefined)[] = [2, 3, 4, 5];

/** Whether netfilter tracks any connection. If not, a listing would load its modules in vain. */
export function hasTrackedConnections(): boolean {
  return setting("nf_conntrack_count") > 0;
}

/** Whether netfilter tracks any connection of the same IP version as this address. */
export async function tracksFamilyOf(address: string): Promise<boolean> {
  if (!hasTrackedConnections()) return false;
  let isFound = false;
  const request = {
    protocol: NETLINK.NETFILTER,
    type: IPCTNL_MSG_CT_GET,
    fixed: Uint8Array.of(address.includes(":") ? AF_INET6 : AF_INET, 0, 0, 0),
    attributes: [],
    what: "list tracked connections",
  };
  await visitDump(request, () => isFound = true, () => isFound);
  return isFound;
}

/** Returns the connections of one IP version that netfilter tracks in any state, even a closed one. */
export function trackedAmong(connections: readonly ConnectionKey[]): ConnectionKey[] {
  if (connections.length === 0) return [];
  const what = "look up tracked connections";
  const fd = openNetlink(NETLINK.NETFILTER, what);
  try {
    const tracked: ConnectionKey[] = [];
    queryBatch(fd, lookups(connections), what, (reply) => {
      if ((readU32(reply, MESSAGE.type) & 0xffff) === NLMSG.ERROR) return;
      tracked.push(connections[readU32(reply, MESSAGE.sequence)]!);
    });
    return tracked;
  } finally {
    closeQuietly(fd);
  }
}

/** Encodes one request for each connection, with its index as the sequence number. */
function lookups(connections: readonly ConnectionKey[]): Uint8Array<ArrayBuffer> {
  const family = localAddressOf(connections[0]!).length === 2 ? 4 : 6;
  const [address, port] = [new Uint8Array(family === 4 ? 4 : 16), new Uint8Array(2)];
  const tuple = nest([
    [
      NLA_F_NESTED | 1,
      nest([[PATH.source[family][2], address], [PATH.destination[family][2], address]]),
    ],
    [NLA_F_NESTED | 2, nest([[1, Uint8Array.of(IPPROTO_TCP)], [2, port], [3, port]])],
  ]);
  const fixed = Uint8Array.of(family === 4 ? AF_INET : AF_INET6, 0, 0, 0);
  const request = encodeMessage(IPCTNL_MSG_CT_GET, NLM_F.REQUEST, 0, fixed, [
    [NLA_F_NESTED | CTA.TUPLE_ORIG, tuple],
  ]);
  const places = [
    PATH.source[family],
    PATH.sourcePort,
    PATH.destination[family],
    PATH.destinationPort,
  ]
    .map((path) => findAttribute(request, MESSAGE.attributes, request.length, path));
  const requests = new Uint8Array(connections.length * request.length);
  connections.forEach((key, n) => {
    const at = n * request.length;
    requests.set(request, at);
    requests.set(u32(n), at + MESSAGE.sequence);
    const [server, client] = [[localAddressOf(key), key[1]!], [remoteAddressOf(key), key[2]!]];
    // The kernel finds either direction. A socket behind a translation matches only that of replies.
    const fields = isTranslated(key) ? [...client, ...server] : [...server, ...client];
    fields.forEach((words, index) => writeWords(requests, at + places[index]!, words));
  });
  return requests;
}

/** Whether a segment is invalid unless netfilter has seen the beginning of its connection. */
export function isTrackingStrict(): boolean {
  return setting("nf_conntrack_tcp_loose") === 0;
}

function setting(name: string): number {
  try {
    return Number(Deno.readTextFileSync(`/proc/sys/net/netfilter/${name}`));
  } catch {
    return NaN;
  }
}

/** Reports each open connection with a translated destination. */
export function visitTranslated(visit: (key: ConnectionKey) => void): Promise<void> {
  const translated = Uint8Array.of(0, 0, 0, IPS_DST_NAT);
  return visitDump({
    protocol: NETLINK.NETFILTER,
    type: IPCTNL_MSG_CT_GET,
    fixed: new Uint8Array(4),
    attributes: [[CTA.STATUS, translated], [CTA.STATUS_MASK, translated]],
    what: "list translated connections",
  }, (bytes, start, end) => {
    const find = (path: readonly number[]) => findAttribute(bytes, start + 4, end, path);
    // Older kernels ignore the filter.
    if ((bytes[find(PATH.status) + 3]! & IPS_DST_NAT) === 0) return;
    if (!OPEN_STATES.includes(bytes[find(PATH.tcpState)])) return;
    const family = bytes[start] === AF_INET6 ? 6 : 4;
    visit(keyAt(bytes, KEY_FLAGS.TRANSLATED | (family === 6 ? KEY_FLAGS.IPV6 : 0), {
      localPort: find(PATH.destinationPort),
      remotePort: find(PATH.sourcePort),
      local: find(PATH.destination[family]),
      remote: find(PATH.source[family]),
    }));
  });
}
