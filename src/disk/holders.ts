/** Uses the kernel's tables to find other users of a backing disk on this machine. */
import { namesIn } from "../os/best_effort.ts";
import { deviceOf, parseMountTable } from "../os/disk/mount_table.ts";
import { readAttribute, sysfsDirectory } from "./block_device.ts";

/** One user of a disk. */
export interface Holder {
  /** A clause about the disk: "it is mounted on /srv". */
  readonly what: string;
  /** The command that ends this use. */
  readonly release: string;
  readonly mountPoint?: string;
}

/**
 * Mounts, swap areas and stacked devices on a disk or its partitions, and writable loop devices that
 * it backs. A process that only has the disk open, such as an agent, is not listed.
 */
export function holdersOf(path: string): Holder[] {
  const real = Deno.realPathSync(path);
  const { isBlockDevice, rdev } = Deno.statSync(real);
  const devices = isBlockDevice ? withPartitions(sysfsDirectory(rdev ?? 0)) : [];
  return [...devices.flatMap(usersOf), ...loopDevicesOn(real), ...swapOn(real)];
}

/** The sysfs directory of a block device, followed by those of its partitions. */
export function withPartitions(directory: string | undefined): string[] {
  if (directory === undefined) return [];
  const inside = namesIn(directory).map((name) => `${directory}/${name}`);
  return [directory, ...inside.filter((each) => readAttribute(each, "partition") !== undefined)];
}

function usersOf(directory: string): Holder[] {
  const number = readAttribute(directory, "dev");
  const mounts = parseMountTable(readAttribute("/proc/self", "mountinfo") ?? "")
    .filter((mount) => deviceOf(mount) === number)
    .map(({ path }) => ({
      what: `it is mounted on ${path}`,
      release: `umount ${path}`,
      mountPoint: path,
    }));
  return [...mounts, ...namesIn(`${directory}/holders`).map(stackedDevice)];
}

function stackedDevice(name: string): Holder {
  const mapped = readAttribute(`/sys/class/block/${name}`, "dm/name");
  const path = mapped === undefined ? `/dev/${name}` : `/dev/mapper/${mapped}`;
  const release = readAttribute(`/sys/class/block/${name}`, "dm/uuid")?.startsWith("LVM-")
    ? `lvchange -an ${path}`
    : mapped !== undefined
    ? `dmsetup remove ${mapped}`
    : name.startsWith("md")
    ? `mdadm --stop ${path}`
    : `lsblk ${path}`;
  return { what: `${path} is active on it`, release };
}

/** A loop device takes no lock on its backing file, so it could write while the agent runs. */
function loopDevicesOn(path: string): Holder[] {
  return namesIn("/sys/block").filter((name) =>
    name.startsWith("loop") && readAttribute(`/sys/block/${name}`, "loop/backing_file") === path &&
    readAttribute(`/sys/block/${name}`, "ro") === "0"
  ).flatMap((name) => [
    ...withPartitions(`/sys/block/${name}`).flatMap(usersOf),
    { what: `/dev/${name} is attached to it`, release: `losetup -d /dev/${name}` },
  ]);
}

function swapOn(path: string): Holder[] {
  const areas = (readAttribute("/proc", "swaps") ?? "").split("\n");
  return areas.some((line) => line.split(/\s/)[0] === path)
    ? [{ what: "it is used as swap space", release: `swapoff ${path}` }]
    : [];
}

/** The problem and the commands that end it, for a disk with at least one holder. */
export function inUseText(path: string, holders: readonly Holder[]): string {
  return `${path} is in use outside bascule: ${holders.map(({ what }) => what).join(", and ")}. ` +
    `Run ${holders.map(({ release }) => `"${release}"`).join(", then ")}`;
}
