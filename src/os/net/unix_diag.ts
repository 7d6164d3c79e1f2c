/**
 * Finds the file systems that hold Unix sockets, through sock_diag(7). The path of a socket is not
 * sufficient, because a later mount may cover it.
 *
 * @module
 */
import { decodeAttributes } from "./netlink_message.ts";
import { dumpOf, NETLINK } from "./netlink_socket.ts";

const SOCK_DIAG_BY_FAMILY = 20;
const AF_UNIX = 1;
const ALL_STATES = 0xffffffff;
const UDIAG_SHOW_VFS = 2;
const UNIX_DIAG_VFS = 1;
/** The size of `struct unix_diag_msg`. */
const ANSWER_BYTES = 16;
const MINOR_BITS = 20;

/**
 * Maps the inode of each path-bound Unix socket in this network namespace to the MAJOR:MINOR of its
 * file system, as in the mount table. Without the module `unix_diag`, it throws an OsError or
 * returns an empty map.
 */
export function socketDevices(): Map<number, string> {
  // struct unix_diag_req: family, states, inode, what to show, cookie.
  const request = new Uint8Array(
    Uint32Array.of(AF_UNIX, ALL_STATES, 0, UDIAG_SHOW_VFS, 0, 0).buffer,
  );
  const devices = new Map<number, string>();
  for (const body of dumpOf(NETLINK.SOCK_DIAG, SOCK_DIAG_BY_FAMILY, request, "unix sockets")) {
    const file = decodeAttributes(body, ANSWER_BYTES).get(UNIX_DIAG_VFS);
    if (file === undefined) continue;
    const device = new DataView(file.buffer).getUint32(4, true);
    const inode = new DataView(body.buffer, body.byteOffset).getUint32(4, true);
    devices.set(inode, `${device >>> MINOR_BITS}:${device % 2 ** MINOR_BITS}`);
  }
  return devices;
}
