/**
 * Configures the kernel's NBD client, /dev/nbdN, over generic netlink (linux/nbd-netlink.h), as
 * nbd-client(8) does after its handshake. This requires CAP_SYS_ADMIN and works only in the initial
 * network namespace.
 *
 * @module
 */
import { ERRNO } from "../errno.ts";
import { check, closeQuietly, libc, OsError } from "../libc.ts";
import { type Attribute, decodeAttributes, nest, u32, u64 } from "../net/netlink_message.ts";
import { failure, NETLINK, queryInBackground, requestInBackground } from "../net/netlink_socket.ts";
import { socketPair } from "../net/sockets.ts";
import { withKernelLabel } from "../process/selinux.ts";

/** The generic netlink controller, which resolves family names to numbers. */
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

/**
 * A device and its backend identifier. Since Linux 5.14, the kernel stores the identifier and
 * requires it for changes.
 */
export interface NbdDevice {
  readonly index: number;
  readonly backend: string;
}

/** The parameters for attaching a device to a socket that has completed the NBD handshake. */
export interface NbdConnect extends NbdDevice {
  readonly fd: number;
  /** The size in bytes. */
  readonly size: number;
  readonly blockSize: number;
  /** Transmission flags. */
  readonly flags: number;
  /** The number of seconds for which requests wait for a new connection before they fail. */
  readonly reconnect: number;
}

/** A new size for a device, or a socket that replaces its broken connection. */
export interface NbdChange extends NbdDevice {
  readonly size?: number;
  readonly fd?: number;
}

export function connectAttributes(connect: NbdConnect): Attribute[] {
  return [
    ...deviceAttributes(connect),
    [ATTRIBUTE.SIZE_BYTES, u64(connect.size)],
    [ATTRIBUTE.BLOCK_SIZE_BYTES, u64(connect.blockSize)],
    // Disable the timeout, because the volume answers every request in time, if necessary with an
    // error. The kernel resends requests that were lost with a connection after the queue's
    // io_timeout.
    [ATTRIBUTE.TIMEOUT, u64(0)],
    [ATTRIBUTE.DEAD_CONN_TIMEOUT, u64(connect.reconnect)],
    [ATTRIBUTE.SERVER_FLAGS, u64(connect.flags)],
    [ATTRIBUTE.SOCKETS, sockets(connect.fd)],
  ];
}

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

/** Creates a connection for a device, which confined services may use through the driver. */
export function deviceSocketPair(): [number, number] {
  return withKernelLabel(() => {
    const pair = socketPair();
    const byte = new Uint8Array(1);
    try {
      // A policy may let this process create a socket that it may neither write nor read.
      check(libc.write(pair[0], byte, 1), "write", "socket pair");
      check(libc.read(pair[1], byte, 1), "read", "socket pair");
    } catch (error) {
      for (const fd of pair) closeQuietly(fd);
      throw error;
    }
    return pair;
  });
}

/**
 * Connects a device. Rejects with an OsError, which is EBUSY if the device is already connected or
 * is being opened.
 */
export function connectNbd(connect: NbdConnect): Promise<void> {
  return change(COMMAND.CONNECT, connect.index, connectAttributes(connect));
}

/**
 * Reconfigures a connected device, or rejects with an OsError. The kernel silently ignores a new
 * socket unless the current connection is broken.
 */
export function changeNbd(changed: NbdChange): Promise<void> {
  return change(COMMAND.RECONFIGURE, changed.index, changeAttributes(changed));
}

/** Disconnects a device, or rejects with an OsError. Processes that have it open get I/O errors. */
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
  const answer = await requestInBackground(NETLINK.GENERIC, family, header, attributes, what);
  if (answer.errno !== 0) throw failure(what, answer.errno, answer.text);
}

/** Looks up the number of the generic netlink family "nbd". */
async function findFamily(): Promise<number> {
  const header = Uint8Array.of(CONTROLLER.GETFAMILY, 1, 0, 0);
  const name: Attribute = [CONTROLLER.FAMILY_NAME, new TextEncoder().encode("nbd\0")];
  const what = "look up the nbd driver (available only in the initial network namespace)";
  const body = await queryInBackground(NETLINK.GENERIC, CONTROLLER.ID, header, [name], what);
  const id = decodeAttributes(body, 4).get(CONTROLLER.FAMILY_ID);
  if (id === undefined) throw new OsError("netlink", ERRNO.ENOENT, what);
  return new DataView(id.buffer, id.byteOffset).getUint16(0, true);
}
