/**
 * Configures the kernel's NBD client, /dev/nbdN, over generic netlink (linux/nbd-netlink.h), as
 * nbd-client(8) does after its handshake. This requires CAP_SYS_ADMIN and works only in the initial
 * network namespace.
 *
 * @module
 */
import { ERRNO } from "../errno.ts";
import { OsError } from "../libc.ts";
import { type Attribute, decodeAttributes, nest, u32, u64 } from "../net/netlink_message.ts";
import { askAside, failure, NETLINK, requestAside } from "../net/netlink_socket.ts";

/** Who knows the numbers of the others. */
const CONTROLLER = { ID: 16, GETFAMILY: 3, FAMILY_ID: 1, FAMILY_NAME: 2 } as const;
const COMMAND = { CONNECT: 1, DISCONNECT: 2, RECONFIGURE: 3 } as const;
const ATTRIBUTE = {
  INDEX: 1,
  SIZE_BYTES: 2,
  BLOCK_SIZE_BYTES: 3,
  TIMEOUT: 4,
  SERVER_FLAGS: 5,
  SOCKETS: 7,
  DEAD_CONN_TIMEOUT: 8,
  BACKEND_IDENTIFIER: 10,
} as const;
const SOCKET_ITEM = 1;
const SOCKET_FD = 1;

/** A device, and who may change it: a name that the kernel keeps with it since Linux 5.14. */
export interface NbdDevice {
  readonly index: number;
  readonly backend: string;
}

/** How the kernel is to use a connection whose handshake is done. */
export interface NbdConnect extends NbdDevice {
  readonly fd: number;
  /** Bytes. */
  readonly size: number;
  readonly blockSize: number;
  /** Transmission flags. */
  readonly flags: number;
  /** Requests wait for a new connection for so many seconds before they fail. */
  readonly reconnect: number;
}

/** What is to change: another size, or a connection in place of a broken one. */
export interface NbdChange extends NbdDevice {
  readonly size?: number;
  readonly fd?: number;
}

/** Attributes of a request to connect. */
export function connectAttributes(connect: NbdConnect): Attribute[] {
  return [
    ...deviceAttributes(connect),
    [ATTRIBUTE.SIZE_BYTES, u64(connect.size)],
    [ATTRIBUTE.BLOCK_SIZE_BYTES, u64(connect.blockSize)],
    // None: the volume answers each request in time, with an error if need be. What got lost with a broken
    // connection the kernel sends again after the io_timeout of its queue.
    [ATTRIBUTE.TIMEOUT, u64(0)],
    [ATTRIBUTE.DEAD_CONN_TIMEOUT, u64(connect.reconnect)],
    [ATTRIBUTE.SERVER_FLAGS, u64(connect.flags)],
    [ATTRIBUTE.SOCKETS, sockets(connect.fd)],
  ];
}

/** Attributes of a request to change a device. */
export function changeAttributes({ size, fd, ...device }: NbdChange): Attribute[] {
  const attributes = deviceAttributes(device);
  if (size !== undefined) attributes.push([ATTRIBUTE.SIZE_BYTES, u64(size)]);
  if (fd !== undefined) attributes.push([ATTRIBUTE.SOCKETS, sockets(fd)]);
  return attributes;
}

function deviceAttributes({ index, backend }: NbdDevice): Attribute[] {
  return [
    [ATTRIBUTE.INDEX, u32(index)],
    [ATTRIBUTE.BACKEND_IDENTIFIER, new TextEncoder().encode(`${backend}\0`)],
  ];
}

function sockets(fd: number): Uint8Array {
  return nest([[SOCKET_ITEM, nest([[SOCKET_FD, u32(fd)]])]]);
}

/** Connects a device. Rejects with an OsError; EBUSY: somebody has connected it, or opens it just now. */
export function connectNbd(connect: NbdConnect): Promise<void> {
  return change(COMMAND.CONNECT, connect.index, connectAttributes(connect));
}

/**
 * Changes a connected device. Rejects with an OsError. While its connection is not broken the kernel takes no
 * other one, and says nothing of that.
 */
export function changeNbd(changed: NbdChange): Promise<void> {
  return change(COMMAND.RECONFIGURE, changed.index, changeAttributes(changed));
}

/** Disconnects a device; whoever has it open gets errors. Rejects with an OsError. */
export function disconnectNbd(device: NbdDevice): Promise<void> {
  return change(COMMAND.DISCONNECT, device.index, deviceAttributes(device));
}

async function change(
  command: number,
  index: number,
  attributes: readonly Attribute[],
): Promise<void> {
  const what = `/dev/nbd${index}`;
  const header = Uint8Array.of(command, 1, 0, 0);
  const family = await findFamily();
  const answer = await requestAside(NETLINK.GENERIC, family, header, attributes, what);
  if (answer.errno !== 0) throw failure(what, answer.errno, answer.text);
}

/** The number by which this kernel knows the family "nbd". */
async function findFamily(): Promise<number> {
  const header = Uint8Array.of(CONTROLLER.GETFAMILY, 1, 0, 0);
  const name: Attribute = [CONTROLLER.FAMILY_NAME, new TextEncoder().encode("nbd\0")];
  const what = "look up the nbd driver (available only in the initial network namespace)";
  const body = await askAside(NETLINK.GENERIC, CONTROLLER.ID, header, [name], what);
  const id = decodeAttributes(body, 4).get(CONTROLLER.FAMILY_ID);
  if (id === undefined) throw new OsError("netlink", ERRNO.ENOENT, what);
  return new DataView(id.buffer, id.byteOffset).getUint16(0, true);
}
