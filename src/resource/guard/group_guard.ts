/**
 * The agent's side of the guard (src/native/guard.h), which ensures that no program of a group runs
 * after the lease has expired.
 *
 * A life of a group lasts from its first start until it stops or the guard fires. Each life has its
 * own guard, cell (`cell.ts`), cgroup and mark, so a guard cannot kill anything started later. Only
 * starts are guarded: stops, health checks, mounts and unmounts must also work without a lease.
 *
 * @module
 */

import { resolve } from "node:path";
import { errorMessage } from "../../base/errors.ts";
import { ipBytes } from "../../base/ip.ts";
import { freezeCgroup, isPopulated, makeCgroup } from "../../os/process/cgroup.ts";
import { boottimeMs } from "../../os/clock.ts";
import { addressDeletion } from "../../os/net/netlink.ts";
import { every } from "../../os/process/periodic.ts";
import { identityOf } from "../../os/process/process.ts";
import { pause } from "../../os/process/timers.ts";
import { inTurn } from "../../os/process/turns.ts";
import { POLL_MS } from "../process/process_group.ts";
import type { KeptAddress } from "../service_address.ts";
import { Cell, DISMISSED, FIRED, NEVER } from "./cell.ts";
import { STABLE_AFTER_MS } from "./crash_loop.ts";
import { GuardProcess } from "./guard_process.ts";
import {
  cellPath,
  type Inheritance,
  inheritanceOf,
  leftCells,
  sweepGuarded,
} from "./left_cells.ts";
import type { Enclosure, ResourceGuard, UnitPlace } from "../resource_guard.ts";
import { type GuardNote, noRoomFor, reportOf, takeFreezes } from "./report.ts";
import { claimCgroup, claimUnit, refugeDirectory, setFrozenWithoutGuard } from "./unit_cgroups.ts";
import type { Life } from "./life.ts";
import { SpareGuard } from "./spare_guard.ts";

/**
 * How long a group on a sole replica keeps running while its agent is unresponsive: a multiple of
 * deadtime, with a minimum in milliseconds.
 */
const SOLE = { deadtimes: 10, least: 30_000 } as const;
/** The minimum interval between two starts of a guard that keeps exiting, in milliseconds. */
const RESPAWN_PAUSE = 1_000;

/**
 * The milliseconds within which a group must be adopted. After 8 s, kernel devices fail their queued
 * requests, so only a longer lease extends this time.
 */
export function adoptionWindow(deadtime: number): number {
  return Math.max(8_000, 0.8 * deadtime);
}

/** The settings with which the agent creates the guard of a group. */
export interface GuardOptions {
  readonly group: string;
  /** The path of the launcher, which contains the guard program. */
  readonly program: string;
  readonly runtimeDir: string;
  /** The cluster's deadtime, in milliseconds. */
  readonly deadtime: number;
  readonly note: (note: GuardNote) => void;
}

/** Manages the successive guards of one group for the lifetime of this agent process. */
export class GroupGuard implements ResourceGuard {
  /** Called when a guard has killed the group. */
  onFired: () => void = () => {};
  #options: GuardOptions;
  /** For each resource, the rtnetlink message that removes its address or route. */
  readonly #addresses = new Map<string, readonly ["address" | "withdrawal", string]>();
  readonly #left: Cell[];
  #life: Life | null = null;
  #spare: SpareGuard | null = null;
  /** For each supervised life, the function that ends the renewals of its cell. */
  readonly #renewals = new Map<Life, () => void>();
  #kept = Promise.resolve();
  #lease = 0;
  #keptUntil = 0;
  /**
   * After this time, a crash of this agent process no longer adds to the count of earlier crashes.
   */
  #stableAt = Infinity;
  #lapsedAt = 0;
  #inMaintenance = false;
  #loggedLimit = false;
  #loggedAbsent = false;
  #stopping = false;

  constructor(options: GuardOptions) {
    this.#options = { ...options, runtimeDir: resolve(options.runtimeDir) };
    this.#left = leftCells(this.#options.runtimeDir, options.group);
    for (const cell of this.#left) {
      cell.cutToKept();
      if (cell.get("until") <= boottimeMs() && cell.get("end") > DISMISSED) {
        setFrozenWithoutGuard(cell, true);
      }
      // Start a new guard, because the cell's guard may have been killed together with the agent.
      if (inheritanceOf(cell) !== null) new GuardProcess(options.program, cell, true);
    }
  }

  /** Whether a previous agent process left resources that its guard has not stopped. */
  get hasSurvivors(): boolean {
    return this.#left.some((cell) => cell.get("end") > DISMISSED);
  }

  /** The leftover resources that can be adopted now, or null if there are none. */
  get inheritance(): Inheritance | null {
    return this.#left.map(inheritanceOf).find((each) => each !== null) ?? null;
  }

  /**
   * Continues guarding the previous agent process's resources under this process's lease. Returns
   * false if it is too late to adopt them.
   */
  adopt(): boolean {
    const cell = this.#left.find((each) => inheritanceOf(each) !== null);
    if (cell === undefined) return false;
    this.#left.splice(this.#left.indexOf(cell), 1);
    cell.storeForSuccessor("deaths", cell.get("deaths") + 1);
    this.#life = this.#startGuarding(cell, true);
    return true;
  }

  /** Marks the leftover resources so that no agent process adopts them. */
  forbidAdoption(): void {
    for (const cell of this.#left) cell.storeForSuccessor("epoch", 0);
  }

  /**
   * Records that the group has resources in `epoch`, so that the next agent process may adopt it. 0
   * forbids adoption. `isSteady` is false while resources are starting or stopping.
   */
  setAdoptableEpoch(epoch: number, isSteady = true): void {
    this.#stableAt = isSteady ? Math.min(this.#stableAt, boottimeMs() + STABLE_AFTER_MS) : Infinity;
    if (epoch > 0 && !this.#loggedAbsent && !this.#stopping) this.#life ??= this.#begin();
    this.#life?.cell.storeForSuccessor("epoch", epoch);
  }

  /** Whether the next agent process could adopt the group. */
  get isAdoptable(): boolean {
    return this.#life !== null && this.#life.cell.get("epoch") > 0 && !this.#hasFired &&
      !this.#life.cell.openablePath.startsWith("/proc/");
  }

  /** Records that this agent process is exiting deliberately, so that no crash is counted. */
  leave(): void {
    this.#life?.cell.storeForSuccessor("deaths", 0);
  }

  /**
   * Sets when the lease expires, in milliseconds of CLOCK_BOOTTIME, or Infinity for a sole replica.
   * `kept` is the deadline that applies if this agent process ends.
   */
  lease(until: number, kept = until): void {
    if (!this.#isLeased) this.#lapsedAt = boottimeMs();
    this.#lease = until;
    this.#keptUntil = kept;
    this.#renew();
  }

  /**
   * Turns maintenance mode on or off. While it is on, the group may outlive its agent, because no
   * other node starts it.
   */
  setMaintenance(on: boolean): void {
    this.#inMaintenance = on;
    this.#renew();
  }

  /** Applies a new deadtime to the running guard and to later ones. */
  useDeadtime(deadtime: number): void {
    if (deadtime === this.#options.deadtime) return;
    this.#options = { ...this.#options, deadtime };
    this.#renew();
    this.#life?.process?.wake();
    for (const life of this.#renewals.keys()) this.#renewPeriodically(life);
  }

  #renewPeriodically(life: Life): void {
    this.#renewals.get(life)?.();
    this.#renewals.set(life, every(this.#options.deadtime / 4, () => this.#renew(life)));
  }

  /** Whether the group has been without a lease at any moment since `time`. */
  lapsedSince(time: number): boolean {
    return !this.#isLeased || this.#lapsedAt > time;
  }

  /** Runs `sweep`, and then kills whatever remains under the guards of previous agent processes. */
  async sweep<T>(sweep: () => Promise<T>): Promise<T> {
    const cells = this.#left.splice(0);
    const warn = (text: string) =>
      this.#options.note({ level: "warning", rule: "resource", text, known: {} });
    const swept = await sweepGuarded(this.#options.program, cells, sweep, warn);
    for (const cell of cells) this.#reportAndRemove(cell);
    return swept;
  }

  /** Starts the next guard in advance, and optionally creates its cgroup. */
  prepare(withCgroup: boolean): void {
    if (this.#life !== null || this.#spare?.isUsable) return;
    const cell = this.#createCell();
    if (cell === null) return;
    this.#spare = new SpareGuard(this.#options.program, cell);
    if (withCgroup) this.#enclose(cell);
  }

  /** Ends a guard that was started in advance. */
  dismissSpare(): void {
    this.#spare?.dismiss();
  }

  /**
   * Waits until the group has a lease and a guard, so that a program may be started. Rejects if the
   * signal is aborted.
   */
  async admit(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && (!this.#isLeased || this.#hasFired)) {
      await pause(POLL_MS, signal);
    }
    if (signal.aborted) throw new Error("it was not started because the group has no lease");
    this.#life ??= this.#begin();
  }

  /**
   * Returns the settings that start a child process under the guard, or undefined if there is no
   * guard.
   */
  enclosure(): Enclosure | undefined {
    if (this.#life === null) return undefined;
    const { id, cell } = this.#life;
    if (cell.entries("mark").length === 0) this.#enclose(cell);
    const [cgroup] = cell.entries("cgroupName");
    return {
      command: (
        reaped,
      ) => [this.#options.program, reaped ? "--reaped" : "--guarded", cell.openablePath],
      environment: { BASCULE_GUARD: id, ...(cgroup !== undefined && { BASCULE_CGROUP: cgroup }) },
      started: (pid) => {
        const identity = identityOf(pid);
        if (identity !== undefined) cell.add("process", `${pid} ${identity.startTime}`);
      },
    };
  }

  /** Puts a systemd unit that is running or about to start under the guard. */
  addUnit(resource: string, unit: UnitPlace): void {
    const cell = this.#life?.cell;
    if (cell !== undefined && unit.LoadState === "loaded") claimUnit(cell, resource, unit);
    if (cell?.isFull) this.#options.note(noRoomFor(this.#options.group, unit.Id));
  }

  /** A container is about to run in the cgroup of this name. Returns false if the plan is full. */
  addCgroup(resource: string, name: string): boolean {
    if (this.#life !== null) claimCgroup(this.#life.cell, resource, name);
    return !this.#life?.cell.isFull;
  }

  /** The names of the cgroups of a resource's units and containers. */
  cgroupsOf(resource: string): string[] {
    return this.#life?.cell.claimsOf(resource, "unitCgroupName") ?? [];
  }

  /** This file lists the containers that an engine may still start. */
  addPendingStarts(path: string): void {
    this.#life?.cell.add("pendingStarts", path);
  }

  /** Withdraws the units and cgroups of a resource, or only those whose names contain `part`. */
  release(resource: string, part = ""): void {
    this.#life?.cell.release(resource, part);
  }

  /** A script of the group adds this address, or has added it. */
  addScriptAddress(resource: string, address: string): void {
    this.#life?.cell.claim(resource, "scriptAddress", ipBytes(address).toHex());
  }

  /** The script has removed its address. */
  dropScriptAddress(address: string): void {
    this.#life?.cell.strike("scriptAddress", ipBytes(address).toHex());
  }

  /**
   * Puts a virtual IP address under the guard. An address on the loopback interface is skipped,
   * because it is harmless and may be the machine's own.
   */
  addAddress(resource: string, { address, prefix, on }: KeptAddress): void {
    if (on.loopback) return;
    this.#claim(resource, "address", addressDeletion(on.index, address, prefix));
  }

  /** A route or a virtual MAC address, which has no lifetime, is about to be added. */
  addWithdrawal(resource: string, message: Uint8Array): void {
    this.#claim(resource, "withdrawal", message);
  }

  #claim(resource: string, kind: "address" | "withdrawal", message: Uint8Array): void {
    this.#addresses.set(resource, [kind, message.toHex()]);
    this.#life ??= this.#begin();
    this.#life?.cell.claim(resource, kind, message.toHex());
  }

  /**
   * Updates the group's list of resources. The guard no longer touches the units and addresses of
   * removed resources.
   */
  follow(resources: readonly string[]): void {
    this.#life?.cell.keepClaimsOf(resources);
    for (const id of this.#addresses.keys()) {
      if (!resources.includes(id)) this.#addresses.delete(id);
    }
  }

  /** Returns true if the guard has fired and no earlier call has reported that. */
  takeFired(): boolean {
    if (this.#life === null || this.#life.isFiringReported || !this.#hasFired) return false;
    return this.#life.isFiringReported = true;
  }

  /**
   * Called when the group begins to stop. A frozen group is not thawed for the stop, because
   * another node may be running it. It is killed instead: immediately if `forced`, and otherwise if
   * the lease does not return within deadtime.
   */
  stopping(forced: boolean): void {
    this.#stopping = true;
    if (forced) this.#fire();
  }

  /**
   * Waits until the group's programs are no longer frozen, because they have been thawed or killed.
   * With `forced`, frozen programs are killed immediately.
   */
  async settled(signal: AbortSignal, forced: boolean): Promise<void> {
    const isDoomed = () => this.#stopping && !this.#isLeased && this.#life?.process != null;
    if (forced && isDoomed()) this.#fire();
    while (!signal.aborted && (this.#hasFired || isDoomed())) await pause(POLL_MS, signal);
  }

  /** The group has stopped. The guard kills every process that is still in its cgroup. */
  stopped(clean: boolean): void {
    const life = this.#life;
    this.#stopping = false;
    this.#addresses.clear();
    if (life === null) return;
    life.isFiringReported = true;
    const left = life.cell.entries("cgroup").filter(isPopulated);
    // Another node may start the group before the guard has woken up.
    for (const directory of left) freezeCgroup(directory, true);
    const isOver = clean && this.#isLeased && left.length === 0;
    if (!isOver || !life.cell.setEnd(DISMISSED)) return this.#fire();
    this.#life = null;
    // The release is proposed first, so that this work overlaps with its vote.
    queueMicrotask(() => {
      life.process?.wake();
      life.cell.remove();
    });
  }

  /** Resolves when all guards that have been started so far have exited. */
  gone(): Promise<void> {
    return this.#kept;
  }

  get #isLeased(): boolean {
    return this.#lease > boottimeMs();
  }

  get #hasFired(): boolean {
    return this.#life?.cell.get("end") === FIRED;
  }

  #fire(): void {
    this.#life?.cell.setEnd(FIRED);
    this.#life?.process?.wake();
  }

  /**
   * Creates a cell and starts its guard. Returns null on failure, in which case the group runs
   * unguarded.
   */
  #begin(): Life | null {
    const spare = this.#spare?.isUsable ? this.#spare : null;
    spare?.use();
    const cell = spare?.cell ?? this.#createCell();
    if (cell === null) return null;
    for (const [resource, entry] of this.#addresses) cell.claim(resource, ...entry);
    cell.storeForSuccessor("deaths", 1);
    return this.#startGuarding(cell, false, spare?.process);
  }

  #createCell(): Cell | null {
    const { runtimeDir, group, deadtime } = this.#options;
    const id = crypto.randomUUID().slice(-12);
    let cell: Cell;
    try {
      cell = Cell.create(cellPath(runtimeDir, group, id), deadtime);
    } catch (error) {
      const why = errorMessage(error);
      const text = `${group} has no guard and would keep running if the agent died: ${why}`;
      this.#note("warning", "guard-absent", text);
      this.#loggedAbsent = true;
      return null;
    }
    const refuge = refugeDirectory();
    if (refuge !== null) cell.add("refuge", refuge);
    return cell;
  }

  #startGuarding(cell: Cell, isAdopted: boolean, process: GuardProcess | null = null): Life {
    const [{ id }, freezes] = [cell, cell.get("freezes")];
    const life: Life = { id, cell, process, isFiringReported: false, freezes, frozen: false };
    this.#renew(life);
    this.#kept = Promise.all([this.#kept, this.#supervise(life, isAdopted)]).then(() => {});
    return life;
  }

  #enclose(cell: Cell): void {
    const [{ group }, { id }] = [this.#options, cell];
    cell.add("mark", `BASCULE_GUARD=${id}`);
    try {
      const { name, directory } = makeCgroup(`bascule-${group}-${id}`);
      cell.add("cgroup", directory);
      cell.add("cgroupName", name);
    } catch (error) {
      const text = `Cannot create a cgroup for ${group} (${errorMessage(error)}), so its guard ` +
        "may miss a detached daemon. Use cgroup v2, and run the agent as root";
      if (!this.#loggedLimit) this.#note("info", "guard-limited", text);
      this.#loggedLimit = true;
    }
  }

  /** Keeps a guard process running on the cell until it fires or is dismissed. */
  async #supervise(life: Life, isAdopted: boolean): Promise<void> {
    const { program, group } = this.#options;
    const { cell } = life;
    this.#renewPeriodically(life);
    for (let lostAt = -Infinity; cell.get("end") !== DISMISSED; lostAt = boottimeMs()) {
      const wasFired = cell.get("end") === FIRED;
      // Except in maintenance mode, the previous agent's guard stays until the new one has started.
      const start = () => (life.process ??= new GuardProcess(program, cell)).ended;
      const lost =
        await (isAdopted && !this.#inMaintenance && lostAt === -Infinity ? inTurn(start) : start());
      life.process = null;
      if (lost === null || wasFired) break;
      const text = `The guard of ${group} ${lost} and is being restarted`;
      if (boottimeMs() - lostAt < RESPAWN_PAUSE) await pause(RESPAWN_PAUSE);
      else this.#note("warning", "guard-lost", text);
    }
    this.#renewals.get(life)!();
    this.#renewals.delete(life);
    if (this.#life !== life) return;
    this.#reportAndRemove(cell);
    this.onFired();
    this.#life = this.#addresses.size > 0 && !this.#stopping ? this.#begin() : null;
  }

  #reportAndRemove(cell: Cell): void {
    const report = reportOf(this.#options.group, cell, this.#stopping);
    if (report !== null) this.#options.note(report);
    cell.remove();
  }

  /**
   * Writes the current deadlines to the cell. The lease is never recomputed from the current time,
   * because the agent may have been paused since it was granted.
   */
  #renew(life = this.#life): void {
    if (life === null || life.cell.get("end") <= DISMISSED) return;
    const { cell, process } = life;
    const { deadtime } = this.#options;
    const now = boottimeMs();
    const before = cell.get("until");
    const most = now + Math.max(SOLE.deadtimes * deadtime, SOLE.least);
    const until = this.#inMaintenance && this.#lease > now ? NEVER : Math.min(this.#lease, most);
    cell.storeForSuccessor("kept", Math.min(this.#keptUntil, now + adoptionWindow(deadtime)));
    if (now > this.#stableAt) cell.storeForSuccessor("deaths", 1);
    cell.setGrace(deadtime);
    cell.renew(until, Math.max(until, this.#stopping ? 0 : now) + deadtime);
    // Wake the guard if it may still be acting on the previous deadline.
    if (until < before || (before <= boottimeMs() && until > now)) process?.wake();
    if (process === null) setFrozenWithoutGuard(cell, until <= now);
    for (const note of takeFreezes(this.#options.group, life)) this.#options.note(note);
  }

  #note(level: GuardNote["level"], rule: GuardNote["rule"], text: string): void {
    this.#options.note({ level, rule, text, known: {} });
  }
}
