/** Groups whose mounts are flushed by a real flusher, and the files that would survive a power cut. */
import assert from "node:assert/strict";
import type { MountResource, ResourceConfig } from "../../../src/config/types.ts";
import { childrenOf } from "../../../src/os/process/process.ts";
import { readTextOrEmpty } from "../../../src/os/best_effort.ts";
import { Flusher } from "../../../src/resource/flush/flusher.ts";
import { must, run } from "../../e2e/network.ts";
import { SICK_DISK_NEEDS, SickDisk } from "../../dataplane/sick_disk.ts";
import { testUnless, whyNot } from "../../needs.ts";
import { until } from "../../wait.ts";
import { TIMES } from "../fixtures.ts";
import { record, stage } from "../runner_stage.ts";

/** A file system on a disk, and its mount point. `directory` is for the test's other files. */
export interface Site {
  readonly device: string;
  readonly path: string;
  readonly directory: string;
  readonly disk: SickDisk;
  readonly type: string;
}

type Medium = Pick<Site, "directory" | "type"> & { disk: { medium: string } };
type Group = ReturnType<typeof stage>;

const PROGRAM = import.meta.resolve("../../../main.ts");

/** A flusher that runs from its sources needs seconds to start on a busy machine. */
export function patiently(what: string, condition: () => unknown) {
  return until(what, condition, { timeout: 90_000 });
}

/** The pids of the flushers that a process has started, including any that cannot exit. */
export function flushersOf(parent = Deno.pid) {
  return childrenOf(parent).filter((pid) =>
    readTextOrEmpty(`/proc/${pid}/comm`) === "bascule-flush\n"
  );
}

export function mountOf(
  { device, path }: Pick<Site, "device" | "path">,
  change = {},
): MountResource {
  return { kind: "mount", id: `mount:${path}`, ...TIMES, path, device, ...change };
}

/** Starts a group for each list of resources, and ends their flusher after `body`. */
export async function withGroups(
  directory: string,
  lists: ResourceConfig[][],
  body: (...groups: Group[]) => Promise<void>,
) {
  const context = { runtimeDir: directory, flusher: new Flusher(PROGRAM) };
  const groups = lists.map((resources) => stage(resources, {}, context));
  try {
    for (const { runner } of groups) runner.start(record(1));
    for (const { told } of groups) {
      await patiently("the start", () => told.some((line) => line.startsWith("start")));
      assert.ok(told.includes("started 1"), told.join("\n"));
    }
    await body(...groups);
  } finally {
    for (const { runner } of groups) runner.close();
  }
  await patiently("the end of the flusher", () => !childrenOf(Deno.pid).some(isFlushJob));
}

function isFlushJob(pid: number) {
  return flushersOf().includes(pid) ||
    readTextOrEmpty(`/proc/${pid}/cmdline`).includes("--job\0flush");
}

/** Stops a group, and returns whether the stop was clean. */
export async function stop({ runner, told }: Group) {
  runner.stop({ forced: false, epoch: 1 });
  await patiently("the stop", () => told.some((line) => line.startsWith("stopped 1")));
  return told.includes("stopped 1 clean");
}

/** Reads a file from a copy of the medium, which lacks the page cache and the disk's own cache. */
async function afterPowerCut({ directory, disk, type }: Medium, name: string) {
  const script =
    'cp --sparse=always "$1" "$2" && mkdir -p "$2.d" && mount -o "$3" "$2" "$2.d" && ' +
    'cat "$2.d/$4"';
  const words = [disk.medium, `${directory}/copy`, type === "xfs" ? "loop,nouuid" : "loop", name];
  return (await run(["unshare", "--mount", "sh", "-c", script, "sh", ...words])).stdout;
}

/** Waits until a file would have this content after a power cut. */
export function survives(site: Medium, name: string, content: string) {
  const isThere = async () => await afterPowerCut(site, name) === content;
  // Linux itself would write the file after 30 s.
  return until(`${name} survives a power cut`, isThere, { timeout: 28_000, interval: 200 });
}

/** Registers a test with a file system on a disk that has a volatile cache, and a mount point. */
export function diskTest(
  name: string,
  type: string,
  body: (site: Site) => Promise<void>,
  needs: string[] = [],
) {
  const probe = [
    `grep -qw ${type} /proc/filesystems || modprobe ${type}`,
    `the module ${type}`,
  ] as const;
  const why = whyNot([...SICK_DISK_NEEDS, "mount", "blkid", `mkfs.${type}`, ...needs], probe);
  testUnless(why, name, async () => {
    await using cleanup = new AsyncDisposableStack();
    const directory = await Deno.makeTempDir({ prefix: "bascule-flush-" });
    cleanup.defer(() => Deno.remove(directory, { recursive: true }));
    // Concurrent tests may copy these mounts. A shared mount passes the unmounts on to the copies.
    await must(["mount", "--bind", "--make-shared", directory, directory]);
    cleanup.defer(async () => void await run(["umount", "--lazy", directory]));
    await body(await newSite(directory, type, cleanup));
  });
}

/** Creates a disk and a mount point in a directory. */
export async function newSite(
  directory: string,
  type: string,
  cleanup: AsyncDisposableStack,
): Promise<Site> {
  await Deno.mkdir(directory, { recursive: true });
  const [path, medium] = [`${directory}/mnt`, `${directory}/medium`];
  await Deno.mkdir(path);
  await must(["truncate", type === "xfs" ? "--size=300M" : "--size=16M", medium]);
  const whole = type === "ext4" ? ["-E", "lazy_itable_init=0"] : [];
  await must([`mkfs.${type}`, "-q", ...whole, medium]);
  // The zeros of the log would make each copy slow.
  await must(["fallocate", "--dig-holes", medium]);
  const disk = cleanup.use(await SickDisk.attach(medium));
  disk.cache = "honest";
  cleanup.defer(async () => {
    disk.signal("SIGKILL");
    await run(["umount", "--lazy", path]);
  });
  return { device: disk.path, path, directory, disk, type };
}

/** Waits until a flusher has reported its name, and returns its pid. */
export async function flusher(other?: number) {
  const find = () => flushersOf().find((pid) => pid !== other);
  await patiently("a flusher runs", () => find() !== undefined);
  return find()!;
}
