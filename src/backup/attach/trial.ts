/**
 * Checks the file system in a backup, or runs a command on it. The check has its own mount and PID
 * namespaces, so the kernel removes its mounts, loop devices and processes however it ends.
 */
import { findSignatures, HEAD_BYTES } from "../../disk/signatures.ts";
import { FuseFile } from "../../os/device/fuse_file.ts";
import { afterRunning, watchPauses } from "../../os/process/running_time.ts";
import { spawnOrdinary } from "../../os/process/scheduling.ts";
import { scriptInOwnDomain } from "../../os/process/selinux.ts";
import { forEachLine } from "../../resource/process/output/lines.ts";
import { volumeShape } from "../session.ts";
import type { WritableView } from "./view.ts";

/** Each check mounts its own tmpfs on this directory, which stays empty for all other processes. */
const PLACE = "/run/bascule-restore-test";
/** The paths of the image and its mount point in shell commands. The script sets `$directory`. */
const [IMAGE, MOUNT] = ['"$directory/image"', '"$directory/mount"'];
/** Milliseconds for closing the repository after a timeout. */
const CLOSING = 5000;
/** Where the superblock of ext4 has the UUID of a journal on another device. */
const EXTERNAL_JOURNAL = 1024 + 0xd0;

/**
 * The script reports that its namespace exists, and waits until the images are mounted there. Slave
 * propagation lets the agent still unmount its volumes.
 */
const ENCLOSURE = `mkdir -p ${PLACE}; mount -n -t tmpfs -o mode=755 bascule ${PLACE}
for volume in $BASCULE_VOLUMES; do directory=${PLACE}/$volume; mkdir -p ${MOUNT}; : >${IMAGE}; done
echo; read -r mounted
exec </dev/null >&2
exec unshare --pid --kill-child --mount-proc --propagation slave sh -ec "$0" sh "$@"`;

/** The descriptor that keeps the executable of this process open, for {@linkcode OWN_EXECUTABLE}. */
const EXECUTABLE_FD = 7;
/**
 * With `passesExecutable`, a command can run this path in any root directory, even if an upgrade has
 * replaced the file since this process started.
 */
export const OWN_EXECUTABLE = `/proc/self/fd/${EXECUTABLE_FD}`;

/** The shell commands for one type of file system. */
export interface FileSystem {
  readonly mount?: string;
  /** Recovers as after a crash, and then checks everything without repairing it. */
  readonly check: string;
}

const mountAs = (type: string, option: string) =>
  `mount -n -t ${type} -o loop,nosuid,nodev,${option} ${IMAGE} ${MOUNT}`;

const EXT4: FileSystem = {
  mount: mountAs("ext4", "errors=remount-ro"),
  check: `e2fsck -p ${IMAGE} || [ $? -lt 4 ]; e2fsck -fn ${IMAGE}`,
};

const FILE_SYSTEMS: Readonly<Record<string, FileSystem>> = {
  "an ext2, ext3 or ext4 file system": EXT4,
  "an XFS file system": {
    mount: mountAs("xfs", "nouuid"),
    check: `${mountAs("xfs", "nouuid")}; umount -n ${MOUNT}; xfs_repair -n -f ${IMAGE}`,
  },
  // Btrfs is checked without mounting it, because the kernel could confuse the copy with the
  // volume, which has the same UUID.
  "a Btrfs file system": { check: `btrfs check --readonly --force ${IMAGE}` },
};

/** The file system in a backup, or undefined if there is none that can be checked. */
export async function fileSystemOf(view: WritableView): Promise<FileSystem | undefined> {
  const head = await view.read(0, Math.min(view.size, HEAD_BYTES));
  const found = findSignatures(head, new Uint8Array(), view.size)
    .map((name) => FILE_SYSTEMS[name]).findLast((each) => each !== undefined);
  // Do not check ext4 with an external journal, because the recovery would replay and reset the
  // journal of the running volume.
  const isPartial = head.subarray(EXTERNAL_JOURNAL, EXTERNAL_JOURNAL + 16).some(Boolean);
  return found === EXT4 && isPartial ? undefined : found;
}

/** One of the backups that a restore test examines. */
export interface TrialImage {
  readonly volume: string;
  readonly view: WritableView;
  readonly fileSystem: FileSystem | undefined;
}

/** Describes one restore test. Without a command, each image must contain a file system. */
export interface Trial {
  readonly command: readonly string[] | undefined;
  readonly environment: Readonly<Record<string, string>>;
  readonly onLine: (line: string) => void;
  readonly longestLine?: number;
  /** Whether the command needs {@linkcode OWN_EXECUTABLE}. */
  readonly passesExecutable?: boolean;
  /** Kills all processes of the check. */
  readonly signal: AbortSignal;
}

/** Resolves to the reason for the failure, or to null. The first image is the one under test. */
export async function runTrial(
  images: readonly TrialImage[],
  trial: Trial,
): Promise<string | null> {
  const { command, environment, signal } = trial;
  signal.throwIfAborted();
  const directories = images.map(({ volume }) => `${PLACE}/${volumeShape(volume, "volume")}`);
  const steps = images.map(({ fileSystem: { mount = ":", check = "false" } = {} }, index) =>
    `directory=${directories[index]}; ${command ? mount : check}`
  ).join("; ");
  // The shell stays as the first process of the namespace, which does not receive ordinary signals.
  // The subshell ends the choice of the SELinux domain, so the command makes its usual transition.
  const tools = scriptInOwnDomain(steps || ":");
  const script = command ? `(${tools}); "$@"; exit` : tools;
  let [lastLine, ioError] = ["", null as string | null];
  for (const { view } of images) view.onError = (why) => ioError ??= why;
  await using open = new AsyncDisposableStack();
  const files = images.map(({ view }) => open.use(new FuseFile(view)));
  const enclosed = "--pdeathsig KILL unshare --mount --propagation slave sh -ec".split(" ");
  const first = trial.passesExecutable ? `exec ${EXECUTABLE_FD}</proc/$PPID/exe\n` : "";
  const child = spawnOrdinary("setpriv", {
    args: [...enclosed, scriptInOwnDomain(first + ENCLOSURE), script, ...command ?? []],
    env: {
      ...environment,
      PATH: `${Deno.env.get("PATH") ?? "/usr/bin:/bin"}:/usr/sbin:/sbin`,
      BASCULE_SET: PLACE,
      BASCULE_VOLUMES: images.map(({ volume }) => volume).join(" "),
      BASCULE_IMAGE: `${directories[0]}/image`,
      // Set this variable even if nothing is mounted. Otherwise a command that appends a path to it
      // would examine the node's own files.
      BASCULE_MOUNT: `${directories[0]}/mount`,
    },
    stdin: "piped",
    stderr: "piped",
    stdout: "piped",
  });
  const kill = () => {
    for (const file of files) file.close();
    child.kill("SIGKILL");
  };
  signal.addEventListener("abort", kill);
  const [{ code }] = await Promise.all([
    child.status.finally(() => signal.removeEventListener("abort", kill)),
    mountImages(files, directories, child),
    forEachLine(child.stderr, (line) => {
      lastLine = line.trim() || lastLine;
      trial.onLine(line);
    }, trial.longestLine),
  ]);
  if (code === 0 || ioError !== null) return ioError;
  const what = command?.[0] ?? "the check of the file system";
  return `${what} exited with code ${code}${lastLine && `: ${lastLine}`}`;
}

async function mountImages(
  files: readonly FuseFile[],
  directories: readonly string[],
  child: Deno.ChildProcess,
): Promise<void> {
  const input = child.stdin.getWriter();
  try {
    for await (const _ready of child.stdout) {
      for (const [index, file] of files.entries()) {
        await file.mount(`${directories[index]}/image`, child.pid);
      }
      await input.write(Uint8Array.of(10));
    }
  } finally {
    await input.close().catch(() => {});
  }
}

/** Aborts `work` with the reason `late`, and soon rejects even if it waits for a hung repository. */
export async function withTimeLimit(
  timeout: number,
  late: Error,
  work: (signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  const [limit, abandoned] = [new AbortController(), Promise.withResolvers<never>()];
  using timers = new DisposableStack();
  timers.use(watchPauses());
  timers.defer(afterRunning(timeout, () => limit.abort(late)));
  timers.defer(afterRunning(timeout + CLOSING, () => abandoned.reject(late)));
  await Promise.race([work(limit.signal), abandoned.promise]);
}
