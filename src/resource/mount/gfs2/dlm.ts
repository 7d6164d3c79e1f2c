/**
 * Configures the kernel's DLM through configfs, and controls its lockspace through sysfs. The interface
 * is defined in `fs/dlm/config.c` and `lockspace.c` of Linux.
 */
import { existsSync } from "node:fs";
import { ipBytes } from "../../../base/ip.ts";
import type { Member } from "../../../lockspace/lockspace_types.ts";
import { ERRNO } from "../../../os/errno.ts";
import { readKernelFile } from "../../../os/process/kernel_file.ts";
import { pause, waitAtMost } from "../../../os/process/timers.ts";
import { MissingPrerequisite } from "../../process/prerequisite_watch.ts";
import { CONFIGFS, foldersIn, mountOnce, read, run } from "../configfs.ts";
import { LOCK_TABLE } from "../file_systems.ts";

const [CLUSTER_NAME, NAME] = LOCK_TABLE.split(":") as [string, string];
/** The name of the only lockspace. */
export const LOCKSPACE = NAME;
/** Identifies the lockspace in the messages between the kernels. */
const LOCKSPACE_ID = 0x62617363;
const CLUSTER = `${CONFIGFS}/dlm/cluster`;
const SPACE = `${CLUSTER}/spaces/${LOCKSPACE}`;
const CONTROLS = `/sys/kernel/dlm/${LOCKSPACE}`;
const MODULES = ["dlm", "gfs2"];
const AF_INET = 2;
/** The size of `struct sockaddr_storage`. */
const ADDRESS_BYTES = 128;
const REFUSAL = { attempts: 100, pauseMs: 100 } as const;

/** Rejects if this machine lacks GFS2, or uses the DLM for another cluster. */
export async function checkDlm(signal: AbortSignal): Promise<void> {
  if (!await isLoaded()) {
    await run(["modprobe", "-D", "-a", ...MODULES], signal).catch((error) => {
      throw new MissingPrerequisite(
        `the kernel has no GFS2 support (${error.message}). Install a kernel that has the ` +
          "modules gfs2 and dlm",
      );
    });
  }
  const cluster = await read(`${CLUSTER}/cluster_name`) || CLUSTER_NAME;
  const others = (await foldersIn("/sys/kernel/dlm")).filter((name) => name !== LOCKSPACE);
  if (cluster === CLUSTER_NAME && others.length === 0) return;
  throw new MissingPrerequisite(
    `the kernel's DLM is in use for ${others[0] ?? `the cluster ${cluster}`}, and it supports ` +
      'only one cluster. Stop its users, run "systemctl disable --now dlm", and reboot the node',
  );
}

/** Loads the modules, and replaces the configuration of an earlier mount. No lockspace may exist. */
export async function configureDlm(self: Member, port: number, signal: AbortSignal): Promise<void> {
  if (!await isLoaded()) await run(["modprobe", "-a", ...MODULES], signal);
  await mountOnce("configfs", CONFIGFS, signal);
  await keepMembers([], self);
  if (await read(`${CLUSTER}/comms/${self.number}/nodeid`)) await disconnect(self.number);
  await Deno.mkdir(SPACE, { recursive: true });
  // Without the callbacks, GFS2 would wait for a daemon to assign and recover its journals.
  const settings = { cluster_name: CLUSTER_NAME, recover_callbacks: 1, tcp_port: port };
  for (const [name, value] of Object.entries(settings)) await write(`${CLUSTER}/${name}`, value);
  await connect(self);
  await write(`${CLUSTER}/comms/${self.number}/local`, 1);
}

/** Whether the kernel has the lockspace. */
export function hasLockspace(): boolean {
  return idOf(CONTROLS) !== undefined;
}

/** Whether the kernel has the lockspace, and it has never been started, which sets its id. */
export function isUnjoined(controls = CONTROLS): boolean {
  return idOf(controls) === "0";
}

/** Whether an agent has begun to answer an unmount, which it does by removing its own node first. */
export function isLeaving(self: Member): boolean {
  const isMember = readKernelFile(`${SPACE}/nodes/${self.number}/nodeid`) !== undefined;
  // The entry is also missing if configfs is not mounted, or if the node had another number.
  const isConfigured = readKernelFile(`${CLUSTER}/comms/${self.number}/local`)?.trim() === "1";
  return hasLockspace() && !isUnjoined() && isConfigured && !isMember;
}

/** Makes a mount fail that waits for its first start, and waits until its lockspace is gone. */
export async function refuseUnjoined(controls = CONTROLS): Promise<void> {
  for (let left = REFUSAL.attempts; left > 0 && isUnjoined(controls); left--) {
    // The lockspace may vanish at any moment.
    await write(`${controls}/event_done`, -ERRNO.EINTR).catch(() => {});
    await pause(REFUSAL.pauseMs);
  }
}

/** Refuses the lockspace of an abandoned mount(8), whenever it appears before that has exited. */
export async function refuseUntil(
  exited: Promise<unknown>,
  isServed: () => boolean,
  controls = CONTROLS,
): Promise<void> {
  const isOver = exited.then(() => true);
  while (!await waitAtMost(REFUSAL.pauseMs, isOver)) {
    if (!isServed()) await refuseUnjoined(controls);
  }
}

/** Whether GFS2 has stopped using the volume after an error. */
export function isWithdrawn(): boolean {
  return readKernelFile(`/sys/fs/gfs2/${LOCK_TABLE}/withdraw`)?.trim() === "1";
}

/** Removes all other members. GFS2 replays a member's journal only if its connection is removed too. */
export async function keepMembers(numbers: readonly number[], self: Member): Promise<void> {
  const othersIn = async (folder: string) =>
    (await foldersIn(folder)).map(Number).filter((number) => !numbers.includes(number));
  const members = await othersIn(`${SPACE}/nodes`);
  // `isLeaving` relies on this order.
  for (const number of members.sort((a, b) => +(b === self.number) - +(a === self.number))) {
    await Deno.remove(`${SPACE}/nodes/${number}`);
  }
  for (const number of await othersIn(`${CLUSTER}/comms`)) {
    if (number !== self.number) await disconnect(number);
  }
}

/** Adds a member, which takes effect at the next start. */
export async function addMember(member: Member, self: Member): Promise<void> {
  if (member.number !== self.number) await connect(member);
  await Deno.mkdir(`${SPACE}/nodes/${member.number}`);
  await write(`${SPACE}/nodes/${member.number}/nodeid`, member.number);
}

/** Resolves when the kernel grants no more locks. */
export function stopLockspace(): Promise<void> {
  return write(`${CONTROLS}/control`, 0);
}

/** Begins the recovery with the configured members. */
export async function startLockspace(): Promise<void> {
  await write(`${CONTROLS}/id`, LOCKSPACE_ID);
  await write(`${CONTROLS}/control`, 1);
}

/** Answers the uevent of a mount or an unmount. */
export function acknowledge(isGranted: boolean): Promise<void> {
  return write(`${CONTROLS}/event_done`, isGranted ? 0 : -ERRNO.EINTR);
}

/** A read fails with ENODEV if the kernel removes the lockspace after the file has been opened. */
function idOf(controls: string): string | undefined {
  try {
    return readKernelFile(`${controls}/id`)?.trim();
  } catch (error) {
    if (existsSync(controls)) throw error;
    return undefined;
  }
}

async function connect({ number, address }: Member): Promise<void> {
  const folder = `${CLUSTER}/comms/${number}`;
  const socketAddress = new Uint8Array(ADDRESS_BYTES);
  socketAddress[0] = AF_INET;
  socketAddress.set(ipBytes(address), 4);
  await Deno.mkdir(folder);
  await write(`${folder}/nodeid`, number);
  await Deno.writeFile(`${folder}/addr`, socketAddress);
}

function disconnect(number: number): Promise<void> {
  return Deno.remove(`${CLUSTER}/comms/${number}`);
}

function write(path: string, value: string | number): Promise<void> {
  return Deno.writeTextFile(path, `${value}`);
}

async function isLoaded(): Promise<boolean> {
  return (await foldersIn("/sys/fs")).includes("gfs2");
}
