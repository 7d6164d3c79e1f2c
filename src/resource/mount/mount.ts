/** The `mount` resource: the file system of a block device on its mount point. */

import type { MountResource } from "../../config/types.ts";
import type { SIGNAL } from "../../os/process/process.ts";
import { pause, whenAborted, withTimeout } from "../../os/process/timers.ts";
import { Child } from "../process/child.ts";
import { foreignUnmount, syncMount, unmountLazily } from "./commands.ts";
import type { FileUser } from "./file_users.ts";
import { endFormerCommands } from "./former_commands.ts";
import { whenThawed } from "./freeze.ts";
import { childEnvironment, needsFence } from "../kind.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { MountDevice } from "./mount_device.ts";
import { MountFlushes } from "./mount_flushes.ts";
import { MountHealth } from "./mount_health.ts";
import { whenNotHeld } from "./mount_hold.ts";
import { checkMountNeeds, stillInUse, whyOccupied } from "./mount_needs.ts";
import {
  type ForeignMount,
  foreignMounts,
  isOverlayOn,
  type Mount,
  mountTable,
  withSubmounts,
} from "../../os/disk/mount_table.ts";
import { signalUsers, usersOfMounts, whyBusy } from "./mount_users.ts";
import { Mounting } from "./mounting.ts";
import { stallTimeoutOf, withStallTimeout } from "./stall_timeout.ts";
import { type StepTimer, stepTimer } from "./step_timer.ts";
import { afterRunning, runningMs } from "../../os/process/running_time.ts";
import type { Earlier } from "../preflight.ts";
import { preflightMount } from "./mount_preflight.ts";
import { MountPoint } from "./mount_point.ts";

/**
 * Milliseconds for which a busy mount is retried, to outlast brief accesses such as those of
 * monitoring tools.
 */
const BUSY_TIMEOUT_MS = 2_000;
/**
 * Milliseconds for the processes that use a file system to exit after SIGTERM, and again after
 * SIGKILL.
 */
const EXIT_TIMEOUT_MS = 3_000;
/** Pause between two attempts to unmount, in milliseconds. */
const RETRY = 100;
/**
 * The time limit in milliseconds for unmounting without a lease, when the volume is frozen and
 * accepts no writes.
 */
const FROZEN_TIMEOUT_MS = 2_000;
/** Milliseconds for unmounting a file system whose requests all fail. */
const RELEASE_TIMEOUT_MS = 30_000;
const STILL_WRITING = "its data is still being written to the disk";

/**
 * Implements `"mount:/PATH"` with mount(8) and umount(8). The state is read from the kernel's mount
 * table, so that a frozen volume blocks only child processes. A forced stop kills the processes
 * that use the file system, and unmounts it. If that fails, it unmounts lazily. The stop is clean
 * only if the kernel has released the device.
 */
export class MountKind implements ResourceKind {
  readonly mountPoint: MountPoint;
  readonly #config: MountResource;
  readonly #context: ResourceContext;
  /** An umount(8) that is still writing cached data to the disk. */
  #unmounting: Child | null = null;
  readonly #device: MountDevice;
  readonly #flushes: MountFlushes;
  readonly #timed: StepTimer;
  /** Whether a check or a mount(8) of the previous agent process may still be running. */
  #isInterrupted = false;
  /** Whether a forced stop is searching for the processes that use the file system. */
  #isSearching = false;
  #health: MountHealth;

  constructor(config: MountResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.mountPoint = new MountPoint(config.path, context);
    this.#health = new MountHealth(config);
    this.#timed = stepTimer(config.id, context);
    this.#device = new MountDevice(config, context);
    this.#flushes = new MountFlushes(config, context);
  }

  inherit(isInterrupted = false): void {
    [this.#device.isTaken, this.#isInterrupted] = [true, isInterrupted];
    if (!isInterrupted) this.#device.inherit();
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
    // The device may have been disconnected, and restarting this resource does not restart the
    // volume.
    await this.#device.volume?.attach();
    await this.#device.release();
    const isOurs = await this.#device.matcher();
    const table = await mountTable();
    const there = table.findLast((mount) => mount.path === path);
    const home = this.#device.systemMountPoint(table, isOurs);
    if (home !== undefined) {
      const fix = "Correct the device setting, or unmount it";
      throw new Error(`${device} is already mounted on ${home} outside the cluster. ${fix}`);
    }
    if (there !== undefined && isOurs(there)) return await this.#mounted(there);
    if (there !== undefined) throw new Error(whyOccupied(there.source, path));
    const elsewhere = table.find(isOurs)?.path;
    if (elsewhere) {
      throw new Error(`${device} is already mounted on ${elsewhere}. Run "umount ${elsewhere}"`);
    }
    await this.ready();
    const mounting = new Mounting(this.#config, this.#context, signal);
    this.#device.isTaken = true;
    try {
      await this.#device.record();
      await mounting.check();
      await this.mountPoint.vacate(signal);
      await this.mount(mounting, signal);
    } catch (error) {
      this.#device.isTaken = signal.aborted || mounting.wasCutShort;
      throw error;
    }
    // The name may have led to another device by the time that mount(8) ran.
    await this.#mounted((await mountTable()).findLast((mount) => mount.path === path));
  }

  /** The last step of a start, which a cluster file system extends. */
  protected mount(mounting: Mounting, _signal: AbortSignal): Promise<void> {
    return mounting.mount();
  }

  async #mounted(mount: Mount | undefined): Promise<void> {
    this.#device.isTaken = true;
    if (mount !== undefined) await this.#device.confirm(mount);
    this.#health = new MountHealth(this.#config, mount);
  }

  async ready(): Promise<void> {
    const { device, volume } = this.#config;
    await checkMountNeeds(this.#config, this.#context.node);
    if (volume !== undefined) return;
    // A new mount would get the kernel's stale cache, or that cache would be written to the same disk
    // through the device that the name used to lead to.
    await this.#device.release();
    if (!await this.#device.isClaimed()) return;
    throw stillInUse(await this.#device.path() ?? device, this.#context.node);
  }

  async flush(signal: AbortSignal): Promise<void> {
    const [mount] = await this.#mounts();
    if (mount?.path === this.#config.path && !signal.aborted) await this.#flushes.flushNow();
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    const device = await this.#device.path() ?? this.#config.device;
    const stop = async (patience: AbortSignal) => {
      if (this.#isInterrupted) {
        const isMounted = async () => (await this.#mounts()).length > 0;
        await endFormerCommands(this.#config.id, this.#context, isMounted, patience, forced);
        this.#isInterrupted = false;
      }
      // In maintenance mode, an administrator may have mounted the device that has the name now.
      if (await this.#device.release()) await this.stray();
      if (forced) return await this.#force(patience, signal);
      await whenThawed(this.#config.path, patience);
      const why = await this.#unmount(patience, BUSY_TIMEOUT_MS);
      if (why === null) return { clean: true };
      const hint = signal.aborted ? "increase stop_timeout" : "the disk has stopped responding";
      const isWriting = this.#unmounting !== null || !this.#flushes.tryEnd();
      throw new Error(`${why}; ${isWriting ? hint : await this.#users()}`);
    };
    const limit = forced ? undefined : stallTimeoutOf(this.#config, this.#context);
    // A disk that gets no requests makes no progress, and a search can be slow on a busy machine.
    const { clean } = await withStallTimeout(device, signal, stop, limit, () => this.#isSearching);
    const isKnownFree = await this.#device.release();
    if (clean && isKnownFree && (await this.stray()).state === "running") {
      // The device that has the name now was mounted while the recorded one was still in use.
      return await this.stop(signal, forced);
    }
    const mustAsk = clean && !isKnownFree && this.#context.requiresFence?.();
    const why = mustAsk ? await this.whyStillWriting() : null;
    if (why !== null) this.#context.log("error", needsFence(why, this.#context.node));
    return { clean: clean && why === null };
  }

  /** An earlier agent process may have unmounted the disk lazily. */
  async whyStillWriting(): Promise<string | null> {
    const { id, device } = this.#config;
    await this.#device.release();
    if (!await this.#device.mayBeWritten()) return null;
    return `${id}: ${await this.#device.path() ?? device} is still in use on ${this.#context.node}`;
  }

  /**
   * Finds a leftover mount, regardless of who made it. A volume counts on any path, because the
   * configured path may have changed. Any other device on a different path is the machine's own,
   * since its name may refer to a different disk on each node.
   */
  async leftover(): Promise<Health> {
    const { path, volume } = this.#config;
    await this.#device.release();
    const isOurs = await this.#device.matcher();
    const paths = [...await mountTable(), ...await this.#foreign()].filter(isOurs)
      .map((mount) => mount.path);
    const isOwn = this.#device.systemMountPoint(await mountTable(), isOurs) !== undefined;
    this.#device.isTaken = volume !== undefined || paths.includes(path) && !isOwn;
    this.#device.isTaken &&= (await this.#mounts()).length > 0 ||
      (await this.#foreign()).length > 0;
    // The named device is hidden from the matcher while a recorded one is still in use.
    const there = (await mountTable()).findLast((mount) => mount.path === path);
    if (there && !isOurs(there) && await this.#device.isNamed(there)) this.#device.isTaken = true;
    return { state: this.#device.isTaken ? "running" : "stopped" };
  }

  /** A file system that was mounted while another node wrote to the device has outdated caches. */
  async stray(): Promise<Health> {
    const isMounted = (await mountTable()).some(({ path }) => path === this.#config.path);
    return isMounted ? await this.leftover() : { state: "stopped" };
  }

  async monitor(_signal: AbortSignal): Promise<Health> {
    const { path, device } = this.#config;
    const there = (await mountTable()).findLast((mount) => mount.path === path);
    if (there === undefined) return { state: "stopped", reason: `nothing is mounted on ${path}` };
    if (!await this.#isOurs(there)) {
      const reason = `${there.source} is mounted on ${path} instead of ${device}`;
      return { state: "failed", reason };
    }
    await this.#device.checkName(there);
    return await this.#health.check(there);
  }

  /** An administrator may have replaced the recorded device by the one that has its name now. */
  async #isOurs(mount: Mount): Promise<boolean> {
    if ((await this.#device.matcher())(mount)) return true;
    const isNamed = await this.#device.release() && (await this.#device.matcher())(mount);
    if (isNamed) await this.#mounted(mount);
    return isNamed;
  }

  /**
   * Returns a predicate that matches the mounts that keep the file system in use, including
   * overlays.
   */
  async #belongs(): Promise<(mount: Mount) => boolean> {
    const isOurs = await this.#device.matcher();
    // If the device is not held, any overlay layers in the directory belong to a different file
    // system.
    const isHeld = await this.#device.isHeld();
    return (mount) => isOurs(mount) || isHeld && isOverlayOn(this.#config.path, mount);
  }

  /**
   * Retries for `patience` ms, and returns null or the error. `all` includes its other mounts.
   * `prepare` runs before each further attempt.
   */
  async #unmount(
    signal: AbortSignal,
    patience: number,
    all = false,
    prepare?: () => Promise<unknown>,
  ): Promise<string | null> {
    const end = runningMs() + patience;
    for (;;) {
      const why = await this.#tryUnmount(signal, all);
      if (why === null || signal.aborted || runningMs() >= end) return why;
      await pause(RETRY, signal);
      await prepare?.();
    }
  }

  async #tryUnmount(signal: AbortSignal, all: boolean): Promise<string | null> {
    const { id, device } = this.#config;
    // umount(8) would have to wait for the same data.
    if (!await this.#flushes.end(signal)) return STILL_WRITING;
    if (this.#unmounting === null) {
      const [mount, ...others] = await this.#mounts();
      if (others.length > 0 && !all) {
        const paths = others.map((other) => other.path).join(", ");
        return `dependent mounts exist on ${paths}. Unmount them first`;
      }
      // Unmount the copies in other namespaces too, because the file system may write until its
      // last mount is gone.
      const foreign = mount === undefined && this.#device.isTaken
        ? (await this.#foreign()).at(-1)
        : undefined;
      if (mount === undefined && foreign === undefined) {
        if (!this.#device.isTaken || !await this.#device.isHeld()) {
          this.#device.isTaken = false;
          return null;
        }
        if (signal.aborted) {
          return `${device} is not mounted, but the kernel is still using it`;
        }
        await pause(RETRY, signal);
        return await this.#tryUnmount(signal, all);
      }
      const command = foreign === undefined
        ? ["umount", (others.at(-1) ?? mount!).path]
        : await foreignUnmount(foreign);
      this.#unmounting = await Child.spawn({
        command,
        environment: childEnvironment(this.#context, id),
        onLine: (line) => this.#context.log("debug", `${id}: ${line}`),
      });
    }
    const child = this.#unmounting;
    const ended = await Promise.race([child.exited, whenAborted(signal)]);
    if (ended === null) return STILL_WRITING;
    this.#unmounting = null;
    await child.outputEnded();
    if (ended.code !== 0) return child.lastLine.replace(/\.$/, "") || `umount ${ended.text}`;
    // Check again, because this umount may have been a slow one for an earlier mount.
    return await this.#tryUnmount(signal, all);
  }

  /**
   * Returns the mount, followed by those that keep it busy: mounts below it and other mounts of the
   * same file system. Empty if it is not mounted.
   */
  async #mounts(): Promise<Mount[]> {
    const { path } = this.#config;
    const isOurs = await this.#device.matcher();
    const table = await mountTable();
    const own = table.findLast((mount) => mount.path === path && isOurs(mount));
    if (
      own === undefined && !this.#device.isTaken || this.#device.systemMountPoint(table, isOurs)
    ) {
      return [];
    }
    const all = withSubmounts(table, await this.#belongs());
    return own === undefined ? all : [own, ...all.filter((mount) => mount !== own)];
  }

  /**
   * Lists the mounts of this file system in other mount namespaces, such as those of containers.
   */
  async #foreign(): Promise<ForeignMount[]> {
    return await foreignMounts(await this.#belongs());
  }

  /**
   * Performs a forced stop. The device stays connected while the lease is valid, so that unsynced
   * data can still be written.
   *
   * @param signal is also aborted if the disk has stalled
   * @param cancelled is aborted only by the caller, who may then leave the device to a successor
   */
  async #force(signal: AbortSignal, cancelled: AbortSignal): Promise<StopResult> {
    const device = this.#device.volume;
    const isFrozen = this.#context.leaseHolds?.() === false;
    const fails = isFrozen && Boolean(device?.path);
    if (fails) await this.#timed("disconnecting its device", device!.fail());
    const limit = new AbortController();
    // Limit the wait for other devices. They may be stacked on a frozen volume, and this resource
    // cannot fail their requests.
    const cancel = isFrozen && device === undefined
      ? afterRunning(FROZEN_TIMEOUT_MS, () => limit.abort("it is frozen"))
      : undefined;
    const patience = AbortSignal.any([signal, limit.signal]);
    using _flushLimit = this.#flushes.limit(() => limit.abort("a flush is blocked"));
    try {
      for (const how of [null, "SIGTERM", "SIGKILL"] as const) {
        // After a lazy unmount, there is nothing to unmount, so go straight to signalling the
        // users.
        if (how === null && this.#device.isTaken && (await this.#mounts()).length === 0) continue;
        // Do not spare the users for as long as a flush takes.
        if (how === null && !this.#flushes.tryEnd()) continue;
        const named = new Set<number>();
        const ends = how !== null &&
          await this.#timed("searching for processes", this.#signalUsers(how, named));
        // One search misses the users that are restarted, or that have a file open only at times.
        // Without a lease the stop is unclean anyway, and must not be delayed.
        const again = how === "SIGKILL" && !isFrozen
          ? () => this.#signalUsers(how, named)
          : undefined;
        const time = ends || again ? EXIT_TIMEOUT_MS : 0;
        const unmount = this.#unmount(patience, time, how !== null, again);
        if (await this.#timed("umount", unmount) === null) return { clean: !fails };
      }
      if (!this.#flushes.tryEnd()) {
        if (cancelled.aborted) throw new Error(STILL_WRITING);
        if (await this.#endStalledFlush(cancelled)) return { clean: false };
      }
      if (!isFrozen) await this.#timed("sync", this.#sync(patience));
    } finally {
      cancel?.();
    }
    await this.#timed("umount --lazy", this.#detach());
    if (!isFrozen && !signal.aborted && await this.#endLastUsers(signal)) return { clean: true };
    const text = `${this.#config.id} was unmounted lazily. Its last writes may be lost`;
    this.#context.log("warning", text);
    return { clean: false };
  }

  /** Only the failure of its requests releases such a flush. Returns whether the mount is gone. */
  async #endStalledFlush(cancelled: AbortSignal): Promise<boolean> {
    const device = this.#device.volume;
    if (!device?.path) return false;
    const text = `${this.#config.id}: its disk does not respond. Its last writes may be lost`;
    this.#context.log("warning", text);
    await this.#timed("disconnecting its device", device.fail());
    const unmount = (limit: AbortSignal) => this.#unmount(limit, EXIT_TIMEOUT_MS, true);
    return await this.#timed("umount", withTimeout(RELEASE_TIMEOUT_MS, unmount, cancelled)) ===
      null;
  }

  /**
   * Returns whether the kernel has completed a lazy unmount cleanly. A supervisor can start users faster than
   * they are killed, but no new one can enter a file system that has no path.
   */
  async #endLastUsers(signal: AbortSignal): Promise<boolean> {
    const [named, end] = [new Set<number>(), runningMs() + EXIT_TIMEOUT_MS];
    while (await this.#device.isHeld()) {
      if (signal.aborted || runningMs() >= end) return false;
      await this.#signalUsers("SIGKILL", named);
      await pause(RETRY, signal);
    }
    this.#device.isTaken = false;
    // A device that was disconnected meanwhile is released without its last writes.
    return this.#context.leaseHolds?.() !== false;
  }

  /** Writes back a file system that cannot be unmounted, before its device is disconnected. */
  async #sync(signal: AbortSignal): Promise<string | null> {
    const mounts = [...await this.#mounts(), ...await this.#foreign()];
    return await syncMount(mounts.find(await this.#device.matcher()), signal);
  }

  /**
   * Signals the processes that use the file system, and lazily unmounts other file systems below
   * it. Returns whether there were any such processes. Those in `named` have been logged before.
   */
  async #signalUsers(how: keyof typeof SIGNAL, named: Set<number>): Promise<boolean> {
    const { id } = this.#config;
    const belongs = await this.#belongs();
    const [, ...others] = await this.#mounts();
    // Find the users first, because paths are meaningless after a lazy unmount.
    this.#isSearching = true;
    const users = await this.#findUsers().finally(() => this.#isSearching = false);
    signalUsers(users, how, named, (text) => this.#context.log("warning", `${id} ${text}`));
    for (const other of others.toReversed()) {
      if (!belongs(other)) await unmountLazily(other.path, id, this.#context);
    }
    return users.length > 0;
  }

  /** Unmounts lazily. The kernel completes the unmount when the last user is gone. */
  async #detach(): Promise<void> {
    const { id, path } = this.#config;
    for (const mount of (await this.#mounts()).toReversed()) {
      await unmountLazily(mount.path, id, this.#context);
    }
    if ((await this.#mounts()).length > 0) throw new Error(`even a lazy unmount of ${path} failed`);
  }

  async #users(): Promise<string> {
    const problems: string[] = [];
    const users = await this.#findUsers(problems);
    const [copy] = (await this.#mounts()).length === 0 ? await this.#foreign() : [];
    return whyBusy(users, problems, copy);
  }

  async #findUsers(problems: string[] = []): Promise<FileUser[]> {
    const { id, path } = this.#config;
    const complain = (text: string) => {
      problems.push(text);
      this.#context.log("warning", `${id}: ${text}`);
    };
    const users = await usersOfMounts(path, await this.#mounts(), await this.#belongs(), complain);
    return users.length > 0 ? users : await this.#device.holders(complain);
  }
}
