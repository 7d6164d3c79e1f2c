/** Creates, switches and deletes macvlan interfaces over rtnetlink(7). */
import { ERRNO } from "../errno.ts";
import { type Attribute, encodeMessage, nest, NLM_F, u32 } from "./netlink_message.ts";
import { failure, NETLINK, request, requestInBackground } from "./netlink_socket.ts";

const RTM = { NEWLINK: 16, DELLINK: 17, SETLINK: 19 } as const;
const IFLA = { ADDRESS: 1, IFNAME: 3, LINK: 5, LINKINFO: 18, IFALIAS: 20 } as const;
const INFO = { KIND: 1, DATA: 2 } as const;
const IFLA_MACVLAN_MODE = 1;
/**
 * Bridge mode is used because, in private mode, the parent interface would miss the broadcasts of
 * another node with the same MAC address.
 */
const MODE_BRIDGE = 4;
const IFF_UP = 1;

const terminated = (text: string) => new TextEncoder().encode(`${text}\0`);

/** Creates an interface that is down. Throws an OsError. */
export function addMacvlan(name: string, parentIndex: number, mac: string): void {
  const [header, attributes] = linkMessage(name, false);
  const data = nest([[IFLA_MACVLAN_MODE, u32(MODE_BRIDGE)]]);
  attributes.push(
    [IFLA.LINK, u32(parentIndex)],
    [IFLA.ADDRESS, Uint8Array.from(mac.split(":"), (byte) => parseInt(byte, 16))],
    [IFLA.LINKINFO, nest([[INFO.KIND, terminated("macvlan")], [INFO.DATA, data]])],
  );
  const what = `create macvlan interface ${name} with the address ${mac}`;
  const { errno, text } = request(
    NETLINK.ROUTE,
    RTM.NEWLINK,
    NLM_F.CREATE,
    header,
    attributes,
    what,
  );
  if (errno !== 0) throw failure(what, errno, text);
}

/** Sets an interface up or down. A missing interface counts as down. Throws an OsError. */
export function setLink(name: string, up: boolean): void {
  const what = `set interface ${name} ${up ? "up" : "down"}`;
  const { errno, text } = request(NETLINK.ROUTE, RTM.SETLINK, 0, ...linkMessage(name, up), what);
  if (errno !== 0 && (up || errno !== ERRNO.ENODEV)) throw failure(what, errno, text);
}

/** Stores a text with an interface, without changing its state. Throws an OsError. */
export function setAlias(name: string, alias: string): void {
  const what = `set the alias of interface ${name}`;
  const attributes: Attribute[] = [[IFLA.IFNAME, terminated(name)], [
    IFLA.IFALIAS,
    terminated(alias),
  ]];
  const { errno, text } = request(
    NETLINK.ROUTE,
    RTM.SETLINK,
    0,
    new Uint8Array(16),
    attributes,
    what,
  );
  if (errno !== 0) throw failure(what, errno, text);
}

/** Deletes an interface on another thread, because that takes tens of milliseconds. */
export async function deleteLink(name: string): Promise<void> {
  const what = `delete interface ${name}`;
  const { errno, text } = await requestInBackground(
    NETLINK.ROUTE,
    RTM.DELLINK,
    ...linkMessage(name, false),
    what,
  );
  if (errno !== 0 && errno !== ERRNO.ENODEV) throw failure(what, errno, text);
}

/** The message that sets an interface down, for another process to send. */
export function linkShutdown(name: string): Uint8Array {
  return encodeMessage(RTM.SETLINK, NLM_F.REQUEST, 0, ...linkMessage(name, false));
}

function linkMessage(name: string, up: boolean): [Uint8Array, Attribute[]] {
  // struct ifinfomsg: family and type, index, flags, the flags to change.
  const header = new Uint8Array(Uint32Array.of(0, 0, up ? IFF_UP : 0, IFF_UP).buffer);
  return [header, [[IFLA.IFNAME, terminated(name)]]];
}
