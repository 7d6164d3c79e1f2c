/**
 * Tells the files that a package upgrade has touched in a mount point from those that hold data. The
 * time alone proves nothing, because mail can arrive during an upgrade. A file must also be one that
 * cannot have received a message or a record.
 */
import { FileView } from "../comparison/file_view.ts";
import { findManager, queryWith } from "../comparison/packages.ts";
import { packageRuns, type Period } from "./package_runs.ts";

/** A file below a mount point. The times are in milliseconds since 1970. */
export interface LocalFile {
  /** Relative to the mount point. */
  readonly path: string;
  readonly size: number;
  readonly modified: number;
  /** When its content or its attributes last changed. */
  readonly changed: number;
}

/** The mount point as it was at the last mount. */
export interface Baseline {
  readonly time: number;
  /** By relative path. A large tree is recorded only in part. */
  readonly sizes: ReadonlyMap<string, number>;
}

/** What the machine knows about its packages. */
export interface Packages {
  runs(): Promise<readonly Period[]>;
  /** Whether a package contains a file with this absolute path. */
  contains(path: string): Promise<boolean>;
  /** The size of a file in /etc, /usr or /lib, or undefined if there is none. */
  systemFileSize(path: string): Promise<number | undefined>;
}

/** Each question starts a process, so any further files count as data. */
const MAX_QUESTIONS = 50;

/** Returns the files that may hold data, among those that have changed since the baseline. */
export async function withoutPackageWrites(
  mountPoint: string,
  files: readonly LocalFile[],
  before: Baseline,
  packages: Packages,
): Promise<LocalFile[]> {
  const runs = files.length === 0 ? [] : await packages.runs();
  const isInRun = (time: number) => runs.some(({ from, to }) => time >= from && time <= to);
  let questions = MAX_QUESTIONS;
  const isHarmless = async ({ path, size, modified, changed }: LocalFile) => {
    // A chroot has copies of system files, which network scripts refresh too.
    const original = /(?:^|\/)((?:etc|usr|lib|lib64)\/.+)/.exec(path)?.[1];
    if (original && size === await packages.systemFileSize(`/${original}`)) return true;
    if (!isInRun(changed)) return false;
    // A lock file is rewritten in place, whereas a mailbox or a log grows. A change of the owner
    // during an upgrade must not excuse an earlier write.
    const isKept = size === before.sizes.get(path) && (modified < before.time || isInRun(modified));
    if (size === 0 || isKept) return true;
    return questions-- > 0 && await packages.contains(`${mountPoint}/${path}`);
  };
  const left: LocalFile[] = [];
  for (const file of files) if (!await isHarmless(file)) left.push(file);
  return left;
}

/** Asks dpkg or rpm. Whatever they cannot answer excuses no file. */
export function localPackages(mountPoint: string, signal: AbortSignal): Packages {
  // The mount has its own files by now, and may be frozen.
  const view = new FileView([mountPoint]);
  return {
    runs: () => packageRuns(signal).catch(() => []),
    contains: (path) =>
      findManager(view, queryWith(signal)).then((manager) => manager?.owners(path))
        .then((owners = []) => owners.length > 0, () => false),
    systemFileSize: (path) =>
      view.resolve(path).then(({ info }) => info?.isFile ? info.size : undefined, () => undefined),
  };
}
