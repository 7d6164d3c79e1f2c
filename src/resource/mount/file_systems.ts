/** The programs that create, check, repair and grow each type of file system. */

/** What `volume format` makes. */
export const FILE_SYSTEMS = ["ext4", "xfs", "btrfs", "ocfs2"] as const;

/** Commands for one kind of file system; all but `grow` take the device as their last word. */
export interface FileSystemTools {
  /** Debian's, which has the programs. */
  readonly package: string;
  /** Whatever the device holds, and for sectors of 4096 bytes: the next server may have those. */
  readonly make: readonly string[];
  /** Replays the journal, checks only what is marked as damaged, and mends what needs no person. */
  readonly preen?: readonly string[];
  /** Checks everything. Without `preen` it changes nothing, and needs a journal that was replayed. */
  readonly check: readonly string[];
  /** For a person at a terminal. */
  readonly repair: readonly string[];
  /** The option of `repair` that answers all its questions with yes. */
  readonly yes?: string;
  /** The highest exit code of those three that leaves a sound file system. */
  readonly sound: number;
  /** To the size of its device, while it is mounted. */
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
    sound: 3,
    grow: (device) => ["resize2fs", device],
  },
  xfs: {
    package: "xfsprogs",
    make: ["mkfs.xfs", "-q", "-f", "-s", "size=4096"],
    check: ["xfs_repair", "-n"],
    repair: ["xfs_repair"],
    sound: 0,
    grow: (_device, path) => ["xfs_growfs", "-d", path],
  },
  btrfs: {
    package: "btrfs-progs",
    make: ["mkfs.btrfs", "-q", "-f"],
    check: ["btrfs", "check", "--readonly"],
    // Its makers warn against --repair without their advice.
    repair: ["btrfs", "check"],
    sound: 0,
    grow: (_device, path) => ["btrfs", "filesystem", "resize", "max", path],
  },
  ocfs2: {
    package: "ocfs2-tools",
    // Without -x, it asks before it overwrites OCFS2.
    make: ["mkfs.ocfs2", "-q", "-F", "-x", "-b", "4096"],
    check: ["fsck.ocfs2", "-f", "-n"],
    repair: ["fsck.ocfs2", "-f"],
    yes: "-y",
    sound: 1,
    grow: (device) => ["tunefs.ocfs2", "-S", device],
  },
};

/** The tools for a type as blkid(8) names it; undefined: none are known. */
export function toolsOf(type: string | undefined): FileSystemTools | undefined {
  const known = FILE_SYSTEMS.find((each) => each === type?.replace(/^ext[23]$/, "ext4"));
  return known && TOOLS[known];
}

/** The highest exit code with which a program that a person names leaves a sound file system. */
export function soundCodeOf(program: string): number {
  // These say by 1 and 2 that they have corrected errors: fsck(8).
  return /(^|\/)(e2fsck|fsck(\.ext[234]|\.ocfs2)?)$/.test(program) ? TOOLS.ext4.sound : 0;
}

/** Prints the type of what a device holds, or nothing. */
export function probeCommand(device: string): string[] {
  return ["blkid", "-p", "-s", "TYPE", "-o", "value", device];
}

/** A line of `e2fsck -C` in words; null: it is any other line. */
export function checkProgress(line: string): string | null {
  const [, pass, done, all] = /^([1-5]) (\d+) (\d+) \S/.exec(line) ?? [];
  if (pass === undefined) return null;
  return `pass ${pass} of 5, ${Math.floor(100 * Number(done) / Math.max(1, Number(all)))} %`;
}
