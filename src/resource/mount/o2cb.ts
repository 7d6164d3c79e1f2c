/**
 * Configures o2cb, the kernel's cluster stack for OCFS2, through configfs. The interface is defined
 * in `fs/ocfs2/cluster/nodemanager.c` and `heartbeat.c` of Linux.
 */
import { hasErrorCode } from "../../base/errors.ts";
import { HIGHEST_NODE_NUMBER, O2CB_INTERVAL, type O2cbConfig } from "../../config/lock_types.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";
import { isLookupFailure, locateProgram } from "../process/program.ts";
import { CONFIGFS, foldersIn, mountOnce, PATH, read, run } from "./configfs.ts";

const NAME = "bascule";
const CLUSTER = `${CONFIGFS}/cluster/${NAME}`;
const STACK = "/sys/fs/ocfs2/cluster_stack";
const MODULES = ["ocfs2", "ocfs2_stack_o2cb"];
/** Mounts that start together configure the kernel one after the other. */
const queue = { last: Promise.resolve() };

/** The attributes of the cluster on `self`, by path, in the order that the kernel requires. */
export function attributesOf(
  { nodes, port, deadAfter }: O2cbConfig,
  self: string,
): Map<string, string> {
  const attributes = new Map([
    ["heartbeat/dead_threshold", `${Math.ceil(deadAfter / O2CB_INTERVAL) + 1}`],
    // The count of missed heartbeats pauses during a failover, but this timer does not. If it
    // were shorter than the pause, the survivor would assume a network partition and reset itself.
    ["idle_timeout_ms", `${deadAfter}`],
  ]);
  for (let number = 1; number <= HIGHEST_NODE_NUMBER; number++) {
    // o2cb ignores the heartbeat of an unknown number and would replay that node's journal. With an
    // unreachable placeholder, it refuses to mount beside a node that has a different configuration.
    const node = nodes.find((each) => each.number === number);
    const folder = `node/${number}-${node?.name.slice(0, 60) ?? "unused"}`;
    attributes.set(`${folder}/ipv4_port`, `${port}`)
      .set(`${folder}/ipv4_address`, node?.address ?? `127.77.77.${number}`)
      .set(`${folder}/num`, `${number}`)
      .set(`${folder}/local`, node?.name === self ? "1" : "0");
  }
  return attributes;
}

/** Rejects if this machine lacks the software for OCFS2, or uses it for another cluster. */
export async function checkO2cb(signal: AbortSignal): Promise<void> {
  await locateProgram("mount.ocfs2", PATH).catch((error) => {
    if (!isLookupFailure(error)) throw error;
    throw new MissingPrerequisite("cannot find mount.ocfs2. Install ocfs2-tools");
  });
  if (!await isLoaded()) {
    await run(["modprobe", "-D", "-a", ...MODULES], signal).catch((error) => {
      throw new MissingPrerequisite(
        `the kernel has no OCFS2 support (${error.message}). Install a kernel that has the ocfs2 module`,
      );
    });
  }
  const foreign = (await foldersIn(`${CONFIGFS}/cluster`)).find((name) => name !== NAME);
  if (foreign === undefined) return;
  throw new MissingPrerequisite(
    `the o2cb cluster ${foreign} is active, and the kernel supports only one. Unmount its file ` +
      'systems, and run "systemctl disable --now o2cb"',
  );
}

/** Rejects while other mounts prevent a mount with these settings. */
export async function checkO2cbFree(config: O2cbConfig, self: string): Promise<void> {
  const regions = await heartbeats();
  if (regions.length === 0 || await hasAttributes(attributesOf(config, self))) return;
  throw new MissingPrerequisite(
    `${regions[0]!.device} is mounted with different [ocfs2] settings. Stop all groups that ` +
      `mount OCFS2 on ${self}, and start them again`,
  );
}

/** Loads the modules and applies the settings, unless the kernel already has them. */
export function configureO2cb(
  config: O2cbConfig,
  self: string,
  signal: AbortSignal,
): Promise<void> {
  const done = queue.last.then(() => configure(config, self, signal));
  queue.last = done.catch(() => {});
  return done;
}

async function configure(config: O2cbConfig, self: string, signal: AbortSignal): Promise<void> {
  await checkO2cb(signal);
  if (!await isLoaded()) await run(["modprobe", "-a", ...MODULES], signal);
  await mountOnce("configfs", CONFIGFS, signal);
  await Deno.writeTextFile(STACK, "o2cb").catch((error) => {
    throw new MissingPrerequisite(
      hasErrorCode(error, "EBUSY")
        ? "an OCFS2 file system is mounted with a different cluster stack. Unmount it"
        : `cannot select the cluster stack o2cb: ${error.message}`,
    );
  });
  await checkO2cbFree(config, self);
  const attributes = attributesOf(config, self);
  if (await hasAttributes(attributes)) return;
  // The attributes of a node cannot be changed.
  for (const node of await foldersIn(`${CLUSTER}/node`)) {
    await Deno.remove(`${CLUSTER}/node/${node}`);
  }
  await Deno.mkdir(CLUSTER, { recursive: true });
  for (const [name, value] of attributes) {
    const path = `${CLUSTER}/${name}`;
    if (name.endsWith("/ipv4_port")) await Deno.mkdir(path.replace("/ipv4_port", ""));
    await Deno.writeTextFile(path, value).catch((error) => {
      if (!name.endsWith("/local")) throw error;
      const { address } = config.nodes.find((node) => node.name === self)!;
      throw new Error(
        `o2cb cannot listen on ${address}:${config.port}. Check addresses and port in [ocfs2] (${error.message})`,
      );
    });
  }
}

/** Provides the cluster locks that `fsck.ocfs2` and `tunefs.ocfs2` take, at the path that they expect. */
export async function provideToolLocks(signal: AbortSignal): Promise<void> {
  await Deno.mkdir("/dlm", { recursive: true });
  await mountOnce("ocfs2_dlmfs", "/dlm", signal);
}

/** The disk heartbeat of one file system. */
export interface Heartbeat {
  readonly folder: string;
  readonly device: string;
}

/** The heartbeats on a volume's present device, and on the devices that it had before. */
export async function heartbeatsOf(volume: string, device: string | null): Promise<Heartbeat[]> {
  const found = [];
  for (const each of await heartbeats()) {
    const backend = await read(`${each.device.replace("/dev/", "/sys/block/")}/backend`);
    if (each.device === device || backend.endsWith(`:${volume}`)) found.push(each);
  }
  return found;
}

/**
 * Stops the heartbeats of a volume, which would reset the machine once the device is disconnected.
 * The kernel's own helper leaves them running if it cannot read the device, or if a mount was killed.
 * The kernel refuses to stop the heartbeat of a file system that is still in use.
 */
export async function stopHeartbeats(
  volume: string,
  device: string | null,
  signal: AbortSignal,
  refused: (error: Error) => void,
): Promise<void> {
  for (const { folder } of await heartbeatsOf(volume, device)) {
    // A child process does this, because the removal waits for a last write to the volume.
    await run(["rmdir", folder], signal).catch(refused);
  }
}

async function heartbeats(): Promise<Heartbeat[]> {
  return await Promise.all((await foldersIn(`${CLUSTER}/heartbeat`)).map(async (uuid) => {
    const folder = `${CLUSTER}/heartbeat/${uuid}`;
    return { folder, device: `/dev/${await read(`${folder}/dev`)}` };
  }));
}

async function hasAttributes(attributes: ReadonlyMap<string, string>): Promise<boolean> {
  for (const [name, value] of attributes) {
    if (await read(`${CLUSTER}/${name}`) !== value) return false;
  }
  return true;
}

async function isLoaded(): Promise<boolean> {
  return (await read("/sys/fs/ocfs2/loaded_cluster_plugins")).includes("o2cb");
}
