/**
 * Lists the TCP connections whose destination netfilter translates, such as those to the published
 * port of a container. They have no socket in this network namespace. The constants are from
 * linux/netfilter/nfnetlink_conntrack.h.
 */
import { type ConnectionKey, KEY_FLAGS, keyAt } from "../../base/connection_key.ts";
import { findAttribute, visitDump } from "./netlink_bulk.ts";
import { NETLINK } from "./netlink_socket.ts";

const IPCTNL_MSG_CT_GET = 0x101;
const CTA = { STATUS: 3, STATUS_MASK: 26 } as const;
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
