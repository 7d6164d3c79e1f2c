/**
 * Provides a snapshot as a read-only /dev/nbdN. The command connects to the agent's snapshot socket
 * and passes the connection to the kernel, so no process has to stay behind.
 */
import { Buffer } from "node:buffer";
import { snapshotSocket } from "../../config/sections/snapshots.ts";
import type { Config } from "../../config/types.ts";
import { connectNbd, disconnectNbd } from "../../os/device/nbd_device.ts";
import { check, closeQuietly, libc, OsError } from "../../os/libc.ts";
import { encodeUnixSockaddr, setNonblocking, unixSocket } from "../../os/net/sockets.ts";
import { withKernelLabel } from "../../os/process/selinux.ts";
import { encode, uint32 } from "../../wire/link_messages.ts";
import { whenUnused } from "../../resource/mount/device_users.ts";
import { DeviceOwner, indexOf } from "../../disk/device_owner.ts";
import { loadNbdModule } from "../../resource/host/nbd_module.ts";

const GREETING_BYTES = 18;
const FIXED_NEWSTYLE_WITHOUT_ZEROES = 3;
const OPTION_EXPORT_NAME = 1;
const MSG_WAITALL = 0x100;
/** The number of NBD devices to try, because a device can be busy without being connected. */
const ATTEMPTS = 8;

/** The device of one snapshot on this node. */
export class SnapshotDevice {
  readonly #config: Config;
  readonly #volume: string;
  readonly #export: string;
  readonly #owner: DeviceOwner;

  constructor(config: Config, node: string, volume: string, name: string) {
    this.#config = config;
    this.#volume = volume;
    this.#export = `${volume}@${name}`;
    const { cluster, paths: { state } } = config;
    this.#owner = new DeviceOwner({ cluster: cluster.name, node, state, volume: this.#export });
  }

  /** The device, or null if the snapshot is not attached. */
  get path(): string | null {
    const [index] = this.#owner.own();
    return index === undefined ? null : `/dev/nbd${index}`;
  }

  /** Resolves to the path of the new device. */
  attach(): Promise<string> {
    const { volumes, paths } = this.#config;
    const socket = snapshotSocket(paths.runtime, this.#volume);
    return attachExport(this.#owner, socket, this.#export, volumes);
  }

  /** Rejects if the device is mounted or open. */
  async detach(complain: (text: string) => void): Promise<void> {
    for (const index of this.#owner.own()) {
      await whenUnused(`/dev/nbd${index}`, complain);
      await disconnectNbd({ index, backend: this.#owner.backend });
    }
  }
}

/** Connects an export to a device that none of the volumes reserves, and resolves to its path. */
export async function attachExport(
  owner: DeviceOwner,
  socket: string,
  name: string,
  volumes: Config["volumes"],
): Promise<string> {
  await loadNbdModule();
  const spared = volumes.flatMap(({ device = "auto" }) => device === "auto" ? [] : indexOf(device));
  const { fd, ...offer } = withKernelLabel(() => openExport(socket, name));
  try {
    for (let attempt = 1;; attempt++) {
      const device = { index: owner.free(spared), backend: owner.backend };
      try {
        await connectNbd({ ...device, ...offer, fd, blockSize: 512, reconnect: 0 });
        owner.remember(device.index);
        return `/dev/nbd${device.index}`;
      } catch (error) {
        if (!(error instanceof OsError) || error.code !== "EBUSY" || attempt === ATTEMPTS) {
          throw error;
        }
        spared.push(device.index);
      }
    }
  } finally {
    closeQuietly(fd);
  }
}

function openExport(socket: string, name: string): { fd: number; size: number; flags: number } {
  const fd = unixSocket();
  try {
    return { fd, ...negotiate(fd, socket, name) };
  } catch (error) {
    closeQuietly(fd);
    throw error;
  }
}

/** Performs the shortest NBD handshake, which selects the simple replies that the kernel expects. */
function negotiate(fd: number, socket: string, name: string): { size: number; flags: number } {
  const address = encodeUnixSockaddr(socket);
  setNonblocking(fd, false);
  check(libc.connect(fd, address, address.length), "connect", socket);
  const option = [
    encode("IHAVEOPT"),
    uint32(OPTION_EXPORT_NAME),
    uint32(name.length),
    encode(name),
  ];
  const request = Buffer.concat([uint32(FIXED_NEWSTYLE_WITHOUT_ZEROES), ...option]);
  check(libc.write(fd, request, request.length), "write", socket);
  const reply = new Uint8Array(GREETING_BYTES + 10);
  if (libc.recvfrom(fd, reply, reply.length, MSG_WAITALL, null, null) !== reply.length) {
    throw new Error(`${socket} does not export ${name}, or has too many clients`);
  }
  const view = new DataView(reply.buffer, GREETING_BYTES);
  return { size: Number(view.getBigUint64(0)), flags: view.getUint16(8) };
}
