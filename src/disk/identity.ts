/** Tells whether a path still leads to the disk that it led to before, without reading the disk. */
import { bootId } from "../os/clock.ts";
import { readAttribute, sysfsDirectory } from "./block_device.ts";

/** The attributes of a disk, by name. Older versions compare only the names that they know. */
export type DiskIdentity = Readonly<Record<string, string>>;

/**
 * How a disk relates to a recorded one. The three values in the middle apply to devices without a
 * serial number: `unknown` under the same path after a boot, `reattached` under the same path
 * within one boot, and `renamed` under a different path after a boot.
 */
export type Relation = "same" | "unknown" | "reattached" | "renamed" | "different";

/** The sysfs attributes that never change for a given disk, logical volume or array. */
const SERIALS = ["wwid", "device/wwid", "serial", "device/serial", "dm/uuid", "md/uuid"];
/** The number of characters at the end of a path that are recorded. */
const PATH_MAX = 512;

/** Identifies a file by its inode, and a device by its serial number and its place in this boot. */
export function diskIdentity(disk: string): DiskIdentity {
  const { isBlockDevice, ino, birthtime, rdev } = Deno.statSync(disk);
  const path = disk.slice(-PATH_MAX);
  if (!isBlockDevice) {
    // A file system gives the inode number of a deleted file to the next new file.
    return { path, inode: String(ino), ...(birthtime && { born: String(birthtime.getTime()) }) };
  }
  const directory = sysfsDirectory(rdev ?? 0);
  const start = readAttribute(directory, "start");
  const whole = start === undefined ? directory : `${directory}/..`;
  const attributes = [...SERIALS, "diskseq"].map((name) => [name, readAttribute(whole, name)]);
  return {
    path,
    boot: bootId(),
    number: String(rdev),
    ...Object.fromEntries([...attributes, ["start", start]].filter(([, value]) => value)),
  };
}

/** Compares two identities. A missing attribute proves nothing. */
export function relationOf(before: DiskIdentity, now: DiskIdentity): Relation {
  const equal = (name: string) => name in before && before[name] === now[name];
  const differs = (name: string) => name in before && name in now && !equal(name);
  if (Object.keys(before).length === 0) return "unknown";
  if ("inode" in before || "inode" in now) {
    return equal("inode") && !differs("born") ? "same" : "different";
  }
  if ([...SERIALS, "start"].some(differs)) return "different";
  // Since Linux 5.15, diskseq is a number that no two disks receive in one boot.
  const isSame = SERIALS.some(equal) || ["boot", "number", "diskseq"].every(equal);
  if (isSame && "start" in before === "start" in now) return "same";
  if (SERIALS.some((name) => name in before)) return "different";
  if (equal("boot") && ["number", "diskseq"].some(differs)) {
    return differs("path") ? "different" : "reattached";
  }
  return differs("path") ? "renamed" : "unknown";
}
