/**
 * Manages the groups that can run on this node. Each group has a runner, which carries out the
 * decisions of the cluster core.
 *
 * @module
 */
import { abandonAll } from "./abandonment.ts";
import { resourceLogs } from "./resource_logs.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { stopTimeOf } from "../../config/constraints/resource_times.ts";
import type { Config, GroupConfig, ResourceConfig } from "../../config/types.ts";
import { boottimeMs } from "../../os/clock.ts";
import { Flusher } from "../../resource/flush/flusher.ts";
import { GroupRunner } from "../../resource/runner/group_runner.ts";
import type { GroupGuard } from "../../resource/guard/group_guard.ts";
import { instanceOf } from "../../resource/process/marked.ts";
import type { ResourceStatus, Retry } from "../../resource/runner/runner_types.ts";
import { RestartCounts } from "./restart_counts.ts";
import { Migrations } from "./migrations.ts";
import type { MigrationEffect } from "../../protocol/migration.ts";
import { ServedAddresses } from "../state/served_addresses.ts";
import { keepsVolumes, keptResources } from "../../config/changes/resource_changes.ts";
import type { GroupContext } from "../../resource/runner/group_ports.ts";
import { RunningResources } from "../../resource/runner/running_resources.ts";
import type { GroupsPorts } from "./groups_ports.ts";
import { guardOf } from "./guard_of_group.ts";
import { prepareMove } from "./move_preparation.ts";
import { emptyGroup, FormerResources } from "./former_resources.ts";
import { RemnantLedger } from "./remnant_ledger.ts";
import { isStopped, reportsOf } from "./runner_reports.ts";
import { Leftovers } from "./leftovers.ts";
import { deviceVolumes, volumeControl } from "./volume_control.ts";
import { backingDisksOf } from "../../resource/host/prerequisites.ts";
import type { MovePreparation } from "../../protocol/events.ts";
import { ProfileWatch } from "../profiles/profile_watch.ts";
import { type StrayWarnings, StrayWatch } from "./stray_watch.ts";

/** A group together with its runner and guard on this node. */
export interface RunningGroup {
  config: GroupConfig;
  readonly runner: GroupRunner;
  readonly guard: GroupGuard | undefined;
}

interface Managed extends RunningGroup {
  readonly leftovers: Leftovers;
  readonly former: FormerResources;
  /** The resources that the runner has now. */
  inRunner: readonly ResourceConfig[];
  readonly migration: Migrations;
  /** The group's record in the epoch of its latest start. */
  started: GroupRecord | null;
  /** Newest known-chosen record. */
  known: GroupRecord | null;
  /** When the lease expires, in milliseconds of CLOCK_BOOTTIME. */
  leaseUntil: number;
  /** The resources that a push has taken from the runner before it is applied. */
  trimmed?: readonly ResourceConfig[];
  /** Called when the group has stopped, in addition to the event for the core. */
  stopped?: () => void;
}

/** Manages every group for which this node is a candidate, or of which it may still run resources. */
export class Groups {
  readonly #ports: GroupsPorts;
  readonly #node: string;
  readonly #instance: string;
  #deadtime: number;
  /** Shared with all resources, which therefore see the volumes of the running configuration. */
  readonly #storage: { volumes: Config["volumes"]; readonly paths: Config["paths"] };
  readonly #managed = new Map<string, Managed>();
  readonly #ledger: RemnantLedger;
  /** The last known number of cleanups of every group in the cluster. */
  readonly #cleanups = new Map<string, number>();
  readonly #restarts = new RestartCounts();
  readonly #flusher = new Flusher();
  readonly #strayWatch: StrayWatch;
  /** Whether the cluster is in maintenance mode. */
  #inMaintenance = false;
  #textHash: string | undefined;
  readonly #paths: Config["paths"];
  /** The virtual IP addresses that groups have used on this node. */
  readonly addresses: ServedAddresses;
  readonly profiles: ProfileWatch;

  /**
   * Creates the runners. No group starts until the core requests it.
   *
   * @param died whether the previous agent process died while resources were running
   */
  constructor(config: Config, node: string, ports: GroupsPorts, died = false) {
    this.#ports = ports;
    this.#node = node;
    this.#deadtime = config.cluster.deadtime;
    this.#storage = { volumes: config.volumes, paths: config.paths };
    this.#instance = instanceOf(config.paths.state);
    const configured = config.groups.flatMap(({ resources }) =>
      resources.flatMap((each) => each.kind === "ip" ? [each.address] : [])
    );
    this.addresses = new ServedAddresses(config.paths.state, configured);
    this.#strayWatch = new StrayWatch(config, node, this.#managed, ports.note);
    this.profiles = new ProfileWatch(config, node, (group) => void this.#strayWatch.search(group));
    this.#textHash = config.textHash;
    this.#paths = config.paths;
    this.#ledger = new RemnantLedger(config.paths.runtime, config.hash, ports.event);
    for (const group of config.groups) {
      if (group.candidates.includes(node)) this.#manage(group, died);
    }
    for (const name of this.#ledger.leftGroups) {
      const { former, config: own } = this.#managed.get(name) ??
        this.#manage(emptyGroup(name), died);
      former.add(this.#ledger.leftOf(name, { resources: own.resources, textHash: this.#textHash }));
    }
  }

  /**
   * The groups whose leftover resources are waiting to be adopted, each with the epoch in which it
   * ran.
   */
  get left(): Record<string, number> {
    const all = [...this.#managed].map(([name, { leftovers }]) => [name, leftovers.epoch]);
    return Object.fromEntries(all.filter(([, epoch]) => epoch !== null));
  }

  /** Whether the adoption of any leftover resources is pending or in progress. */
  get isAdopting(): boolean {
    return [...this.#managed.values()].some(({ leftovers, runner }) =>
      leftovers.epoch !== null || runner.adoption.awaitsVolumes
    );
  }

  /** The groups that have at least one resource that is not stopped on this node. */
  get running(): readonly RunningGroup[] {
    return [...this.#managed.values()].filter(({ runner }) => !isStopped(runner));
  }

  /** Applies a new configuration. The groups that may no longer run here must have been stopped. */
  follow({ cluster, volumes, groups, hash, textHash }: Config): void {
    this.#textHash = textHash;
    this.#deadtime = cluster.deadtime;
    this.#storage.volumes = volumes;
    this.#strayWatch.follow(groups);
    this.profiles.follow(groups);
    const own = groups.filter(({ candidates }) => candidates.includes(this.#node));
    const ids = new Set(groups.flatMap(({ resources }) => resources.map(({ id }) => id)));
    this.#ledger.follow(hash, () => {
      for (const [name, managed] of this.#managed) {
        const { runner, guard, leftovers } = managed;
        guard?.useDeadtime(cluster.deadtime);
        runner.useContext(this.#contextOf(name));
        leftovers.keepDefinition(({ id }) => ids.has(id));
        managed.config = own.find((each) => each.name === name) ?? emptyGroup(name);
        managed.trimmed = [];
        if (leftovers.epoch === null) runner.follow(managed.config);
        void leftovers.stopRemoved();
      }
      return this.#managed.values();
    });
    for (const [name, { config, runner, leftovers }] of this.#managed) {
      // A resource that survived its stop keeps its runner, which tries again.
      if (own.includes(config) || !runner.isIdle || !leftovers.isSettled) continue;
      leftovers.close();
      runner.close();
      this.#restarts.clear(name);
      this.#managed.delete(name);
    }
    for (const group of own.filter(({ name }) => !this.#managed.has(name))) {
      void this.#manage(group, false).leftovers.begin(Promise.resolve());
    }
  }

  /** Stops the resources that cannot continue in a group's next definition. Null undoes this. */
  trim(group: string, next: GroupConfig | null, resumes = false): void {
    const managed = this.#expect(group);
    const { config, runner } = managed;
    const resources = keptResources(config.resources, (next ?? config).resources, resumes);
    managed.trimmed = config.resources.filter(({ id }) => resources.every((it) => it.id !== id));
    runner.follow({ ...config, resources });
  }

  /**
   * Starts a group's resources in order, once its TAKE is known chosen. If `part` is given, only
   * those volumes are started.
   */
  start(group: string, record: GroupRecord, part?: readonly string[]): void {
    const managed = this.#expect(group);
    managed.started = record;
    const reason = managed.leftovers.crashFailure(managed.config.candidates);
    const adopts = managed.leftovers.adopt();
    const handedOver = adopts || managed.runner.isIdle ? managed.inRunner : [];
    managed.runner.start(record, { part, adopts, standings: managed.leftovers.standings });
    if (part === undefined) managed.former.forget(handedOver);
    if (!adopts) return;
    managed.runner.follow(managed.config);
    void managed.leftovers.stopRemoved();
    // The group is adopted even so, because only then can it be stopped cleanly.
    if (reason === null || part !== undefined) return;
    this.#ports.event({ type: "startFailed", group, epoch: record.epoch, reason });
  }

  /** Does work ahead of the outage of a failover or switchover, and reports its end to the core. */
  prepareMove(effect: MovePreparation): Promise<void> {
    return prepareMove(this.#expect(effect.group), effect, this.#ports.event);
  }

  /**
   * Handles a newer known-chosen record. This is called before any `start` that the record causes.
   */
  record(group: string, record: GroupRecord): void {
    const [managed, cleanups] = [this.#managed.get(group), this.cleanups(group)];
    const isFirst = !managed?.known;
    if (managed) managed.known = record;
    if (managed?.started?.epoch === record.epoch) managed.started = record;
    this.#cleanups.set(group, record.cleanups ?? 0);
    if (this.cleanups(group) <= cleanups) return;
    this.#restarts.clear(group);
    if (!isFirst) managed?.runner.cleanUp();
    for (const [name, { runner, leftovers }] of this.#managed) {
      // The group of a remnant may no longer exist, so the cleanup of any group applies to it.
      if (name !== group && !this.#ledger.has(name)) continue;
      runner.retryStop();
      void leftovers.sweepAgain();
    }
  }

  /**
   * Sets when the group's lease expires, in milliseconds of CLOCK_BOOTTIME. `kept` is the deadline
   * that applies if this agent process ends.
   */
  lease(group: string, until: number, kept = until): void {
    const managed = this.#managed.get(group);
    if (managed) managed.leaseUntil = until;
    managed?.guard?.lease(until, kept);
  }

  /**
   * Deals with the resources that the previous agent process left (see `Leftovers.begin`). Call
   * this before starting any group.
   */
  async sweep(known = Promise.resolve()): Promise<void> {
    this.#ledger.begin(this.#managed.values());
    if (this.#managed.size === 0) return await known.then(() => this.#sweepWithoutGroups());
    await Promise.all([...this.#managed.values()].map(({ leftovers }) => leftovers.begin(known)));
  }

  /**
   * Stops the leftover resources of a group instead of adopting them; answered by a `swept` event.
   */
  abandonAdoption(group: string, reason: string): void {
    this.#expect(group).leftovers.abandonAdoption(reason);
  }

  /** Stops stray copies of a group's resources; answered by a `searched` event. */
  async search(group: string): Promise<void> {
    const managed = this.#managed.get(group);
    if (!managed?.migration.isReceiving) await managed?.leftovers.search();
    this.#ports.event({ type: "searched", group });
  }

  /** While this is on, no resource of the group is started or restarted. */
  deferStarts(group: string, on: boolean): void {
    this.#managed.get(group)?.runner.deferStarts(on);
  }

  /** Retries a failed group; answered by a `started` or `startFailed` event. */
  retry(group: string, order: Retry): void {
    this.#expect(group).runner.retry(order);
  }

  /** Performs a step of a live migration. */
  migration(effect: MigrationEffect): void {
    const managed = this.#expect(effect.group);
    managed.migration.carryOut(effect, managed);
  }

  /** Stops a group's resources in reverse order; answered by a `stopped` event. */
  stop(group: string, epoch: number, forced: boolean): void {
    this.#expect(group).runner.stop({ epoch, forced });
  }

  /** Stops all groups after the core has failed, except in maintenance mode, which has no failovers. */
  async abandon(): Promise<void> {
    const running = [...this.#managed.values()].filter(({ runner }) => !isStopped(runner));
    if (!this.#inMaintenance) await abandonAll(running, this.#deadtime);
  }

  /**
   * Suspends a group that has lost its lease. Its virtual IP addresses are removed before this
   * returns.
   */
  suspend(group: string): void {
    this.#managed.get(group)?.runner.suspend();
  }

  /** Resumes a group that has regained its lease. */
  resume(group: string): void {
    this.#managed.get(group)?.runner.resume();
  }

  /** Turns maintenance mode on or off. While it is on, running resources are left alone. */
  setMaintenance(on: boolean): void {
    this.#inMaintenance = on;
    this.#strayWatch.setMaintenance(on);
    this.#sweepWithoutGroups();
    if (!on) this.#managed.forEach(({ leftovers }) => leftovers.endMaintenance());
    for (const { runner } of this.#managed.values()) runner.setMaintenance(on);
  }

  /** While this is on, no resource outlives its lease. Answered by a `leasesEnforced` event. */
  async enforceLeases(on: boolean, isFinal = false): Promise<void> {
    const groups = [...this.#managed.values()];
    for (const { guard } of groups) guard?.setMaintenance(this.#inMaintenance && !on);
    if (!on) return;
    const failures = await Promise.all(groups.map(async (each) => {
      await each.leftovers.stopSurvivors(() => each.known?.owner?.node === this.#node);
      return isFinal && !each.migration.isReceiving && await each.leftovers.searchAtExit();
    }));
    this.#ports.event({ type: "leasesEnforced", hasStrays: failures.includes(true) });
  }

  /** Whether this node may be running a resource that another node could start in a failover. */
  get active(): boolean {
    return !this.#inMaintenance &&
      [...this.#managed.values()].some(({ leftovers, runner }) =>
        leftovers.mayRun || !isStopped(runner)
      );
  }

  volumesOf(group: string): string[] {
    const resources = this.#managed.get(group)?.config.resources ?? [];
    return resources.flatMap((each) => each.kind === "volume" ? [each.volume] : []);
  }

  /**
   * The number of times an administrator has cleaned up the group, according to the newest known
   * record.
   */
  cleanups(group: string): number {
    return this.#cleanups.get(group) ?? 0;
  }

  /** The lines that probably show why a running group does not serve. */
  async output(group: string): Promise<string[]> {
    return await this.#managed.get(group)?.runner.evidence.outputOfAll() ?? [];
  }

  /**
   * The states of a group's resources on this node, or null if this node is not a candidate for it.
   */
  resources(group: string): ResourceStatus[] | null {
    const { runner, config, trimmed = [] } = this.#managed.get(group) ?? {};
    if (runner === undefined || config!.candidates.length === 0 && isStopped(runner)) return null;
    const listed = runner.resources().map((resource) => this.#restarts.describe(group, resource));
    const absent = trimmed.filter(({ id }) => listed.every((each) => each.id !== id));
    return [...listed, ...absent.map(({ id, kind }) => ({ id, kind, state: "stopped" as const }))];
  }

  /** Stray copies of a group's resources that were found or could not be stopped. */
  strays(group: string): readonly string[] {
    const { leftovers, runner } = this.#managed.get(group) ?? {};
    return [...leftovers?.strays ?? [], ...runner?.strays.found ?? []];
  }

  /** See {@linkcode StrayWatch.warnings}. */
  strayWarnings(group: string): StrayWarnings {
    return this.#strayWatch.warnings(group, this.profiles.failure(group));
  }

  /** Whether resources that could not be adopted are being left alone until maintenance mode ends. */
  isUnmonitored(group: string): boolean {
    return this.#managed.get(group)?.leftovers.isUnmonitored ?? false;
  }

  /** Cancels all timers, without stopping any resource. */
  close(): Promise<void> {
    this.#strayWatch.close();
    for (const { leftovers } of this.#managed.values()) leftovers.close();
    for (const { runner } of this.#managed.values()) runner.close();
    return this.profiles.close();
  }

  /**
   * Disconnects leftover devices even on a node without groups, since a device's group may have
   * been removed from the configuration.
   */
  #sweepWithoutGroups(): void {
    if (this.#managed.size === 0 && !this.#inMaintenance) void this.#ports.sweepDevices([]);
  }

  /**
   * Creates the runner and guard of a group. Leftover resources keep the configuration with which
   * they were started until they are adopted or stopped.
   */
  #manage(config: GroupConfig, died: boolean): Managed {
    const { name: group } = config;
    const guard = guardOf(config, {
      runtimeDir: this.#paths.runtime,
      deadtime: this.#deadtime,
      note: (said) => this.#ports.note({ ...said, group, node: this.#node }),
    });
    const list = new RunningResources(this.#paths.runtime, group);
    const configured = () => ({
      resources: (this.#managed.get(group)?.config ?? config).resources,
      textHash: this.#textHash,
    });
    const found = config.candidates.length > 0 && guard?.inheritance || null;
    const ran = found && list.read(configured());
    const inheritance = ran && keepsVolumes(ran, config.resources) ? found : null;
    const first = inheritance === null ? config : { ...config, resources: ran! };
    const context = this.#contextOf(group);
    const migration = new Migrations({ ...context, event: this.#ports.event }, this.#paths.state);
    const starter = { instance: this.#instance, guard };
    const parts = { guard, migration, connections: this.#ports.connections?.(group, starter) };
    const runner: GroupRunner = new GroupRunner(first, { ...context, ...parts }, {
      ...reportsOf(group, this.#ports, () => managed, () => this.#inMaintenance),
      note: (said) => this.#ports.note(this.#restarts.count(said)),
      steady: (epoch, resources, changing) => {
        managed.inRunner = resources;
        this.profiles.steady(group, epoch > 0 ? resources : null, starter);
        this.#ledger.update(managed);
        // A start that a crash interrupts leaves resources behind too.
        const isListed = (epoch > 0 || !isStopped(runner)) &&
          list.write(resources, configured(), changing?.standings, context.log);
        guard?.setAdoptableEpoch(isListed ? changing?.epoch ?? epoch : 0, epoch > 0);
      },
    });
    const others = () =>
      [...this.#managed].flatMap(([name, it]) => name === group ? [] : it.config);
    const former = new FormerResources(() => managed.config, others, () => this.#contextOf(group));
    const leftovers = new Leftovers({
      ...{ group, node: this.#node, runner, guard, inheritance, died, former, list },
      inRunner: () => managed.inRunner,
      formerChanged: () => this.#ledger.update(managed),
      instance: this.#instance,
      inMaintenance: () => this.#inMaintenance,
      sweepDevices: () => this.#ports.sweepDevices(others().flatMap(deviceVolumes)),
      givenUp: () => runner.follow(managed.config),
      event: this.#ports.event,
      note: (level, rule, text) =>
        this.#ports.note({ level, rule, group, node: this.#node, text, known: {} }),
    });
    const initial = { started: null, known: null, leaseUntil: 0, inRunner: first.resources };
    const managed: Managed = { config, runner, guard, leftovers, former, migration, ...initial };
    this.#managed.set(group, managed);
    if (this.#inMaintenance) runner.setMaintenance(true);
    return managed;
  }

  #contextOf(group: string): GroupContext {
    const [node, { note, vacate }] = [this.#node, this.#ports];
    return {
      ...{ node, vacate },
      instance: this.#instance,
      runtimeDir: this.#paths.runtime,
      storage: this.#storage,
      addressLifetime: Math.ceil(this.#deadtime / 1000),
      addresses: this.addresses,
      flusher: this.#flusher,
      backingDisks: backingDisksOf(this.#storage.volumes, node),
      leaseHolds: () => (this.#managed.get(group)?.leaseUntil ?? 0) > boottimeMs(),
      leaseEnd: () => this.#managed.get(group)?.leaseUntil ?? 0,
      requiresFence: () => this.#managed.get(group)?.config.requiresFence === true,
      ...resourceLogs(note, group, node, () => this.#managed.get(group)),
      volumes: (volume) =>
        volumeControl(
          this.#ports,
          this.#storage.volumes,
          { group, volume, node },
          () => this.#expect(group).started,
        ),
      stopTime: (resource) => stopTimeOf(resource, this.#storage.volumes),
      inMaintenance: () => this.#inMaintenance,
      selfFence: (id) => void (this.#inMaintenance || this.#ports.selfFence(group, id)),
      configured: (id) => this.#managed.get(group)?.config.resources.find((it) => it.id === id),
      runsElsewhere: () => this.#ports.runsElsewhere?.(group) ?? false,
      providers: () => this.#ports.providers?.(group) ?? [],
      canFailOver: () => this.#ports.canFailOver?.(group) ?? true,
      profile: () => this.profiles.store.of(group),
      virtualAddresses: () => this.profiles.virtualAddresses,
    };
  }

  #expect(group: string): Managed {
    const managed = this.#managed.get(group);
    if (!managed) throw new Error(`${this.#node} is not a candidate for group ${group}`);
    return managed;
  }
}
