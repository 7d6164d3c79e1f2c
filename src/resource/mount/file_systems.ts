/** The programs that create, check, repair and grow each type of file system. */
import { isClusterFileSystem } from "../../config/lock_types.ts";

/** The file systems that `volume format` can create. */
export const FILE_SYSTEMS = ["ext4", "xfs", "btrfs", "ocfs2", "gfs2"] as const;
/** The names of the DLM's cluster and of the lockspace of GFS2. */
export const LOCK_TABLE = "bascule:shared";
/**
 * The names in the superblock, which the agent's mount overrides. The kernel refuses another cluster's
 * name, so a plain mount of a backup or a snapshot fails instead of waiting for a lockspace.
 */
const STORED_LOCK_TABLE = "bascule-copy:data";

/**
 * The commands for one type of file system. All except `grow` take the device as their last
 * argument.
 */
export interface FileSystemTools {
  /** The Debian package that provides the programs. */
  readonly package: string;
  /**
   * Creates the file system over any existing content. It assumes 4096-byte sectors, which a future
   * server may have.
   */
  readonly make: readonly string[];
  /**
   * Replays the journal, checks the file system only if it is marked as damaged, and makes the
   * repairs that are safe without an administrator.
   */
  readonly preen?: readonly string[];
  /**
   * Runs a full check. For types without `preen`, it is read-only and needs the journal to have
   * been replayed.
   */
  readonly check: readonly string[];
  /** The interactive repair command for an administrator. */
  readonly repair: readonly string[];
  /** The option of `repair` that answers all its questions with yes. */
  readonly yes?: string;
  /**
   * The highest exit code of `preen`, `check` and `repair` that means the file system is intact.
   */
  readonly maxSuccessCode: number;
  /** Grows the mounted file system to the size of its device. */
  grow(device: string, path: string): readonly string[];
}

const TOOLS: Readonly<Record<typeof FILE_SYSTEMS[number], FileSystemTools>> = {
  ext4: {
    package: "e2fsprogs",
    make: ["mkfs.ext4", "-q", "-F", "-b", "4096"],
    preen: ["e2fsck", "-p", "-C", "1"],
    check: ["e2fsck", "-p", "-f", "-C", "1"],
    repair: ["e2fsck", "-f"],
    yes: "-y",
    maxSuccessCode: 3,
    grow: (device) => ["resize2fs", device],
  },
  xfs: {
    package: "xfsprogs",
    make: ["mkfs.xfs", "-q", "-f", "-s", "size=4096"],
    check: ["xfs_repair", "-n"],
    repair: ["xfs_repair"],
    maxSuccessCode: 0,
    grow: (_device, path) => ["xfs_growfs", "-d", path],
  },
  btrfs: {
    package: "btrfs-progs",
    make: ["mkfs.btrfs", "-q", "-f"],
    check: ["btrfs", "check", "--readonly"],
    // The btrfs developers warn against using --repair without their advice.
    repair: ["btrfs", "check"],
    maxSuccessCode: 0,
    grow: (_device, path) => ["btrfs", "filesystem", "resize", "max", path],
  },
  ocfs2: {
    package: "ocfs2-tools",
    // Without -x, it asks before it overwrites OCFS2.
    make: ["mkfs.ocfs2", "-q", "-F", "-x", "-b", "4096"],
    check: ["fsck.ocfs2", "-f", "-n"],
    repair: ["fsck.ocfs2", "-f"],
    yes: "-y",
    maxSuccessCode: 1,
    grow: (device) => ["tunefs.ocfs2", "-S", device],
  },
  gfs2: {
    package: "gfs2-utils",
    make: ["mkfs.gfs2", "-q", "-O", "-b", "4096", "-p", "lock_dlm", "-t", STORED_LOCK_TABLE],
    check: ["fsck.gfs2", "-n"],
    repair: ["fsck.gfs2"],
    yes: "-y",
    maxSuccessCode: 1,
    grow: (_device, path) => ["gfs2_grow", path],
  },
};

/**
 * Returns the tools for a file system type as reported by blkid(8), or undefined if the type is not
 * supported.
 */
export function toolsOf(type: string | undefined): FileSystemTools | undefined {
  const known = FILE_SYSTEMS.find((each) => each === type?.replace(/^ext[23]$/, "ext4"));
  return known && TOOLS[known];
}

/** The highest exit code of a user-specified checker that means the file system is intact. */
export function maxSuccessCodeOf(program: string): number {
  // These programs exit with 1 or 2 after correcting errors; see fsck(8).
  return /(^|\/)(e2fsck|fsck(\.ext[234]|\.ocfs2|\.gfs2)?)$/.test(program)
    ? TOOLS.ext4.maxSuccessCode
    : 0;
}

/** The command that prints the type of a device's file system, or nothing if there is none. */
export function probeCommand(device: string): string[] {
  return ["blkid", "-p", "-s", "TYPE", "-o", "value", device];
}

/** The type in the output of {@linkcode probeCommand}. BusyBox ignores the options of blkid. */
export function probedType(output: string): string {
  return output.includes('="') ? busyBoxTags(output).TYPE ?? "an unknown file system" : output;
}

/** Parses a line of BusyBox's blkid, such as `/dev/sda1: LABEL="a" UUID="b" TYPE="ext4"`. */
export function busyBoxTags(line: string): Record<string, string> {
  return Object.fromEntries(
    line.matchAll(/ (LABEL|UUID|TYPE)="([^"]*)"/g).map((tag) => tag.slice(1)),
  );
}

/** Converts a progress line of `e2fsck -C` to readable text. Returns null for any other line. */
export function checkProgress(line: string): string | null {
  const [, pass, done, all] = /^([1-5]) (\d+) (\d+) \S/.exec(line) ?? [];
  if (pass === undefined) return null;
  return `pass ${pass} of 5, ${Math.floor(100 * Number(done) / Math.max(1, Number(all)))} %`;
}

/** A cluster file system gets journals for this many more nodes than its group has. */
const SPARE_JOURNALS = 2;

/** The options of `make` for a file system that this many nodes mount at once, if its type allows that. */
export function journalOptions(type: string, nodes: number): string[] {
  if (!isClusterFileSystem(type)) return [];
  return [type === "ocfs2" ? "-N" : "-j", `${nodes + SPARE_JOURNALS}`];
}
