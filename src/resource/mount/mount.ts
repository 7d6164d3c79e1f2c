/** The `mount` resource: the file system of a block device on its mount point. */

import type { MountResource } from "../../config/types.ts";
import { isClaimed } from "../../os/disk/claimed.ts";
import { killProcess, type SIGNAL } from "../../os/process/process.ts";
import { pause, waitAtMost } from "../../os/process/timers.ts";
import { Child, runCommand } from "../process/child.ts";
import { type FileUser, holdersOf, nameUsers } from "./file_users.ts";
import { whenThawed } from "./freeze.ts";
import { childEnvironment } from "../kind.ts";
import type { Health, ResourceContext, ResourceKind, StopResult, VolumeDevice } from "../kind.ts";
import { MountHealth } from "./mount_health.ts";
import { whenNotHeld } from "./mount_hold.ts";
import { checkMountNeeds, isStillShared, whyOccupied } from "./mount_needs.ts";
import {
  blockDeviceNumber,
  deviceOf,
  type ForeignMount,
  foreignMounts,
  homeElsewhere,
  isKeptIn,
  type Mount,
  mountTable,
  withBelow,
} from "./mount_table.ts";
import { usersOfMounts } from "./mount_users.ts";
import { Mounting } from "./mounting.ts";
import { question } from "../process/question.ts";
import { patienceWith, whileWorking } from "./while_working.ts";
import { afterRunning, runningMs } from "../../os/process/running_time.ts";
import type { Earlier } from "../preflight.ts";
import { preflightMount } from "./mount_preflight.ts";

/** Who looks at files in passing, as monitoring does, is waited for so long, in milliseconds. */
const BUSY_PATIENCE = 2_000;
/** How long the users of a file system may take to end after TERM, and after KILL; milliseconds. */
const END_PATIENCE = 3_000;
/** Pause between two attempts to unmount, in milliseconds. */
const RETRY = 100;
/** Without the lease the volume is frozen: nothing more can be written to it. Milliseconds. */
const FROZEN_PATIENCE = 2_000;

/**
 * `"mount:/PATH"`. Mounts and unmounts by mount(8) and umount(8); whether it is mounted is read in the
 * kernel's table, so that a frozen volume holds up only children. A forced stop ends whoever uses the file
 * system, and unmounts; only if that does not help is it detached, and then the stop was not clean.
 */
export class MountKind implements ResourceKind {
  readonly #config: MountResource;
  readonly #context: ResourceContext;
  /** An umount(8) that has not ended: what was written is on its way to the disk. */
  #unmounting: Child | null = null;
  /** It was mounted, or is being mounted: whatever the kernel has of the device is to go. */
  #taken = false;
  /** The device that its files showed when it was mounted. */
  #shown: number | undefined;
  #health: MountHealth;
  /** Is there a file system on the device that is being mounted or written back, or was detached? */
  readonly #isHeld = question(async () => {
    const device = this.#source;
    return device !== null && await blockDeviceNumber(device) !== null && await isClaimed(device);
  }, true);

  constructor(config: MountResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#health = new MountHealth(config);
  }

  inherit(): void {
    this.#taken = true;
  }

  preflight(before: Earlier, _signal: AbortSignal): Promise<void> {
    return preflightMount(this.#config, this.#context, before);
  }

  async start(signal: AbortSignal): Promise<void> {
    const { id, path, device, volume } = this.#config;
    const { runtimeDir, log } = this.#context;
    if (volume !== undefined && runtimeDir !== undefined) {
      const tell = () =>
        log(
          "info",
          `${id}: waiting for "bascule volume format" or "bascule volume fsck" to finish`,
        );
      await whenNotHeld(runtimeDir, volume, signal, tell);
    }
    // A restart in place leaves the volume as it is, whatever has become of its device.
    await this.#volumeDevice?.attach();
    const isOurs = await this.#device();
    const table = await mountTable();
    const there = table.findLast((mount) => mount.path === path);
    const home = this.#homeElsewhere(table, isOurs);
    if (home !== undefined) {
      const fix = "Correct the device setting, or unmount it";
      throw new Error(`${device} is already mounted on ${home} outside the cluster. ${fix}`);
    }
    if (there !== undefined && isOurs(there)) return this.#mounted(there);
    if (there !== undefined) throw new Error(whyOccupied(there.source, path));
    const elsewhere = table.find(isOurs)?.path;
    if (elsewhere) {
      throw new Error(`${device} is already mounted on ${elsewhere}. Run "umount ${elsewhere}"`);
    }
    await this.ready();
    const mounting = new Mounting(this.#config, this.#context, signal);
    this.#taken = true;
    try {
      await mounting.check();
      await mounting.mount();
    } catch (error) {
      this.#taken = signal.aborted || mounting.wasCutShort;
      throw error;
    }
    this.#mounted((await this.#mounts())[0]);
  }

  #mounted(mount: Mount | undefined): void {
    this.#taken = true;
    this.#health = new MountHealth(this.#config, mount);
    this.#shown = undefined;
    if (mount?.type !== "btrfs") return;
    // Nothing waits for a file system that may be frozen.
    Deno.stat(mount.path).then(({ dev }) => this.#shown = dev, () => {});
  }

  #homeElsewhere(table: readonly Mount[], isOurs: (mount: Mount) => boolean): string | undefined {
    const { path, volume } = this.#config;
    const paths = table.filter(isOurs).map((mount) => mount.path);
    return homeElsewhere(paths, path, volume !== undefined || this.#taken);
  }

  async ready(): Promise<void> {
    await checkMountNeeds(this.#config, this.#context.node);
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    const { clean } = await whileWorking(this.#config.device, signal, async (patience) => {
      if (forced) return await this.#force(patience);
      await whenThawed(this.#config.path, patience);
      const why = await this.#unmount(patience, BUSY_PATIENCE);
      if (why === null) return { clean: true };
      const hint = signal.aborted ? "increase stop_timeout" : "the disk has stopped responding";
      throw new Error(`${why}; ${this.#unmounting === null ? await this.#users() : hint}`);
    }, forced ? undefined : patienceWith(this.#config, this.#context));
    return { clean: clean && !await isStillShared(this.#config, this.#context, this.#isHeld) };
  }

  /**
   * By whomever it was mounted. A volume is found wherever: the path may have been another one. Any other device
   * on another path is the machine's own, as its name may mean another disk on each node.
   */
  async leftover(): Promise<Health> {
    const { path, volume } = this.#config;
    const isOurs = await this.#device();
    const paths = [...await mountTable(), ...await this.#foreign()].filter(isOurs)
      .map((mount) => mount.path);
    const isOwn = this.#homeElsewhere(await mountTable(), isOurs) !== undefined;
    this.#taken = volume !== undefined || paths.includes(path) && !isOwn;
    this.#taken &&= (await this.#mounts()).length > 0 || (await this.#foreign()).length > 0;
    return { state: this.#taken ? "running" : "stopped" };
  }

  async monitor(_signal: AbortSignal): Promise<Health> {
    const { path, device } = this.#config;
    const there = (await mountTable()).findLast((mount) => mount.path === path);
    if (there === undefined) return { state: "stopped", reason: `nothing is mounted on ${path}` };
    if (!(await this.#device())(there)) {
      const reason = `${there.source} is mounted on ${path} instead of ${device}`;
      return { state: "failed", reason };
    }
    return await this.#health.check(there);
  }

  /** Undefined: it is not the mount of a volume. */
  get #volumeDevice(): VolumeDevice | undefined {
    const { volume } = this.#config;
    return volume === undefined ? undefined : this.#context.volumes(volume).device?.() ?? undefined;
  }

  /** The block device; null: its volume has none now, and the one that it had may be another's. */
  get #source(): string | null {
    const device = this.#volumeDevice;
    return device === undefined ? this.#config.device : device.path;
  }

  /** Tells mounts of the device from others. */
  async #device(): Promise<(mount: Mount) => boolean> {
    const device = this.#source;
    if (device === null) return () => false;
    // Only a start may fail because of a wrong device. A stop then has nothing to do.
    const number = await blockDeviceNumber(device);
    return (mount) => mount.source === device || deviceOf(mount) === number;
  }

  /** Tells mounts that keep the file system in use from others. */
  async #belongs(): Promise<(mount: Mount) => boolean> {
    const isOurs = await this.#device();
    // Else what the directory holds is on another file system.
    const isHeld = await this.#isHeld();
    return (mount) => isOurs(mount) || isHeld && isKeptIn(this.#config.path, mount);
  }

  /** Retries for `patience` ms, and returns null or the error. `all` includes its other mounts. */
  async #unmount(signal: AbortSignal, patience: number, all = false): Promise<string | null> {
    const end = runningMs() + patience;
    for (;;) {
      const why = await this.#tryUnmount(signal, all);
      if (why === null || signal.aborted || runningMs() >= end) return why;
      await pause(RETRY, signal);
    }
  }

  async #tryUnmount(signal: AbortSignal, all: boolean): Promise<string | null> {
    const { id, device } = this.#config;
    if (this.#unmounting === null) {
      const [mount, ...others] = await this.#mounts();
      if (others.length > 0 && !all) {
        const paths = others.map((other) => other.path).join(", ");
        return `dependent mounts exist on ${paths}. Unmount them first`;
      }
      // Until it is mounted nowhere, it may have something to write.
      const foreign = mount === undefined && this.#taken
        ? (await this.#foreign()).at(-1)
        : undefined;
      if (mount === undefined && foreign === undefined) {
        if (!this.#taken || !await this.#isHeld()) {
          this.#taken = false;
          return null;
        }
        if (signal.aborted) {
          return `${device} is not mounted, but the kernel is still using it`;
        }
        await pause(RETRY, signal);
        return await this.#tryUnmount(signal, all);
      }
      const where = foreign === undefined
        ? [(others.at(-1) ?? mount!).path]
        : ["--namespace", String(foreign.pid), foreign.path];
      this.#unmounting = await Child.spawn({
        command: ["umount", ...where],
        environment: childEnvironment(this.#context, id),
        onLine: (line) => this.#context.log("debug", `${id}: ${line}`),
      });
    }
    const child = this.#unmounting;
    const ended = await Promise.race([child.exited, aborted(signal)]);
    if (ended === null) return "its data is still being written to the disk";
    this.#unmounting = null;
    await child.outputEnded();
    if (ended.code !== 0) return child.lastLine.replace(/\.$/, "") || `umount ${ended.text}`;
    // That may have been an earlier mount, which took its time.
    return await this.#tryUnmount(signal, all);
  }

  /**
   * The mount, then what keeps it from being unmounted: mounts below it, and further ones of the same file
   * system. Empty if it is not mounted.
   */
  async #mounts(): Promise<Mount[]> {
    const { path } = this.#config;
    const isOurs = await this.#device();
    const table = await mountTable();
    const own = table.findLast((mount) => mount.path === path && isOurs(mount));
    if (own === undefined && !this.#taken || this.#homeElsewhere(table, isOurs)) return [];
    const all = withBelow(table, await this.#belongs());
    return own === undefined ? all : [own, ...all.filter((mount) => mount !== own)];
  }

  /** Mounts of this file system in mount namespaces of other processes, as containers have. */
  async #foreign(): Promise<ForeignMount[]> {
    return await foreignMounts(await this.#belongs());
  }

  /** While the lease holds the device stays: what nobody has synced yet can still be written. */
  async #force(signal: AbortSignal): Promise<StopResult> {
    const device = this.#volumeDevice;
    const isFrozen = this.#context.leaseHolds?.() === false;
    const fails = isFrozen && Boolean(device?.path);
    if (fails) await this.#timed("disconnecting its device", device!.fail());
    const limit = new AbortController();
    // Any other device may stand on a frozen volume, and cannot be failed from here.
    const cancel = isFrozen && device === undefined
      ? afterRunning(FROZEN_PATIENCE, () => limit.abort("it is frozen"))
      : undefined;
    const patience = AbortSignal.any([signal, limit.signal]);
    try {
      for (const how of [null, "SIGTERM", "SIGKILL"] as const) {
        // Of a detached file system there is only the wait for its users.
        if (how === null && this.#taken && (await this.#mounts()).length === 0) continue;
        const ends = how !== null && await this.#timed("searching for processes", this.#end(how));
        const unmount = this.#unmount(patience, ends ? END_PATIENCE : 0, how !== null);
        if (await this.#timed("umount", unmount) === null) return { clean: !fails };
      }
      if (!isFrozen) await this.#timed("sync", this.#sync(patience));
    } finally {
      cancel?.();
    }
    return await this.#timed("umount --lazy", this.#detach());
  }

  /** Writes back what cannot be unmounted, as the copy in a rootless container, before its device goes. */
  async #sync(signal: AbortSignal): Promise<string | null> {
    const isOurs = await this.#device();
    const [here, there] = [
      (await this.#mounts()).find(isOurs),
      (await this.#foreign()).find(isOurs),
    ];
    const path = here?.path ?? (there && `/proc/${there.pid}/root${there.path}`);
    if (path === undefined) return "it is not mounted";
    const sync = { command: ["sync", "-f", path], environment: {}, onLine: () => {} };
    return await runCommand(sync, signal)
      .then(({ code, text }) => code === 0 ? null : text, (error) => error.message);
  }

  /** Tells how long a step of the forced stop took, and why not if that is its result. */
  async #timed<T>(step: string, work: Promise<T>): Promise<T> {
    const began = runningMs();
    const result = await work;
    const seconds = ((runningMs() - began) / 1000).toFixed(1);
    const why = typeof result === "string" ? ` and failed: ${result}` : "";
    this.#context.log("info", `${this.#config.id}: ${step} took ${seconds} s${why}`);
    return result;
  }

  /** Tells the users of the file system to end, and detaches others on it. Returns whether it has users. */
  async #end(how: keyof typeof SIGNAL): Promise<boolean> {
    const { id } = this.#config;
    const belongs = await this.#belongs();
    const [, ...others] = await this.#mounts();
    // First of all: nobody could tell where the files of a detached mount are.
    const users = await this.#findUsers();
    if (users.length > 0) {
      this.#context.log("warning", `${id} is busy: sending ${how} to ${nameUsers(users)}`);
      // The first process may listen for a service that is started on demand.
      for (const user of users) if (user.pid !== 1) killProcess(user, how);
    }
    for (const other of others.toReversed()) {
      if (!belongs(other)) await this.#detachPath(other.path);
    }
    return users.length > 0;
  }

  /** Takes it out of sight; the kernel unmounts it when its last user is gone. */
  async #detach(): Promise<StopResult> {
    const { id, path } = this.#config;
    for (const mount of (await this.#mounts()).toReversed()) await this.#detachPath(mount.path);
    if ((await this.#mounts()).length > 0) throw new Error(`even a lazy unmount of ${path} failed`);
    this.#context.log("warning", `${id} was unmounted lazily. Its last writes may be lost`);
    return { clean: false };
  }

  async #detachPath(path: string): Promise<void> {
    const { id } = this.#config;
    const child = await Child.spawn({
      command: ["umount", "--lazy", path],
      environment: childEnvironment(this.#context, id),
      onLine: (line) => this.#context.log("debug", `${id}: ${line}`),
    });
    // Without users it is written back at once, which may take for ever.
    await waitAtMost(END_PATIENCE, child.exited);
  }

  async #users(): Promise<string> {
    const problems: string[] = [];
    const users = await this.#findUsers(problems);
    if (users.length > 0) return `it is in use by ${nameUsers(users)}`;
    if (problems[0] !== undefined) return problems[0];
    const [copy] = await this.#foreign();
    if (copy && (await this.#mounts()).length === 0) {
      return `pid ${copy.pid} has it mounted on ${copy.path} in another mount namespace`;
    }
    return "no process has files open on it. Check for loop devices, swap and NFS exports";
  }

  async #findUsers(problems: string[] = []): Promise<FileUser[]> {
    const { id, path } = this.#config;
    const complain = (text: string) => {
      problems.push(text);
      this.#context.log("warning", `${id}: ${text}`);
    };
    const users = await usersOfMounts(path, await this.#mounts(), await this.#belongs(), complain);
    const device = this.#source;
    if (users.length > 0 || device === null) return users;
    // Once the file system is gone, the number that it showed may be another's.
    return await holdersOf(device, complain, await this.#isHeld() ? this.#shown : undefined);
  }
}

function aborted(signal: AbortSignal): Promise<null> {
  if (signal.aborted) return Promise.resolve(null);
  return new Promise((resolve) => {
    signal.addEventListener("abort", () => resolve(null), { once: true });
  });
}
