/**
 * Finds the copies of a service that its resource knows nothing of, such as a daemon that was started
 * from a shell. A copy runs a program of the service's profile, and has a socket that conflicts with
 * one of the service. Another instance of the program with its own ports is therefore no copy.
 */
import type { ResourceConfig } from "../../config/types.ts";
import { type Listener, listeningSockets } from "../../os/net/listeners.ts";
import { cgroupNameOf } from "../../os/process/cgroup.ts";
import { socketInodesOf } from "../../os/process/open_sockets.ts";
import {
  allPids,
  executableOf,
  isRunning,
  killProcess,
  parentOf,
} from "../../os/process/process.ts";
import { waitAtMost, withTimeout } from "../../os/process/timers.ts";
import { inSlices } from "../../os/process/turns.ts";
import { type FileUser, nameUsers, othersAmong } from "../mount/file_users.ts";
import { survivorsOf } from "../process/marked.ts";
import { isClusterCgroup } from "../process/unit_mark.ts";
import {
  forClients,
  isLocal,
  isOutOfReach,
  listenerText,
  obstructs,
  overlaps,
  takesClients,
} from "../profile/conflicts.ts";
import { madePortable } from "../profile/observation.ts";
import type { Profile, ServiceProfile } from "../profile/profile_types.ts";
import { programKey, programOf } from "../profile/programs.ts";
import { processesOf, type Starter } from "../resource_processes.ts";
import { isMarked, keeperOf } from "./starters.ts";

/** Milliseconds for a copy to exit after each signal. The group may be down meanwhile. */
const EXIT_TIMEOUT_MS = 5_000;
const SEARCH_TIMEOUT_MS = 10_000;
/** SIGKILL is repeated for the processes that a dying server has started in the meantime. */
const SIGNALS = ["SIGTERM", "SIGKILL", "SIGKILL"] as const;

/** What the search needs to know about the group. */
export interface ProfileContext {
  /** What the group's services consisted of when they last ran on any node. */
  readonly profile?: () => Profile | undefined;
  /** The virtual IP addresses of all groups. */
  readonly virtualAddresses?: () => readonly string[];
}

/** The starter is needed only to search beside the running group. */
export type CopyContext = ProfileContext & Partial<Starter>;

interface Copy {
  readonly service: ServiceProfile;
  readonly process: FileUser;
  /** Its conflicting sockets, by inode. */
  readonly sockets: ReadonlyMap<number, Listener>;
  /** Why it is only reported, and only if it is in the service's way. Null if it is stopped. */
  readonly excuse: string | null;
}

/** The search for the copies of one group's services. */
export class PortCopies {
  readonly #context: () => CopyContext;
  /** The conflicting sockets that belong to no copy. They are examined only once for each profile. */
  #harmless = { profile: undefined as Profile | undefined, inodes: new Set<number>() };
  /** A search that has timed out. Each one occupies a thread, so no further one is started. */
  #overdue: Promise<unknown> | null = null;

  constructor(context: () => CopyContext) {
    this.#context = context;
  }

  /** Whether a copy of one of these resources could be recognized. */
  concerns(resources: readonly ResourceConfig[]): boolean {
    return this.#servicesOf(resources).length > 0;
  }

  /** Describes each copy. `isActive` means that the resources are running on this node. */
  async describe(resources: readonly ResourceConfig[], isActive: boolean): Promise<string[]> {
    const copies = await this.#find(resources, isActive);
    return copies.length === 0 ? [] : describe(copies);
  }

  /**
   * Stops the copies that have no excuse, and describes them. `survivors` describes those that
   * have withstood SIGKILL.
   *
   * @param how `orderly` begins with SIGTERM, which is safe only while the group's files are absent.
   * `beside` means that the resources are running on this node.
   */
  async stop(
    resources: readonly ResourceConfig[],
    how: "orderly" | "forced" | "beside",
    signal?: AbortSignal,
  ): Promise<{ readonly stopped: string[]; readonly survivors: string[] }> {
    const find = async () =>
      (await this.#find(resources, how === "beside")).filter(({ excuse }) => excuse === null);
    const first = await find();
    let [left, family] = [first, [] as FileUser[]];
    for (const name of SIGNALS.slice(how === "orderly" ? 0 : 1)) {
      if (left.length + family.length === 0) break;
      const targets = [...family, ...await familyOf(left)];
      if (signal?.aborted) return { stopped: [], survivors: [] };
      for (const each of targets) killProcess(each, name);
      await withTimeout(EXIT_TIMEOUT_MS, (limit) => survivorsOf(targets, limit), signal);
      [left, family] = [await find(), targets.filter(isRunning)];
    }
    return left.length > 0
      ? { stopped: [], survivors: describe(left) }
      : { stopped: describe(first), survivors: [] };
  }

  #servicesOf(resources: readonly ResourceConfig[]): ServiceProfile[] {
    return this.#context().profile?.()?.services.filter(({ id, listeners }) =>
      listeners.length > 0 && resources.some((each) => each.id === id)
    ) ?? [];
  }

  /** The command line of a process cannot be read while that process waits for a hung file system. */
  async #find(resources: readonly ResourceConfig[], isActive: boolean): Promise<Copy[]> {
    if (!this.concerns(resources)) return [];
    if (this.#overdue !== null) throw new Error("an earlier search is still waiting for a process");
    const searching = this.#search(resources, isActive);
    const copies = await waitAtMost(SEARCH_TIMEOUT_MS, searching);
    if (copies !== undefined) return copies;
    this.#overdue = searching.catch(() => {}).then(() => this.#overdue = null);
    throw new Error("the search has timed out");
  }

  async #search(resources: readonly ResourceConfig[], isActive: boolean): Promise<Copy[]> {
    const { profile, virtualAddresses } = this.#context();
    const services = this.#servicesOf(resources);
    if (this.#harmless.profile !== profile?.()) {
      this.#harmless = { profile: profile?.(), inodes: new Set() };
    }
    const harmless = this.#harmless.inodes;
    const wanted = services.flatMap(({ listeners }) => forClients(listeners));
    const all = await listeningSockets(new Set(wanted.map(({ protocol }) => protocol)));
    if (harmless.size > 2 * all.size) harmless.clear();
    const unknown = [...all].filter(([inode]) => !harmless.has(inode));
    const suspect = [...madePortable(unknown, virtualAddresses?.() ?? [])]
      .filter(([, each]) => services.some(({ listeners }) => overlaps(listeners, each)));
    const found = suspect.length === 0 ? [] : await suspectsAmong(services, suspect);
    // A search for only some resources proves nothing about the others.
    for (const [inode] of services.length === profile?.()?.services.length ? unknown : []) {
      if (!found.some(({ sockets }) => sockets.has(inode))) harmless.add(inode);
    }
    const copies: Copy[] = [];
    for (const each of found) {
      const inodes = isActive ? await this.#besideService(each, all) : inTheWay(each);
      const sockets = new Map(inodes.map((inode) => [inode, all.get(inode)!]));
      if (sockets.size > 0 && isRunning(each.process)) copies.push({ ...each, sockets });
    }
    return copies;
  }

  /**
   * Returns the sockets of a suspect that take clients from the running service. A part of that service
   * may bear no mark, so the service must visibly have another socket for the same clients.
   */
  async #besideService(suspect: Copy, actual: ReadonlyMap<number, Listener>): Promise<number[]> {
    const { instance, guard, virtualAddresses } = this.#context();
    if (instance === undefined) return [];
    const inodes = await socketInodesOf(await processesOf(suspect.service.id, { instance, guard }));
    const own = [...inodes].flatMap((inode) => actual.get(inode) ?? []);
    if (!inodes.isDisjointFrom(suspect.sockets)) return [];
    return [...suspect.sockets.keys()].filter((inode) =>
      takesClients(own, actual.get(inode)!, virtualAddresses?.() ?? []) &&
      (suspect.excuse === null || !isLocal(actual.get(inode)!))
    );
  }
}

/** Returns the sockets of a suspect that are in the way of a service that is not running. */
function inTheWay({ service, sockets, excuse }: Copy): number[] {
  return [...sockets].filter(([, each]) => excuse === null || obstructs(service.listeners, each))
    .map(([inode]) => inode);
}

/** The foreign processes that run a program of a service, and have one of these sockets. */
async function suspectsAmong(
  services: readonly ServiceProfile[],
  listening: readonly (readonly [number, Listener])[],
): Promise<Copy[]> {
  const executables = new Set(services.flatMap(({ programs }) => programs.map((it) => it.path)));
  const pids: number[] = [];
  await inSlices(allPids(), (pid) => {
    if (!executables.has(executableOf(pid)!)) return;
    // The real service may have very many open files.
    if (!isClusterCgroup(cgroupNameOf(pid).split("/"))) pids.push(pid);
  });
  const found: Copy[] = [];
  for (const process of othersAmong(pids)) {
    const open = await socketInodesOf([process]);
    for (const service of services) {
      const sockets = new Map(
        listening.filter(([inode, each]) => open.has(inode) && overlaps(service.listeners, each)),
      );
      if (sockets.size === 0 || !await runsProgramOf(service, process.pid)) continue;
      if (await isMarked(process.pid)) break;
      found.push({ service, process, sockets, excuse: await excuseOf(service, process, sockets) });
    }
  }
  return found;
}

/** An administrator has set up such a process, or it cannot give any client the wrong data. */
export async function excuseOf(
  { listeners }: ServiceProfile,
  { pid }: FileUser,
  sockets: ReadonlyMap<number, Listener>,
): Promise<string | null> {
  const keeper = await keeperOf(pid);
  if (keeper !== null) return `belongs to ${keeper}`;
  const isApart = sockets.values().every((each) => isOutOfReach(listeners, each));
  return isApart ? "listens only on the loopback interface" : null;
}

export async function runsProgramOf({ programs }: ServiceProfile, pid: number): Promise<boolean> {
  const program = await programOf(pid);
  return program !== null && programs.some((each) => programKey(each) === programKey(program));
}

/** The copies with their sessions, and with a wrapper script of the service that would restart them. */
async function familyOf(copies: readonly Copy[]): Promise<FileUser[]> {
  const pids = new Set(copies.map(({ process }) => process.pid));
  for (const { service, process } of copies) {
    const scripts = { ...service, programs: service.programs.filter((it) => it.script) };
    const parent = parentOf(process.pid);
    if (await runsProgramOf(scripts, parent)) pids.add(parent);
  }
  const parents: [pid: number, parent: number][] = [];
  await inSlices(pids.size > 0 ? allPids() : [], (pid) => parents.push([pid, parentOf(pid)]));
  const children = Map.groupBy(parents, ([, parent]) => parent);
  // The loop also visits the members that it adds.
  for (const pid of pids) for (const [child] of children.get(pid) ?? []) pids.add(child);
  return othersAmong(pids);
}

function describe(copies: readonly Copy[]): string[] {
  const groups = Map.groupBy(copies, ({ service, excuse }) => `${service.id} ${excuse}`);
  return [...groups.values()].map((all) => {
    const [{ service, excuse }] = all as [Copy];
    const sockets = new Set(all.flatMap(({ sockets }) => [...sockets.values()].map(listenerText)));
    const text = `a copy of ${service.id} on ${[...sockets].slice(0, 3).join(", ")} as ` +
      nameUsers(all.map(({ process }) => process));
    return excuse === null
      ? text
      : `${text}, which ${excuse}. The agent does not stop it, so give it another ` +
        "address or port, or disable it";
  });
}
