/** The `mount` resource as a bind mount: a directory or a file that also appears on another path. */

import { posix } from "node:path";
import type { MountResource } from "../../config/types.ts";
import { pause } from "../../os/process/timers.ts";
import { childEnvironment } from "../kind.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { runCommand } from "../process/child.ts";
import { bindCommands } from "./commands.ts";
import { type FileUser, nameUsers } from "./file_users.ts";
import { checkBindPath, whyNotBindable, whyOccupied } from "./mount_needs.ts";
import { isWithin, type Mount, mountTable, withSubmounts } from "../../os/disk/mount_table.ts";
import { signalUsers, usersOfMounts } from "./mount_users.ts";
import { runningMs } from "../../os/process/running_time.ts";
import type { Earlier } from "../preflight.ts";
import { preflightBind } from "./mount_preflight.ts";
import { MountPoint } from "./mount_point.ts";

/** How long a busy mount is retried in an ordinary stop, and after each signal, in milliseconds. */
const TIMEOUTS_MS = { busy: 2_000, signalled: 3_000 } as const;
/** The pause between two attempts to unmount, in milliseconds. */
const RETRY = 100;
/** The kernel appends this to the root of a mount whose source was removed or replaced. */
const DELETED = "//deleted";

/** The file system that a mount shows, and the place in it. */
type Origin = Pick<Mount, "device" | "root">;

/**
 * A bind mount is recognized in the kernel's mount table alone, so a frozen volume blocks neither
 * health checks nor adoption. It holds no data of its own: writing back and releasing the file
 * system is left to the mount that contains the source, which stops later.
 */
export class BindMountKind implements ResourceKind {
  readonly mountPoint: MountPoint;
  readonly #config: MountResource;
  readonly #context: ResourceContext;
  /** The origin of the bind mount, which identifies it even after its source has been unmounted. */
  #bound: Origin | null = null;

  constructor(config: MountResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.mountPoint = new MountPoint(config.path, context);
  }

  preflight(before: Earlier): Promise<void> {
    return preflightBind(this.#config, this.#context, before);
  }

  async start(signal: AbortSignal): Promise<void> {
    const { path, device: source, options = "bind" } = this.#config;
    const table = await mountTable();
    const missing = this.#holders(source).find((holder) => topOn(holder, table) === undefined);
    if (missing !== undefined) {
      throw new Error(`nothing is mounted on ${missing}, which contains the source ${source}`);
    }
    const there = topOn(path, table);
    const { device, root } = this.#bound ?? originOf(source, table) ?? {};
    if (there !== undefined && (there.device !== device || there.root !== root)) {
      throw new Error(whyOccupied(nameOf(there), path));
    }
    if (there === undefined) {
      await this.ready();
      const why = await whyNotBindable(source, path, signal);
      if (why !== null) throw new Error(why);
      await this.mountPoint.vacate(signal);
      // Mounts below a shared bind mount would be mirrored below its source, and so would their
      // removal. That would unmount other file systems of the group while they are in use.
      for (const command of await bindCommands(source, path, options)) {
        const failure = await this.#run(command, signal);
        if (failure === null) continue;
        // The next start must not accept a mount whose options were not applied.
        await this.#unmount(signal, 0);
        throw new Error(failure);
      }
    }
    this.#bound = topOn(path, await mountTable()) ?? null;
  }

  /** Paths on the group's file systems can be checked only during a start. */
  async ready(): Promise<void> {
    const { path, device: source } = this.#config;
    if (this.#holders(path).length === 0) await checkBindPath(path, "mount point");
    if (this.#holders(source).length === 0) await checkBindPath(source, "source");
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    if (forced) await this.#force(signal);
    else {
      const why = await this.#unmount(signal, TIMEOUTS_MS.busy);
      if (why !== null) {
        const users = await this.#users();
        throw new Error(users.length === 0 ? why : `${why}; it is in use by ${nameUsers(users)}`);
      }
    }
    this.#bound = null;
    return { clean: true };
  }

  async leftover(): Promise<Health> {
    return { state: (await this.#mounts()).length > 0 ? "running" : "stopped" };
  }

  stray(): Promise<Health> {
    return this.leftover();
  }

  async monitor(): Promise<Health> {
    const { path, device: source } = this.#config;
    const table = await mountTable();
    const there = topOn(path, table);
    if (there === undefined) return { state: "stopped", reason: `nothing is mounted on ${path}` };
    if (!this.#isOurs(there, table)) {
      const reason = `${nameOf(there)} is mounted on ${path} instead of ${source}`;
      return { state: "failed", reason };
    }
    if (there.root === (this.#bound ?? originOf(source, table))?.root) return { state: "running" };
    const reason =
      `${source} was removed, renamed or replaced, but ${path} still shows the old one`;
    return { state: "failed", reason };
  }

  /** The group's other mount points that contain a path. */
  #holders(path: string): string[] {
    const { mounts = [] } = this.#context;
    return mounts.slice(0, mounts.indexOf(this.#config.path)).filter((one) => isWithin(path, one));
  }

  /**
   * The source may have been renamed since the start, so any part of the group's file system counts.
   * A file system of the machine's own counts only if the mount shows exactly the source.
   */
  #isOurs({ device, root }: Mount, table: readonly Mount[]): boolean {
    if (this.#bound !== null) return device === this.#bound.device;
    const source = this.#config.device;
    const origin = originOf(source, table);
    if (origin?.device !== device) return false;
    const holders = this.#holders(source);
    const isGroups = holders.length > 0 && holders.every((one) => topOn(one, table) !== undefined);
    return isGroups || root === origin.root || root === origin.root + DELETED;
  }

  /** The bind mount, followed by the mounts on top of it and below it. */
  async #mounts(): Promise<Mount[]> {
    const table = await mountTable();
    const own = table.find((one) => one.path === this.#config.path && this.#isOurs(one, table));
    return withSubmounts(table, (mount) => mount === own);
  }

  /** Returns null when it is unmounted, or the reason why it is not after `patience` ms. */
  async #unmount(signal: AbortSignal, patience: number, lazy = false): Promise<string | null> {
    const end = runningMs() + patience;
    for (let mounts = await this.#mounts(); mounts.length > 0; mounts = await this.#mounts()) {
      // An administrator may have made this mount, and then it is probably shared.
      if (mounts.length > 1) await this.#run(["mount", "--make-rprivate", mounts[0]!.path], signal);
      const umount = ["umount", "-c", ...(lazy ? ["-l"] : [])];
      const why = await this.#run([...umount, mounts.at(-1)!.path], signal);
      if (why === null) continue;
      if (runningMs() >= end) return why;
      await pause(RETRY, signal);
    }
    return null;
  }

  async #force(signal: AbortSignal): Promise<void> {
    const { id } = this.#config;
    if (await this.#unmount(signal, 0) === null) return;
    for (const how of ["SIGTERM", "SIGKILL"] as const) {
      const users = await this.#users();
      if (users.length === 0) break;
      signalUsers(users, how, new Set(), (text) => this.#context.log("warning", `${id} ${text}`));
      if (await this.#unmount(signal, TIMEOUTS_MS.signalled) === null) return;
    }
    if (await this.#unmount(signal, 0) === null) return;
    const why = await this.#unmount(signal, 0, true);
    if (why !== null) throw new Error(why);
    this.#context.log("warning", `${id} is still busy and was unmounted lazily`);
  }

  /** The processes that use the files through this mount, and not through the source. */
  async #users(): Promise<FileUser[]> {
    const { id, path, device: source } = this.#config;
    const mounts = await this.#mounts();
    const meant = (mount: Mount) =>
      mounts.some((own) => own.path === mount.path && own.device === mount.device);
    // The files that a mount covers are recognized by their device. If the source is on the same
    // device and that belongs to the group, only the files below the group's mount are spared.
    const covering = this.#holders(path).findLast((holder) => isWithin(source, holder)) ?? path;
    const complain = (text: string) => this.#context.log("warning", `${id}: ${text}`);
    return await usersOfMounts(covering, mounts, meant, complain);
  }

  /** Returns null on success, and otherwise the error message of the command. */
  async #run(command: readonly string[], signal: AbortSignal): Promise<string | null> {
    const { id } = this.#config;
    const lines: string[] = [];
    const environment = { ...childEnvironment(this.#context, id), LC_ALL: "C" };
    const onLine = (line: string) => void lines.push(line);
    const { code, text } = await runCommand({ command, environment, onLine }, signal);
    // The last line may be only a hint.
    return code === 0 ? null : lines[0]?.replace(/\.$/, "") ?? text;
  }
}

/** The mount that is visible on a mount point. */
function topOn(path: string, table: readonly Mount[]): Mount | undefined {
  return table.findLast((mount) => mount.path === path);
}

/** The origin that a bind mount of this path would have. */
function originOf(source: string, table: readonly Mount[]): Origin | undefined {
  // A later mount hides the earlier ones below it, except that "/" can be listed late.
  const holder = table.findLast(({ path }) => path !== "/" && isWithin(source, path)) ??
    topOn("/", table);
  if (holder === undefined) return undefined;
  const root = posix.join(holder.root, posix.relative(holder.path, source));
  return { device: holder.device, root };
}

function nameOf({ source, root }: Mount): string {
  return root === "/" ? source : `${source}[${root}]`;
}
