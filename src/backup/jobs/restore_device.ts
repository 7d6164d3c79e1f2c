/** Decides whether a restore may overwrite a block device. */
import { type Disk, DiskError, lockDisk, releaseDisk } from "../../disk/disk.ts";
import { contentOf, readAt, volumeAtEnd } from "../../disk/disk_content.ts";
import { loadConfig } from "../../config/load.ts";
import type { Config } from "../../config/types.ts";
import { pause } from "../../os/process/timers.ts";
import { nameUsers, usersOf } from "../../resource/mount/file_users.ts";
import { findHeader, TABLE_OFFSET } from "../../snapshot/format.ts";
import {
  internalMetadataOffset,
  META_PAGE_BYTES,
  SUPERBLOCK_OFFSETS,
} from "../../volume/disk/layout.ts";
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import { readAttribute } from "../../disk/block_device.ts";
import { CommandError } from "../../base/exit.ts";
import { basename } from "node:path";
import type { Interactive, Terminal } from "../../base/terminal.ts";
import { type ConfigSelection, findLocalNode } from "../../config/selection.ts";
import { exists } from "../image.ts";

/** The number of the block device at this path, or null if there is none. */
export function deviceAt(path: string): number | null {
  try {
    const { isBlockDevice, rdev } = Deno.statSync(path);
    return isBlockDevice ? rdev : null;
  } catch {
    return null;
  }
}

/**
 * Opens a device exclusively for a restore. Until the result is disposed of, the device cannot be
 * mounted, and no agent can open it.
 */
export async function claimDevice(
  path: string,
  bytes: number,
  options: ConfigSelection & Interactive & { readonly id: number; readonly yes: boolean },
): Promise<Disposable> {
  const { terminal } = options;
  await refuseUsers(path, terminal);
  using held = new DisposableStack();
  try {
    const disk = held.adopt(lockDisk(path, { direct: false }), ({ fd }) => releaseDisk(fd));
    if (disk.size < bytes) {
      throw new CommandError(`${path} has ${disk.size} bytes, but the backup needs ${bytes}`);
    }
    const [volume, metadata] = volumeOn(disk, bytes, options);
    if (volume !== undefined) {
      const erase = `${deviceAt(metadata) === null ? "rm" : "blkdiscard -fz"} ${metadata}`;
      throw new CommandError(
        `${path} belongs to a replica of volume ${volume}. To restore that volume, omit --to. If ` +
          `the replica is no longer needed, DESTROY it first with "${erase}"`,
      );
    }
    // A device without a known signature may still hold data, so the question is always asked.
    const content = contentOf(disk) ?? "no recognized content";
    terminal.confirm(
      `${path} holds ${content}. OVERWRITE it with backup ${options.id}?`,
      options.yes,
    );
    return held.move();
  } catch (error) {
    throw error instanceof DiskError ? new CommandError(error.message) : error;
  }
}

/** Finds the users that an exclusive open does not notice, such as a virtual machine. */
async function refuseUsers(path: string, terminal: Terminal): Promise<void> {
  const device = Deno.realPathSync(path);
  if (readAttribute(`/sys/block/${basename(device)}`, "backend")?.startsWith("bascule:")) {
    throw new CommandError(`${path} is provided by bascule. To restore a volume, omit --to`);
  }
  for (let attempts = 10;; attempts--) {
    const users = await usersOf([{ path: device }], terminal.printError);
    if (users.length === 0) return;
    if (attempts === 0) throw new CommandError(`${path} is in use: ${nameUsers(users)}`);
    // Retry, because udev opens a device briefly after each change.
    await pause(100);
  }
}

/** A configured disk without metadata is not a replica yet, so a recovery can restore to it. */
function volumeOn(
  { path, size }: Disk,
  bytes: number,
  options: ConfigSelection,
): [volume: string | undefined, metadata: string] {
  const { config } = loadConfig(options.config, options.paths);
  const places: (readonly [string, number])[] = [
    [path, 0],
    [path, internalMetadataOffset(bytes)],
    ...(config ? metadataPlaces(path, config, options) : []),
  ];
  for (const [file, start] of places) {
    const pages = readAt(file, start, SUPERBLOCK_OFFSETS[1] + META_PAGE_BYTES);
    const { superblock } = newestSuperblock(pages);
    if (superblock !== undefined) return [superblock.volume, file];
  }
  const store = findHeader(readAt(path, 0, TABLE_OFFSET));
  return [volumeAtEnd(path, size) ?? store?.header.volume, path];
}

function metadataPlaces(path: string, config: Config, options: ConfigSelection) {
  const local = findLocalNode(config, options)?.name;
  return config.volumes.flatMap(({ size, replicas }) =>
    replicas.filter(({ node, disk }) =>
      node === (local ?? node) && deviceAt(disk) === deviceAt(path)
    )
      .map(({ metaDisk }): [string, number] =>
        metaDisk === "internal" ? [path, internalMetadataOffset(size)] : [metaDisk, 0]
      )
  ).filter(([file]) => exists(file));
}
