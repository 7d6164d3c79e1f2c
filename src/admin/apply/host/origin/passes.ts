/** Runs rsync between the directories of the origin and the file system on a backing disk. */
import { CommandError } from "../../../../base/exit.ts";
import type { DataDirectory } from "../../../../config/groups/origin.ts";
import { DiskError, lockDisk, releaseDisk } from "../../../../disk/disk.ts";
import { holdersOf } from "../../../../disk/holders.ts";
import { bootId } from "../../../../os/clock.ts";
import { spawnOrdinary } from "../../../../os/process/scheduling.ts";
import { pause } from "../../../../os/process/timers.ts";
import { formatProgress } from "../../../../status/progress.ts";

/**
 * rsync skips a file whose size and modification time are equal, which misses a write within one
 * clock tick, through a memory mapping, or by a program that restores the time. No program can
 * restore a ctime. Each pass therefore lists the inodes and ctimes of its source, and first removes
 * every file from its destination that is not the same in the previous list. The paths to remove come
 * from the destination itself, so that none leads through a symbolic link.
 */
const COMMON = String.raw`
type=$1 disk=$2 boot=$3; shift 3
export TMPDIR=$PWD
list() { { find "$1" ! -type d -printf '%i %C@ %s %P\0' 2>/dev/null || :; } | sort -z; }
remove_changed() {
  touch "$3"; list "$1" >new
  comm -z12 "$3" new | cut -zd' ' -f4- | sort -z >same
  (cd "$2"; find . -path ./lost+found -prune -o ! -type d -printf '%P\0') | sort -z |
    comm -z23 - same | (cd "$2"; xargs -0r rm -f --)
  comm -z13 "$3" new | cut -zd' ' -f3 | tr '\0' '\n' |
    awk '{ sum += $1 } END { printf "total %.0f\n", sum }'
}
copy() {
  rsync --archive --hard-links --acls --xattrs --sparse --numeric-ids --delete --modify-window=-1 \
    --no-inc-recursive --info=progress2 --outbuf=N --exclude=/lost+found "$@"
}
each() { local work=$1; shift; while (($#)); do from=$1 path=$2 place=$3; $work; shift 3; done; }
list_name() { printf %s "$place" | sha256sum | sed 's/ .*/.back/'; }
mkdir -p volume view
mount -t "$type" "$disk" volume
`;

/**
 * Shows all directories in one tree, so that one rsync finds the hard links between them. The parents
 * on the volume admit the same users as those of the original. The list is valid for one boot,
 * because a power failure can leave a copied file without its content.
 */
const VIEW = String.raw`
old=$boot.list
find . -maxdepth 1 -name '*.list' ! -name "$old" -delete
mount -t tmpfs -o mode=755 view view
show() {
  mkdir -p "view/$place"; mount --bind "$from" "view/$place"
  while [[ $place = */* && $path = */"$place" && $(stat -fc %T view) = tmpfs ]]; do
    place=$(dirname "$place") path=$(dirname "$path")
    chown --reference="$path" "view/$place"; chmod --reference="$path" "view/$place"
  done
}
each show "$@"
remove_changed view volume "$old"
`;

const END = `
stat -fc 'free %a %b %d %c' volume
umount volume
sync "$disk"
`;

const SCRIPTS = {
  /** After the pause and the sync, any write changes a ctime, even one through a mapping. */
  early: COMMON + VIEW + String.raw`
mv new "$old"; sleep 1.1
flush() { sync -f "$from"; }
each flush "$@"
copy view/ volume/ || { code=$?; [ $code = 24 ] || exit $code; }` + END,
  last: COMMON + VIEW + String.raw`
copy view/ volume/
list view | cmp -s - new || { echo "a process is still changing the files" >&2; exit 1; }
note() { list "volume/$place" >"$(list_name)"; }
each note "$@"
sync ./*.back .` + END,
  /** The directories may be on different file systems, so each one is copied alone. */
  back: COMMON + String.raw`
rm -f ./*.list
exclude() { [ -z "$place" ] || printf '/%s\0' "$place" | sed -z '/[[*?]/s/[[*?\\]/\\&/g'; }
each exclude "$@" >others
give() {
  [ -d "volume/$place" ] || { echo "the volume has no directory $place" >&2; exit 1; }
  remove_changed "volume/$place" "$from" "$(list_name)"
  copy --from0 --exclude-from="$([ -z "$place" ] && echo others || echo /dev/null)" \
    "volume/$place/" "$from/"
  sync -f "$from"
}
each give "$@"
umount volume`,
} as const;

/** The mounts and rsync end with this process, and no unmount of an agent is held up. */
const ENCLOSURE =
  "setpriv --pdeathsig KILL unshare --mount --propagation slave --pid --fork --kill-child".split(
    " ",
  );
/** The exit code of rsync for files that could not be copied. */
const PARTIAL_TRANSFER = 23;
const RELEASE_TIMEOUT_MS = 60_000;
/** The share of the blocks and inodes that must remain for the service. */
const MIN_FREE = 0.02;

/** Some files could not be copied, possibly because they were being changed. */
export class PartialTransfer extends CommandError {}

/** The surroundings of a pass. */
export interface Pass {
  readonly disk: string;
  readonly type: string;
  /** Holds the lists and the mount points. */
  readonly folder: string;
  /** `at` is the present place of the original. The root of the volume comes first. */
  readonly directories: readonly (DataDirectory & { readonly at: string })[];
  readonly onProgress: (text: string) => void;
  readonly signal?: AbortSignal;
}

/** Returns when the result is durable, and the disk is no longer in use. */
export async function runPass(kind: keyof typeof SCRIPTS, pass: Pass): Promise<void> {
  const { disk, type, folder, directories, signal } = pass;
  const [program, ...args] = [
    ...[...ENCLOSURE, "bash", "-euo", "pipefail", "-c", SCRIPTS[kind], "copy", type, disk],
    ...[bootId(), ...directories.flatMap(({ at, path, place }) => [at, path, place])],
  ];
  const streams = { stdin: "null", stdout: "piped", stderr: "piped" } as const;
  const child = spawnOrdinary(program!, { args, cwd: folder, env: { LC_ALL: "C" }, ...streams });
  const kill = () => child.kill("SIGKILL");
  signal?.addEventListener("abort", kill);
  const [isFull, errors, { code }] = await Promise.all([
    follow(child.stdout, pass.onProgress),
    new Response(child.stderr).text(),
    child.status.finally(() => signal?.removeEventListener("abort", kill)),
  ]);
  await awaitRelease(disk);
  if (isFull) {
    throw new CommandError(`the data leaves no room on ${disk}. ${ENLARGE}`);
  }
  if (code === 0) return;
  const lines = errors.trim().split("\n").slice(0, 5);
  const advice = errors.includes("No space left") && kind !== "back" ? [ENLARGE] : [];
  const text = [`the copy ${kind === "back" ? "from" : "to"} ${disk} failed:`, ...lines, ...advice];
  throw new (code === PARTIAL_TRANSFER ? PartialTransfer : CommandError)(text.join("\n  "));
}

const ENLARGE = "Increase the size of the volume, or delete files";

/** Reports the progress, and returns whether the file system is full. */
async function follow(output: ReadableStream<BufferSource>, show: Pass["onProgress"]) {
  let [totalBytes, since, isFull] = [0, 0, false];
  for await (const line of linesOf(output)) {
    const [word = "", ...rest] = line.trim().split(/\s+/);
    const [first = 0, blocks = 0, inodes = 0, allInodes = 0] = rest.map(Number);
    if (word === "total") [totalBytes, since] = [first, performance.now()];
    // btrfs has no fixed number of inodes, and reports zero.
    if (word === "free") isFull = first < MIN_FREE * blocks || inodes < MIN_FREE * allInodes;
    if (!/^[\d,]+$/.test(word)) continue;
    const doneBytes = Math.min(totalBytes, Number(word.replaceAll(",", "")));
    const bytesPerSecond = 1000 * doneBytes / Math.max(1000, performance.now() - since);
    show(formatProgress({ doneBytes, totalBytes, bytesPerSecond }));
  }
  return isFull;
}

/** rsync ends a line of its progress with a carriage return. */
async function* linesOf(output: ReadableStream<BufferSource>): AsyncGenerator<string> {
  let rest = "";
  for await (const text of output.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split(/[\r\n]/);
    rest = lines.pop()!;
    yield* lines;
  }
}

/** The kernel ends the mount of a killed pass, and a loop device, a moment later. */
async function awaitRelease(disk: string): Promise<void> {
  const isFree = () => {
    try {
      releaseDisk(lockDisk(disk, { direct: false }).fd);
      return holdersOf(disk).length === 0;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return false;
    }
  };
  const end = performance.now() + RELEASE_TIMEOUT_MS;
  // The next step reports a disk that is still in use.
  while (!isFree() && performance.now() < end) await pause(20);
}
