/** The node's own directory underneath a mount, in which no service may keep its data. */
import { resolve } from "node:path";
import { errorMessage } from "../../base/errors.ts";
import { isRunning, killProcess } from "../../os/process/process.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { ResourceContext } from "../kind.ts";
import { survivorsOf } from "../process/marked.ts";
import { isServer } from "../process/servers.ts";
import { programRunBy, servicePrograms } from "./service_programs.ts";
import { type FileUser, nameUsers } from "./file_users.ts";
import { HiddenFiles } from "./hidden_files.ts";
import { coveredWriters, localWriters, unmanaged } from "./local_writers.ts";
import { isWithin, mountTable } from "../../os/disk/mount_table.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";

/** Milliseconds for a process to exit after each signal. The group is down meanwhile. */
const EXIT_TIMEOUT_MS = 5_000;
/** SIGKILL is repeated for the processes that a dying server has started in the meantime. */
const SIGNALS = ["SIGTERM", "SIGKILL", "SIGKILL"] as const;

/** Returns the mount point of a unit or script that is known to mount a file system. */
export function mountPointFor(
  config: ResourceConfig,
  context: ResourceContext,
): MountPoint | undefined {
  const path = mountPointOf(config);
  return path === undefined ? undefined : new MountPoint(path, context);
}

/** Watches the mount point of one resource. */
export class MountPoint {
  /** Undefined if the mount point lies on an earlier mount of the group, and so is replicated. */
  readonly hiddenFiles: HiddenFiles | undefined;
  readonly #path: string;
  readonly #context: ResourceContext;
  /** The group's earlier mount points that contain this one. */
  readonly #outer: readonly string[];
  /** The writers that the previous search found. */
  #seen: readonly FileUser[] = [];
  /** The writers underneath the mount that were reported and left running. */
  #bystanders: readonly FileUser[] = [];

  constructor(path: string, context: ResourceContext) {
    const { storage, before = [] } = this.#context = context;
    this.#path = path;
    this.#outer = before.flatMap((each) => mountPointOf(each) ?? []).filter((it) =>
      isWithin(path, it)
    );
    this.hiddenFiles = storage && this.#outer.length === 0
      ? new HiddenFiles(path, resolve(storage.paths.state), context)
      : undefined;
  }

  /** Must directly precede the mount. Rejects if a process keeps working in the directory. */
  async vacate(signal: AbortSignal): Promise<void> {
    await this.endWriters(signal);
    await this.hiddenFiles?.search();
  }

  /** Ends the processes that work in the unmounted directory. Rejects if one survives. */
  async endWriters(signal: AbortSignal): Promise<void> {
    const stopped = await this.#stopWriters(signal);
    if (stopped !== null) this.#report(stopped);
  }

  /** Describes the writers that the previous call found too. A brief `cp` is no stray copy. */
  async lastingWriters(signal: AbortSignal): Promise<string | null> {
    this.hiddenFiles?.begin();
    const found = await this.#strays();
    if (signal.aborted) return null;
    const lasting = found.filter(({ pid }) => this.#seen.some((each) => each.pid === pid));
    this.#seen = found;
    return lasting.length === 0 ? null : this.#describe(lasting);
  }

  /** Stops the writers if `lastingWriters` has seen any, and describes them. */
  async stopSeenWriters(): Promise<string | null> {
    return this.#seen.some(isRunning) ? await this.#stopWriters() : null;
  }

  /**
   * Kills the stray copies underneath the mount, which an administrator has started between an
   * unmount and a mount. In an orderly stop, they could save their state over the group's files. In
   * maintenance mode, they are only described. Other writers are reported as hidden files.
   *
   * @param running the group's resources, if all of them run on an undisturbed mount. Otherwise a
   * copy cannot be told from another writer, so every writer counts, as it does before a mount.
   */
  async endCoveredWriters(running: readonly ResourceConfig[] | null): Promise<string | null> {
    const mount = (await mountTable()).findLast(({ path }) => path === this.#path);
    if (mount === undefined || this.#outer.length > 0) return null;
    const found = await unmanaged(await coveredWriters(mount));
    const copies = running === null ? found : await this.#copiesAmong(found, running);
    const isHeld = this.#context.inMaintenance?.() ?? false;
    const killed = isHeld ? [] : copies.filter((each) => killProcess(each, "SIGKILL"));
    if (killed.length > 0) {
      this.#report(`killed ${nameUsers(killed)}, which used the files that ${this.#path} hides`);
      this.hiddenFiles?.add(`hides the files that ${nameUsers(killed)} had open`);
    }
    this.#reportBystanders(found.filter((each) => !copies.includes(each)));
    return isHeld && copies.length > 0 ? this.#describe(copies) : null;
  }

  async #copiesAmong(
    writers: readonly FileUser[],
    resources: readonly ResourceConfig[],
  ): Promise<FileUser[]> {
    if (writers.length === 0) return [];
    const programs = await servicePrograms(resources, this.#context.instance);
    const copies = [];
    for (const each of writers) {
      // In maintenance mode, a server may have replaced the service whose status reports it.
      const mayServe = this.#context.inMaintenance?.() && await isServer(each.pid);
      if (mayServe || programs.has(await programRunBy(each.pid))) copies.push(each);
    }
    return copies;
  }

  #reportBystanders(writers: readonly FileUser[]): void {
    const isNew = ({ pid }: FileUser) => !this.#bystanders.some((each) => each.pid === pid);
    if (writers.some(isNew) || writers.length > 0 && this.hiddenFiles?.report === null) {
      this.hiddenFiles?.add(`hides files that are in use by ${nameUsers(writers)}`);
    }
    this.#bystanders = writers;
  }

  #report(text: string): void {
    const { note, group, node } = this.#context;
    note?.("stray-stopped", `Stray copy of ${group} on ${node}: ${text}`);
  }

  #describe(users: readonly FileUser[]): string {
    return `the unreplicated files in ${this.#path} are in use by ${nameUsers(users)}`;
  }

  async #stopWriters(signal?: AbortSignal): Promise<string | null> {
    // A search that fails must not keep the group down. The resources' own checks still apply.
    const find = () =>
      this.#strays().catch((error) => {
        this.#context.log("warning", errorMessage(error));
        return [];
      });
    const first = await find();
    let left = first;
    for (const how of SIGNALS) {
      if (left.length === 0 || signal?.aborted) break;
      for (const each of left) killProcess(each, how);
      await withTimeout(EXIT_TIMEOUT_MS, (limit) => survivorsOf(left, limit), signal);
      left = await find();
    }
    this.#seen = left;
    if (left.length > 0) throw new Error(`${this.#describe(left)}, which cannot be stopped`);
    if (first.length === 0) return null;
    return `stopped ${nameUsers(first)}, which used the unreplicated files in ${this.#path}`;
  }

  /** A mounted file system of the group may be frozen, and its mount point has been searched. */
  async #strays(): Promise<FileUser[]> {
    const around = [this.#path, ...this.#outer];
    const isCovered = (await mountTable()).some(({ path }) => around.includes(path));
    return isCovered ? [] : await unmanaged(await localWriters(this.#path));
  }
}
