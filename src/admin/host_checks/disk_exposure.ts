/** Finds fstab entries and other settings that can use a replica's backing disk directly. */
import { basename } from "node:path";
import { sysfsDirectory } from "../../disk/block_device.ts";
import { holdersOf, inUseText, withPartitions } from "../../disk/holders.ts";
import type { VolumeConfig } from "../../config/types.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import { type Identifiers, identifiersIn, parseFstab, refersTo } from "./fstab.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";

const FSTAB = "/etc/fstab";
/** The timeout of blkid and lvm, in milliseconds. */
const TIMEOUT_MS = 15_000;
const CONSEQUENCE = "Writes to a backing disk are not replicated.";

/** The backing disk itself, or a partition that the kernel has found on it. */
interface Exposed {
  readonly path: string;
  readonly identifiers: Identifiers;
}

/** One message for each fstab entry, holder, or automatic activation that can reach the node's disk. */
export async function exposureOf(volume: VolumeConfig, node: string): Promise<string[]> {
  const disk = volume.replicas.find((replica) => replica.node === node)?.disk;
  const devices = disk === undefined ? [] : await devicesOf(disk);
  if (disk === undefined || devices.length === 0) return [];
  const holders = holdersOf(disk);
  const found = [
    ...(holders.length === 0 ? [] : [`${inUseText(disk, holders)}. ${CONSEQUENCE}`]),
    ...devices.flatMap(fstabFindings),
  ];
  for (const device of devices) found.push(...await activationFindings(device, volume.name));
  return found.map((text) => `volumes.${volume.name}.replicas.${node}: ${text}`);
}

/** The lines of fstab that can mount a disk. */
export async function fstabLinesOf(disk: string): Promise<string[]> {
  const [text, [device]] = [readTextOrEmpty(FSTAB), await devicesOf(disk)];
  return parseFstab(text).filter(({ source }) => refersTo(source, disk, device?.identifiers ?? {}))
    .map(({ line }) => text.split("\n")[line - 1]!);
}

/** The result is empty if the disk is missing, which another check reports. */
async function devicesOf(disk: string): Promise<Exposed[]> {
  let info: Deno.FileInfo;
  try {
    info = Deno.statSync(disk);
  } catch {
    return [];
  }
  // A regular file cannot be mounted by its UUID.
  if (!info.isBlockDevice) return [{ path: disk, identifiers: {} }];
  const partitions = withPartitions(sysfsDirectory(info.rdev ?? 0)).slice(1);
  const paths = [disk, ...partitions.map((directory) => `/dev/${basename(directory)}`)];
  return await Promise.all(paths.map(async (path) => ({
    path,
    identifiers: identifiersIn(await outputOf("blkid", "-p", "-o", "udev", path) ?? ""),
  })));
}

function fstabFindings({ path, identifiers }: Exposed): string[] {
  let text: string;
  try {
    text = Deno.readTextFileSync(FSTAB);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    return [`${FSTAB} cannot be read, so it was not checked for ${path}. Run this command as root`];
  }
  return parseFstab(text).filter(({ source }) => refersTo(source, path, identifiers))
    .map(({ line, source, target }) =>
      `line ${line} of ${FSTAB} (${source} ${target}) can mount the backing disk ${path}. ` +
      `${CONSEQUENCE} Remove the line, and run "systemctl daemon-reload"`
    );
}

/** udev activates volume groups and assembles RAID arrays as soon as it sees their members. */
async function activationFindings(device: Exposed, volume: string): Promise<string[]> {
  const { path, identifiers: { ID_FS_TYPE: type, ID_FS_UUID: uuid } } = device;
  const rulesFile = `/etc/udev/rules.d/64-bascule-${volume}.rules`;
  // The udev rule must run after blkid (60, 63), and before the rules of md (64) and LVM (69),
  // which test ID_FS_TYPE.
  const rule = `SUBSYSTEM=="block", KERNEL!="nbd*", ENV{ID_FS_UUID}=="${uuid}", ` +
    `ENV{ID_FS_TYPE}="", ENV{ID_FS_USAGE}=""`;
  const afterwards = `  Then rebuild the initramfs ("update-initramfs -u" on Debian).`;
  if (type === "LVM2_member" && await isVisibleToLvm(path)) {
    return [[
      `LVM can activate the volume group on the backing disk ${path}. ${CONSEQUENCE} Put this ` +
      "pattern first in global_filter, in the devices section of /etc/lvm/lvm.conf:",
      `    global_filter = [ "r|${patternFor(path)}|" ]`,
      `  If LVM uses a devices file, it ignores filters: run "lvmdevices --deldev ${path}" instead.`,
      afterwards,
    ].join("\n")];
  }
  if (type !== "linux_raid_member" || hasText(rulesFile, `"${uuid}"`)) return [];
  return [[
    `udev can assemble the RAID array on the backing disk ${path}. ${CONSEQUENCE} Add this line ` +
    `to ${rulesFile}:`,
    `    ${rule}`,
    afterwards,
  ].join("\n")];
}

/**
 * Asks LVM, so that `global_filter`, the devices file and `scan_lvs` all apply. `filter` is replaced,
 * because any command may override it, and so that the volume's device is not seen as a duplicate.
 */
async function isVisibleToLvm(path: string): Promise<boolean> {
  const config = `devices { filter = [ "a|${patternFor(path)}|", "r|.*|" ] hints = "none" }`;
  const options = ["--readonly", "--foreign", "--shared", "--config", config];
  return await outputOf("lvm", "pvs", ...options, path) !== null;
}

/** A regular expression of LVM for one path. It has no backslashes, which lvm.conf would consume. */
function patternFor(path: string): string {
  return `^${path.replace(/[^\w/:-]/g, ".")}$`;
}

function hasText(path: string, text: string): boolean {
  try {
    return Deno.readTextFileSync(path).includes(text);
  } catch {
    return false;
  }
}

/** Returns null if the program is not installed, fails, or times out. */
async function outputOf(...command: string[]): Promise<string | null> {
  const { outcome, stdout } = await runToEnd(command, TIMEOUT_MS);
  return outcome === "succeeded" ? stdout : null;
}
