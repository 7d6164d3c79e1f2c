/**
 * Handles the resources of a group that are already running because the previous agent process, the
 * boot or an administrator started them. They are either adopted or stopped.
 */
import type { ClusterEvent } from "../../protocol/events.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import { boottimeMs } from "../../os/clock.ts";
import type { GroupRunner } from "../../resource/runner/group_runner.ts";
import { CRASH_LOOP, crashFailure } from "../../resource/guard/crash_loop.ts";
import type { GroupGuard } from "../../resource/guard/group_guard.ts";
import type { Inheritance } from "../../resource/guard/left_cells.ts";
import type { Standing } from "../../resource/runner/runner_types.ts";
import type { RunningResources } from "../../resource/runner/running_resources.ts";
import { StopRetry } from "../../resource/runner/stop_retry.ts";
import { allSwept, type Swept } from "../../resource/sweep.ts";
import type { FormerResources } from "./former_resources.ts";
import { QueuedWrites } from "./queued_writes.ts";
import { needsFence } from "../../resource/kind.ts";
import type { ResourceConfig } from "../../config/types.ts";

/** The group whose leftovers are handled, and the callbacks to the agent. */
export interface LeftoversInit {
  readonly group: string;
  readonly node: string;
  readonly runner: GroupRunner;
  readonly guard: GroupGuard | undefined;
  readonly former: FormerResources;
  /** Returns the resources of the runner. */
  readonly inRunner: () => readonly ResourceConfig[];
  /** Called when former resources have been stopped, or could not be. */
  readonly formerChanged: () => void;
  /** Describes the running resources that can be adopted, or is null if there are none. */
  readonly inheritance: Inheritance | null;
  /** The file in which the previous agent process has listed those resources. */
  readonly list: Pick<RunningResources, "exists" | "readStandings">;
  /** The agent's state directory. */
  readonly instance: string;
  /** Whether the previous agent process died while resources were running. */
  readonly died: boolean;
  /** Whether the cluster is in maintenance mode. */
  readonly inMaintenance: () => boolean;
  /** Disconnects the kernel's devices of the group's volumes. */
  readonly sweepDevices: () => Promise<void>;
  /**
   * Called when the adoption is abandoned, so that the previous resource configuration can be
   * dropped.
   */
  readonly givenUp: () => void;
  readonly event: (event: ClusterEvent) => void;
  readonly note: (level: LogEvent["level"], rule: LogEvent["rule"], text: string) => void;
}

/** Adopts or sweeps the leftover resources of one group. To sweep is to find and stop them. */
export class Leftovers {
  /** The state of each resource that can be adopted, unless they were all running. */
  readonly standings: readonly Standing[] | undefined;
  readonly writes: QueuedWrites;
  readonly #init: LeftoversInit;
  #inheritance: Inheritance | null;
  #known = Promise.resolve();
  /** Whether the sweep has been postponed because of maintenance mode. */
  #unswept = false;
  /** Whether a dead agent process may have left resources that no sweep has checked yet. */
  #unseen: boolean;
  /** Resources that the last sweep could not stop, each with the reason. */
  #strays: readonly string[] = [];
  /** The newest sweep, while it is in progress. */
  #sweeping: Promise<Swept> | null = null;
  /** Resolves when the newest complete cleanup has ended, and `mayRun` shows its result. */
  #cleanup = Promise.resolve();
  /** The stop of removed resources beside a running group, while it is in progress. */
  #stoppingRemoved: Promise<void> | null = null;
  #timer: ReturnType<typeof setTimeout> | undefined;
  readonly #retry = new StopRetry();

  constructor(init: LeftoversInit) {
    this.#init = init;
    this.#inheritance = init.inheritance;
    this.standings = init.inheritance === null ? undefined : init.list.readStandings();
    this.#unseen = init.died;
    this.writes = new QueuedWrites({
      name: init.group,
      hasRun: init.list.exists,
      members: () => init.runner.members,
      cleanup: () => this.#cleanup,
      hasLeftovers: () => this.mayRun || this.isUnmonitored,
      refuse: (why) => init.note("error", "stop-unclean", needsFence(why, init.node)),
    });
  }

  /** The epoch of the resources that are waiting to be adopted, or null if there are none. */
  get epoch(): number | null {
    return this.#inheritance?.epoch ?? null;
  }

  /** Resources that could not be stopped, each with the reason; none while the group runs on this node. */
  get strays(): readonly string[] {
    return this.#init.runner.isIdle ? this.#strays : [];
  }

  /** Whether resources of a dead agent may still be running, because maintenance mode spares them. */
  get isUnmonitored(): boolean {
    return this.#unswept && this.#init.guard?.hasSurvivors === true;
  }

  get #hasStrays(): boolean {
    return this.#strays.length > 0 || this.#init.former.isStuck;
  }

  /** Whether nothing remains to be stopped, so that the group may be forgotten. */
  get isSettled(): boolean {
    return !this.mayRun && !this.isUnmonitored && this.#init.former.removed.length === 0;
  }

  /** Whether resources may be running that the group's runner does not manage. */
  get mayRun(): boolean {
    return this.#unseen || this.#hasStrays || this.#inheritance !== null;
  }

  /**
   * Sweeps the leftover resources unless they can be adopted. A start of the group waits for the
   * sweep. The sweep is postponed during maintenance mode, because an administrator may have
   * started the resources.
   *
   * @param known resolves once it is known whether the cluster is in maintenance mode
   */
  async begin(known: Promise<void>): Promise<void> {
    this.#known = known;
    if (this.#inheritance === null) return await this.#sweepAll();
    const [{ until, deaths }, { group, event }] = [this.#inheritance, this.#init];
    const late = () =>
      this.abandonAdoption("the lease expired before the restarted agent could adopt them");
    this.#timer = setTimeout(late, until - boottimeMs());
    if (deaths >= CRASH_LOOP) event({ type: "crashLoop", group, deaths });
  }

  /** The failure that the crashes before the pending adoption amount to, or null. */
  crashFailure(candidates: readonly string[]): string | null {
    return crashFailure(this.#inheritance?.deaths ?? 0, this.standings !== undefined, candidates);
  }

  /** Called when the group starts. Returns true if the leftover resources have been adopted. */
  adopt(): boolean {
    const { guard, group, node, note } = this.#init;
    if (this.#inheritance === null) return false;
    if (!guard?.adopt()) {
      this.abandonAdoption("the guard has killed them");
      return false;
    }
    clearTimeout(this.#timer);
    note(
      "info",
      "adopted",
      `The restarted agent on ${node} adopted ${group} without stopping it (epoch ` +
        `${this.#inheritance.epoch})`,
    );
    this.#inheritance = null;
    this.#unseen = false;
    return true;
  }

  /**
   * Called before the runner gets a new definition. Keeps the previous one for possible stray
   * copies, which the next search would no longer cover.
   *
   * @param isManaged whether any group of the new configuration has the resource
   */
  keepDefinition(isManaged: (resource: ResourceConfig) => boolean): void {
    const { former, runner, inRunner, inMaintenance } = this.#init;
    const isUnsearched = this.#sweeping !== null || inMaintenance() && runner.isIdle;
    if (isUnsearched || this.strays.length > 0) former.add(inRunner().filter(isManaged));
  }

  /** Stops the resources that the group no longer has, even while the group runs on this node. */
  async stopRemoved(isHeld = this.#init.inMaintenance): Promise<void> {
    const { former, formerChanged, instance } = this.#init;
    if (former.removed.length === 0) return;
    while (this.#sweeping !== null) await this.#sweeping;
    if (isHeld() || this.#inheritance !== null) return;
    await (this.#stoppingRemoved ??= former.stopRemoved(instance).then((swept) => {
      this.#stoppingRemoved = null;
      this.#report(swept);
      formerChanged();
      this.#sweepLater();
    }));
  }

  /** Abandons the adoption, and stops the resources that were waiting for it. */
  abandonAdoption(reason: string): void {
    const { group, node, event, givenUp, note } = this.#init;
    if (this.#inheritance === null) return;
    clearTimeout(this.#timer);
    this.#inheritance = null;
    note(
      "warning",
      "not-adopted",
      `The resources of ${group} that the previous agent process left on ${node} cannot be ` +
        `adopted and will be stopped: ${reason}`,
    );
    givenUp();
    void this.#sweepAll().then(() => event({ type: "swept", group }));
  }

  /** Runs the postponed sweep when maintenance mode ends. */
  endMaintenance(): void {
    if (this.#unswept) void this.#sweepAll();
    else if (!this.#init.runner.isIdle) void this.stopRemoved();
    else if (this.#init.former.differ) void this.search();
  }

  /**
   * Stops the resources that have outlived a previous agent process, even in maintenance mode. The
   * group's active node also stops those that no guard knows, such as a service that the boot started.
   */
  async stopSurvivors(isActiveNode: () => boolean): Promise<void> {
    this.abandonAdoption("the agent is shutting down, or maintenance mode is ending");
    while (this.#sweeping !== null) await this.#sweeping;
    if (this.isUnmonitored || this.#unswept && isActiveNode()) await this.#sweepAll(() => false);
  }

  /** Stops all stray copies before the agent exits in maintenance mode. Returns whether that failed. */
  async searchAtExit(): Promise<boolean> {
    if (!this.#init.runner.isIdle) await this.stopRemoved(() => false);
    else await (this.#unswept ? this.#sweepAll(() => false) : this.search());
    return this.strays.length > 0 || this.#init.former.isStuck;
  }

  /**
   * Tries again to stop the stray copies, except in maintenance mode or while the group runs on
   * this node.
   */
  async sweepAgain(): Promise<void> {
    const { inMaintenance: isHeld, runner } = this.#init;
    if (this.#hasStrays && !isHeld() && runner.isIdle) await this.#sweep();
    else await this.stopRemoved();
  }

  /**
   * Stops and reports stray copies, unless the group runs on this node or waits for its adoption. A
   * sweep that is in progress counts as the search.
   */
  async search(): Promise<void> {
    const { group, node, runner, note } = this.#init;
    if (this.#sweeping !== null) return void await this.#sweeping;
    if (this.#inheritance !== null || !runner.isIdle) return;
    const { removed, failed } = await this.#stopAll();
    const found = `Stray copy of ${group} on ${node}, where the cluster has not started it`;
    for (const text of removed) note("warning", "stray-stopped", `${found}: ${text}`);
    for (const text of failed) {
      const action = `Stop it on ${node}, then run "bascule cleanup ${group}"`;
      note("error", "stray-stays", `${found}, cannot be stopped: ${text}. ${action}`);
    }
    this.#sweepLater();
  }

  /** Ends the timers. */
  close(): void {
    this.#retry.cancel();
    clearTimeout(this.#timer);
  }

  #sweepAll(isHeld = this.#init.inMaintenance): Promise<void> {
    return this.#cleanup = this.#cleanUp(isHeld);
  }

  /**
   * Disconnects the kernel devices before stopping the resources, so that no stop blocks on a
   * device.
   */
  async #cleanUp(isHeld: () => boolean): Promise<void> {
    const { sweepDevices } = this.#init;
    this.#unswept = false;
    const begins = this.#known.then(() => !(this.#unswept = isHeld()));
    await this.#sweep(begins.then((begins) => begins ? sweepDevices() : undefined), begins);
    this.#unseen &&= this.#unswept;
    this.#sweepLater();
  }

  async #sweep(devices?: Promise<void>, begins?: Promise<boolean>): Promise<void> {
    this.#report(await this.#stopAll(devices, begins));
  }

  #report({ removed, failed }: Swept): void {
    const { node, note } = this.#init;
    for (const text of removed) note("info", "leftover-swept", `Cleanup on ${node}: ${text}`);
    for (const text of failed) {
      note(
        "error",
        "leftover-stays",
        `Cleanup on ${node} failed, so a resource may still be running: ${text}`,
      );
    }
  }

  async #stopAll(devices?: Promise<void>, begins?: Promise<boolean>): Promise<Swept> {
    const { runner, instance, former, inRunner, formerChanged } = this.#init;
    const resources = inRunner();
    const earlier = former.differ ? this.#stopFormer(devices, begins) : undefined;
    const next = earlier?.then(() => begins ?? true) ?? begins;
    const sweeping = this.#sweeping = runner.sweep(instance, devices, next).then(async (swept) => {
      if (swept.failed.length === 0 && await begins !== false) former.forget(resources);
      return allSwept([...await earlier ?? [], swept]);
    });
    const swept = await sweeping;
    if (this.#sweeping === sweeping) this.#sweeping = null;
    this.#strays = swept.failed;
    formerChanged();
    return swept;
  }

  /** This comes first, so that the resources can stop cleanly before their guard kills them. */
  async #stopFormer(devices?: Promise<void>, begins?: Promise<boolean>): Promise<Swept[]> {
    const { former, guard, instance } = this.#init;
    if (await begins === false) return [];
    await this.#stoppingRemoved;
    const stop = () => former.stopAll(instance, devices);
    return [await (guard?.sweep(stop) ?? stop())];
  }

  #sweepLater(): void {
    this.#retry.cancel();
    if (!this.#hasStrays) return this.#retry.reset();
    this.#retry.schedule(() => this.sweepAgain().then(() => this.#sweepLater()));
  }
}
