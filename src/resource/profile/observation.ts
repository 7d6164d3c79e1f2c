/** Observes what a running service consists of. It only reads /proc and the tables of accounts. */
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { cgroupNameOf } from "../../os/process/cgroup.ts";
import { readKernelFile } from "../../os/process/kernel_file.ts";
import { socketInodesOf } from "../../os/process/open_sockets.ts";
import { executableOf, parentOf, type ProcessIdentity } from "../../os/process/process.ts";
import { inSlices } from "../../os/process/turns.ts";
import { hasDropIn } from "../process/unit_mark.ts";
import { namesOf } from "./account_names.ts";
import { type Addresses, portable, withJoinedFamilies } from "./conflicts.ts";
import type { Listener } from "../../os/net/listeners.ts";
import type { Program, ServiceProfile } from "./profile_types.ts";
import { programOf } from "./programs.ts";

/** Of a service with more processes, only the oldest are examined. */
const MAX_PROCESSES = 500;
/** Processes with the same executable, parent and account are workers, of which a few suffice. */
const SAMPLES = 2;
/** These have their own files, accounts and ports, which the node does not share. */
const ISOLATED: readonly ResourceConfig["kind"][] = ["container", "compose", "vm"];

interface Seen {
  readonly identity: ProcessIdentity;
  readonly executable: string;
  readonly parent: number;
  readonly uid: number;
  readonly gids: readonly number[];
}

/** Whether a resource runs programs of the node itself, and so can have a profile. */
export function isObservable(resource: ResourceConfig): boolean {
  return runsPrograms(resource) && !ISOLATED.includes(resource.kind);
}

/** Prepares sockets of this node for a comparison with a profile. See {@linkcode portable}. */
export function madePortable(
  listening: Iterable<readonly [number, Listener]>,
  virtual: readonly string[],
): Map<number, Listener> {
  return portable(listening, addressesOfNode(virtual));
}

export function addressesOfNode(virtual: readonly string[]): Addresses {
  return { virtual, present: () => Deno.networkInterfaces().map(({ cidr }) => cidr) };
}

/**
 * Describes these processes of a resource.
 *
 * @param listening all listening sockets of the node, by inode
 */
export async function observeService(
  id: string,
  processes: readonly ProcessIdentity[],
  listening: ReadonlyMap<number, Listener>,
): Promise<ServiceProfile> {
  const all: Seen[] = [];
  const oldest = processes.toSorted((a, b) => Number(a.startTime) - Number(b.startTime));
  await inSlices(oldest.slice(0, MAX_PROCESSES), (each) => all.push(...examine(each)));
  const kinds = Map.groupBy(all, (it) => `${it.executable} ${it.parent} ${it.uid}`);
  const samples = [...kinds.values()].flatMap((each) => each.slice(0, SAMPLES));
  const listeners = new Map<Seen, Listener[]>();
  for (const each of samples) {
    const inodes = [...await socketInodesOf([each.identity])];
    listeners.set(each, inodes.flatMap((inode) => listening.get(inode) ?? []));
  }
  return {
    id,
    units: samples.flatMap(({ identity }) => unitOf(identity.pid) ?? []),
    programs: await programsOf(listeners, all),
    users: await namesOf("passwd", all.map(({ uid }) => uid)),
    groups: await namesOf("group", all.flatMap(({ gids }) => gids)),
    listeners: withJoinedFamilies([...listeners.values()].flat()),
  };
}

/** Returns nothing if the process has exited. */
function examine(identity: ProcessIdentity): Seen[] {
  const { pid } = identity;
  const [executable, status] = [executableOf(pid), readKernelFile(`/proc/${pid}/status`)];
  if (executable === null || status === undefined) return [];
  const numbers = (key: string) =>
    new RegExp(`^${key}:(.*)$`, "m").exec(status)?.[1]?.match(/\d+/g)?.map(Number) ?? [];
  // The fourth id is the one with which the process accesses files.
  const [uid = 0, gid = 0] = [numbers("Uid")[3], numbers("Gid")[3]];
  return [{ identity, executable, parent: parentOf(pid), uid, gids: [gid, ...numbers("Groups")] }];
}

/**
 * The programs of the topmost processes and of those that listen. Any other process may be a tool
 * that the service runs for a client, or a worker with a changing title.
 */
async function programsOf(
  listeners: ReadonlyMap<Seen, readonly Listener[]>,
  all: readonly Seen[],
): Promise<Program[]> {
  const found: Program[] = [];
  for (const [each, { length }] of listeners) {
    const parent = all.find(({ identity }) => identity.pid === each.parent);
    const isWorker = parent?.executable === each.executable && listeners.get(parent)?.length !== 0;
    if (parent !== undefined && (length === 0 || isWorker)) continue;
    const program = await programOf(each.identity.pid);
    // A tool such as sleep identifies nothing.
    if (program && (length > 0 || program.script?.startsWith("/") !== false)) found.push(program);
  }
  return found;
}

function unitOf(pid: number): string | undefined {
  return cgroupNameOf(pid).split("/").findLast((name) => name.includes(".") && hasDropIn(name));
}
