/**
 * Freezes a file system for the moment of a snapshot. It must never remain frozen, so the freeze is
 * held by a child process, which thaws when the agent closes its pipe or dies, when it is told to
 * terminate, or after ten seconds. A marker file covers the case that the child is killed.
 */
import { errorMessage } from "../../base/errors.ts";
import { ignoreMissing } from "../../os/best_effort.ts";
import { spawnOrdinary } from "../../os/process/scheduling.ts";
import { pause } from "../../os/process/timers.ts";
import { systemPath } from "../process/busybox.ts";
import { runCommand } from "../process/child.ts";

/** Milliseconds for writing the cached data back and freezing. */
const TIMEOUT_MS = 30_000;

/**
 * The working directory keeps the file system from being unmounted while it is frozen. BusyBox may
 * have no mountpoint(1), and its timeout(1) leaves a process in its directory for up to a second.
 */
const HOLDER = `
mount_of() { grep mnt_id /proc/self/fdinfo/0 <"$1"; }
cd "$1" && [ "$(mount_of .)" != "$(mount_of ..)" ] || { echo "$1 is not mounted" >&2; exit 1; }
[ ! -e "$2" ] || { echo "the previous freeze has not ended" >&2; exit 1; }
sync -f . || exit 1
trap '' HUP INT PIPE TERM
printf %s "$1" >"$2" || exit 1
fsfreeze --freeze . || { rm -f "$2"; exit 1; }
trap : TERM
echo frozen
(cd / && exec timeout 10 cat); held=$?
trap '' TERM
fsfreeze --unfreeze . && rm -f "$2" && exit $held`;

/** The errors of a thaw that show that nothing is frozen on the path. */
const NOT_FROZEN = /(Invalid argument|not supported|No such file or directory)$/i;

/** The marker file of a freeze, and the receiver of the report that its thaw has failed. */
export interface Marker {
  readonly marker: string;
  readonly complain: (text: string) => void;
}

/** The mount points that a child is using. */
const held = new Set<string>();

/**
 * Runs `work` while the file system is frozen. Resolves to whether it stayed frozen throughout, and
 * rejects without running `work` if it cannot be frozen.
 */
export async function whileFrozen(
  path: string,
  marker: string,
  work: () => Promise<unknown>,
  complain: Marker["complain"],
): Promise<boolean> {
  if (held.has(path)) throw new Error(`an earlier attempt to freeze ${path} has not finished`);
  const child = spawnOrdinary("/bin/sh", {
    args: ["-c", HOLDER, "bascule-freeze", path, marker],
    env: { PATH: systemPath() },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  });
  held.add(path);
  const errors = new Response(child.stderr).text();
  const ended = child.status.finally(() => thawLeftover({ marker, complain }))
    .finally(() => held.delete(path));
  const output = child.stdout.getReader();
  const timer = new AbortController();
  try {
    const first = await Promise.race([
      output.read(),
      pause(TIMEOUT_MS, timer.signal).then(() => null),
    ]);
    if (first === null) {
      child.kill("SIGTERM");
      throw new Error(`${path} could not be frozen within ${TIMEOUT_MS / 1000} s`);
    }
    if (first.done) {
      await ended;
      throw new Error(`${path} could not be frozen: ${(await errors).trim()}`);
    }
    await work();
  } finally {
    timer.abort();
    await Promise.allSettled([child.stdin.close(), output.cancel()]);
  }
  return (await ended).success;
}

/**
 * Like {@linkcode whileFrozen} for any number of file systems, which are frozen in parallel. Resolves
 * to the paths of those that did not stay frozen.
 */
export async function whileAllFrozen(
  mounts: readonly (Marker & { readonly path: string })[],
  work: () => Promise<unknown>,
): Promise<string[]> {
  const over = Promise.withResolvers<void>();
  const ends: Promise<string[]>[] = [];
  const freezes = mounts.map(({ path, marker, complain }) =>
    new Promise<void>((frozen, failed) => {
      const end = whileFrozen(path, marker, () => {
        frozen();
        return over.promise;
      }, complain);
      end.catch(failed);
      ends.push(end.then((stayed) => stayed ? [] : [path], () => [path]));
    })
  );
  try {
    await Promise.all(freezes);
    await work();
  } finally {
    over.resolve();
    await Promise.all(ends);
  }
  return (await Promise.all(ends)).flat();
}

/** Waits until no snapshot keeps the file system busy, or until the signal is aborted. */
export async function whenThawed(path: string, signal: AbortSignal): Promise<void> {
  while (held.has(path) && !signal.aborted) await pause(20, signal);
}

/**
 * Thaws the file system that a killed child has left frozen, if there is one. If that fails, the marker
 * remains, so that the next snapshot or agent process tries again. Never rejects.
 */
export async function thawLeftover({ marker, complain }: Marker): Promise<void> {
  let path: string | undefined;
  try {
    path = await Deno.readTextFile(marker).catch(ignoreMissing);
    if (path === undefined) return;
    const { code, text } = await runCommand({
      command: ["fsfreeze", "--unfreeze", path],
      environment: { PATH: systemPath(), LC_ALL: "C" },
      onLine: () => {},
    }, new AbortController().signal);
    // Another exit code would mean that the program itself was not found.
    if (code !== 0 && !(code === 1 && NOT_FROZEN.test(text))) throw new Error(text);
    await Deno.remove(marker).catch(ignoreMissing);
  } catch (error) {
    complain(
      `${path ?? "its file system"} may still be frozen after a snapshot: ${
        errorMessage(error)
      }. ` +
        `Run "fsfreeze --unfreeze ${path ?? "MOUNT_POINT"}" on ${Deno.hostname()}`,
    );
  }
}
