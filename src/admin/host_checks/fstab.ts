/** Reads fstab(5), and finds the entries that refer to a disk. */
import { busyBoxTags } from "../../resource/mount/file_systems.ts";

/** One line of the file. */
export interface FstabEntry {
  /** The line number, starting at 1. */
  readonly line: number;
  /** The first field: a path, or a tag such as `UUID=…`, without quotes and escapes. */
  readonly source: string;
  readonly target: string;
}

/** The identifiers that blkid(8) reports for a device, keyed by their udev names. */
export type Identifiers = Readonly<Record<string, string>>;

/** For each tag of fstab: the identifier that it names, and its directory of links in `/dev/disk`. */
const TAGS: Readonly<Record<string, readonly [string, string]>> = {
  UUID: ["ID_FS_UUID_ENC", "by-uuid"],
  LABEL: ["ID_FS_LABEL_ENC", "by-label"],
  PARTUUID: ["ID_PART_ENTRY_UUID", "by-partuuid"],
  PARTLABEL: ["ID_PART_ENTRY_NAME", "by-partlabel"],
  ID: ["", "by-id"],
};

/** Parses the output of `blkid -o udev`. BusyBox ignores the option, and prints its own format. */
export function identifiersIn(output: string): Identifiers {
  return Object.fromEntries(
    output.startsWith("/")
      ? Object.entries(busyBoxTags(output)).flatMap((
        [tag, value],
      ) => [[`ID_FS_${tag}`, value], [`ID_FS_${tag}_ENC`, value]])
      : output.split("\n").map((line) => line.split(/=(.*)/, 2)),
  );
}

/** The entries in the text of an fstab. */
export function parseFstab(text: string): FstabEntry[] {
  return text.split("\n").flatMap((content, index) => {
    const [source, target] = content.trim().split(/\s+/).map((field) =>
      field.replace(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(parseInt(octal, 8)))
    );
    if (source === undefined || target === undefined || source.startsWith("#")) return [];
    return [{ line: index + 1, source: source.replace(/^(\w+=)(["'])(.*)\2$/, "$1$3"), target }];
  });
}

/**
 * Whether an entry's source can resolve to the disk. Identifiers are compared as well as links,
 * because the volume's own device has the same UUID and label, and udev links to only one of the two.
 */
export function refersTo(source: string, disk: string, identifiers: Identifiers): boolean {
  for (const [tag, [key, directory]] of Object.entries(TAGS)) {
    const links = `/dev/disk/${directory}/`;
    const prefix = [`${tag}=`, links].find((each) => source.startsWith(each));
    if (prefix === undefined) continue;
    const value = source.slice(prefix.length);
    const own = identifiers[key];
    if (own !== undefined && unescapeHex(own) === unescapeHex(value)) return true;
    return isSameDisk(`${links}${value}`, disk);
  }
  return source.startsWith("/") && isSameDisk(source, disk);
}

/** udev writes a space as `\x20`. */
function unescapeHex(text: string): string {
  return text.replace(/\\x([0-7][0-9a-f])/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}

function isSameDisk(path: string, disk: string): boolean {
  try {
    const [one, other] = [Deno.statSync(path), Deno.statSync(disk)];
    return one.isBlockDevice && other.isBlockDevice
      ? one.rdev === other.rdev
      : one.dev === other.dev && one.ino === other.ino;
  } catch {
    // A path that does not exist mounts nothing.
    return false;
  }
}
