/** Finds the users of a block device, and waits until it is unused. */
import { isClaimed } from "../../os/disk/claimed.ts";
import { pause } from "../../os/process/timers.ts";
import { nameUsers, usersOf } from "./file_users.ts";
import { foreignMounts, type Mount, mountTable } from "../../os/disk/mount_table.ts";
import { readAttribute } from "../../disk/block_device.ts";
import { runningMs } from "../../os/process/running_time.ts";

/**
 * How long to wait, in milliseconds, for an unmounted file system that is still writing back its
 * data.
 */
export const BUSY_TIMEOUT_MS = 25_000;
/** How long to wait, in milliseconds, for a program such as LVM that briefly scans all devices. */
const SCAN_TIMEOUT_MS = 2_000;
/**
 * udev probes a device after every change and always closes it again, but late on a busy machine.
 */
const UDEV = /\((udev-worker|systemd-udevd)\)/;
const RETRY = 100;

/** Writes a warning to the log. */
type Warn = (text: string) => void;

/**
 * Waits until the device `/dev/NAME` is unused. After a timeout, throws an error that names its
 * users.
 */
export async function whenUnused(path: string, warn: Warn): Promise<void> {
  const began = runningMs();
  const since = () => runningMs() - began;
  for (;;) {
    const users = await describeUsers(path, warn);
    if (users === "") break;
    const timeout = UDEV.test(users) ? BUSY_TIMEOUT_MS : SCAN_TIMEOUT_MS;
    if (since() > timeout) throw new Error(`${path} is still open: ${users}`);
    await pause(RETRY);
  }
  while (await isClaimed(path)) {
    if (since() > BUSY_TIMEOUT_MS) {
      throw new Error(`${path} is still open: ${await openedBy(path, warn)}`);
    }
    await pause(RETRY);
  }
}

/** Describes what holds the device `/dev/NAME` open, for an error message. */
export async function openedBy(path: string, warn: Warn): Promise<string> {
  return await describeUsers(path, warn) ||
    "no process was found that uses it, so a lazily unmounted file system may still hold it";
}

/** Lists the mounts, stacked devices and processes that use a device. Empty if none was found. */
async function describeUsers(path: string, warn: Warn): Promise<string> {
  const sysfs = `/sys/block/${path.slice("/dev/".length)}`;
  const number = readAttribute(sysfs, "dev");
  const isOurs = ({ device, source }: Mount) => device === number || source === path;
  const mounts = (await mountTable()).filter(isOurs);
  const foreign = (await foreignMounts(isOurs)).filter(isOurs);
  const holders = [...Deno.readDirSync(`${sysfs}/holders`)].map(({ name }) => `/dev/${name}`);
  const users = await usersOf([{ path }], warn);
  return [
    ...mounts.map((mount) => `it is mounted on ${mount.path}`),
    ...foreign.map((mount) =>
      `process ${mount.pid} has it mounted on ${mount.path} in another ` +
      "mount namespace, such as a container"
    ),
    ...holders.map((name) => `${name} is stacked on it`),
    ...(users.length > 0 ? [nameUsers(users)] : []),
  ].join(", ");
}
