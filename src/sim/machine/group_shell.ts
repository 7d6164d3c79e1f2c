/**
 * The resources of one group on one machine: the production runner with simulated services, driven
 * as the daemon's group runner drives it.
 */
import { providesStorage } from "../../config/constraints/kind_traits.ts";
import { stopTimeOf } from "../../config/constraints/resource_times.ts";
import { ownVolumes } from "../../config/constraints/volume_sets.ts";
import type { ClusterEffect, ClusterEvent } from "../../protocol/events.ts";
import type { Remnants } from "../../protocol/config_hints.ts";
import { serviceDigests } from "../../protocol/layout.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { firstChanged, keptResources } from "../../config/changes/resource_changes.ts";
import type { GroupConfig } from "../../config/types.ts";
import { crashFailure } from "../../resource/guard/crash_loop.ts";
import { Adoption } from "../../resource/runner/adoption.ts";
import { viewOf } from "../../resource/runner/group_view.ts";
import { enqueue } from "../../resource/runner/event_queue.ts";
import { isCostlyToStart } from "../../resource/runner/retries.ts";
import { Runner } from "../../resource/runner/runner.ts";
import {
  type ResourceStatus,
  type RunnerEffect,
  type RunnerEvent,
  type RunnerResource,
  startOf,
} from "../../resource/runner/runner_types.ts";
import { Guest } from "./guests.ts";
import type { Environment } from "../ground/environment.ts";
import type { Guards } from "./guards.ts";
import type { RemnantReports } from "./remnant_reports.ts";
import type { Core } from "./host.ts";
import type { Abort, SimulatedResource } from "./simulated_resource.ts";
import { Service, type ServiceHost } from "./service.ts";
import { volumeResource } from "./volume_resource.ts";
import type { VolumeShell } from "./volume_shell.ts";
import type { AttachmentShell } from "./attachment_shell.ts";
import { attachedVolumes } from "../../config/constraints/shared.ts";

/** Receives notifications when groups start and stop. */
export interface OrderObserver {
  /** Called before a whole group starts without adopting resources. */
  starts(agent: GroupAgent, group: string): void;
  /** Called before a group stops cleanly. */
  stops(agent: GroupAgent, group: string): void;
  /** Called when a group has finished starting. */
  look(): void;
}

/** The parts of the simulated world that a group uses. */
export interface GroupWorld extends Environment {
  readonly order: OrderObserver;
  /** The rule names of all events logged so far. */
  readonly rules: Set<string>;
  /** The virtual machines, keyed by group name. */
  readonly guests: Map<string, Guest>;
}

/** The parts of the simulated machine that a group uses. */
export interface GroupHost extends ServiceHost {
  readonly world: GroupWorld;
  readonly guards: Guards;
  readonly bootId: string;
}

/** The agent that a group belongs to. */
export interface GroupAgent extends Core {
  readonly machine: GroupHost;
  readonly groups: ReadonlyMap<string, GroupShell>;
  readonly volumes: ReadonlyMap<string, VolumeShell>;
  readonly attachments: ReadonlyMap<string, AttachmentShell>;
  /** Returns the lineage of a group's data for a promotion, or null if it is unknown. */
  lineageOf(record: GroupRecord): string | null;
  readonly remnants: RemnantReports;
}

/** The simulated resources of one group on one machine. */
export class GroupShell {
  /** Whether a push has begun to replace resources, and not all of them have run since. */
  isReplacing = false;
  readonly #agent: GroupAgent;
  #config: GroupConfig;
  /** The configuration without the effect of `trim`. */
  #whole: GroupConfig;
  readonly #runner: Runner;
  readonly #adoption: Adoption;
  #isWanted = false;
  #parts: SimulatedResource[] = [];
  readonly #running = new Map<number, Abort>();
  readonly #queue: RunnerEvent[] = [];
  #taking = false;
  #closed = false;
  #held = false;
  #deferred = false;
  #wake = 0;
  #startEpoch = 0;
  #stopEpoch = 0;
  /** The group's record at the time of its latest start. */
  #started: GroupRecord | null = null;
  /**
   * The group's state according to the runner's commands and replies. Starting only its volumes
   * does not count as up.
   */
  life: "down" | "up" | "stopping" = "down";
  /**
   * The new configuration and resources, which take effect once the changed resources have stopped.
   */
  #next: { readonly config: GroupConfig; readonly parts: SimulatedResource[] } | null = null;
  /** The lease is lost, so the guard has frozen the processes or killed them. */
  #frozen = false;
  services: Service[] = [];
  /** The names of the group's volumes. */
  volumes: readonly string[];
  #addresses: Service[] = [];

  constructor(agent: GroupAgent, config: GroupConfig) {
    this.#agent = agent;
    this.#config = this.#whole = config;
    this.volumes = ownVolumes(config);
    this.#use(config, this.#partsFrom(config, 0));
    this.#runner = new Runner(this.#forRunner(config));
    this.#adoption = new Adoption({
      ...{ node: agent.machine.name, runner: this.#runner },
      resources: () => this.#config.resources,
      inherit: (index) => this.#service(index)?.adopt(),
      warn: () => agent.machine.world.rules.add("not-adopted"),
    });
  }

  #partsFrom({ resources }: GroupConfig, from: number): SimulatedResource[] {
    return resources.map((resource, index): SimulatedResource => {
      if (index < from) return this.#parts[index]!;
      if (resource.kind === "volume") {
        return volumeResource(this.#agent, resource.volume, () => this.#started!);
      }
      if (resource.kind === "attachment") return this.#agent.attachments.get(resource.volume)!;
      const died = (reason: string) => this.#feed({ type: "died", resource: index, reason });
      if (resource.kind === "vm" && resource.migration) return this.#guest(died);
      return new Service(this.#agent.machine, this.#config.name, resource, died);
    });
  }

  #guest(died: (reason: string) => void): SimulatedResource {
    const [{ machine }, { name }] = [this.#agent, this.#config];
    const guest = machine.world.guests.get(name) ?? new Guest(name);
    machine.world.guests.set(name, guest);
    // A new agent destroys a copy that it cannot adopt.
    if (!(name in machine.guards.left)) guest.destroy(machine.name);
    return guest.partOn(machine, died);
  }

  #use(config: GroupConfig, parts: SimulatedResource[]): void {
    this.#config = config;
    this.#parts = parts;
    this.services = parts.filter((part) => part instanceof Service);
    this.#addresses = parts.filter((_, i) => config.resources[i]!.kind === "ip") as Service[];
  }

  #forRunner({ resources }: GroupConfig): RunnerResource[] {
    return resources.map((resource) => ({
      ...resource,
      stopTimeout: stopTimeOf(resource, this.#agent.state.config.volumes),
      isStorage: providesStorage(resource),
      isCostly: isCostlyToStart(resource),
      suspends: resource.kind === "ip",
    }));
  }

  /** Applies a pushed configuration by replacing the first changed resource and all later ones. */
  follow(config: GroupConfig): void {
    this.volumes = ownVolumes(config);
    this.#whole = config;
    this.#replace(config);
  }

  /** Stops the resources that cannot continue in the next definition. Null undoes this. */
  trim(next: GroupConfig | null, resumes = false): void {
    const whole = this.#whole;
    this.#replace({
      ...whole,
      resources: keptResources(whole.resources, (next ?? whole).resources, resumes),
    });
  }

  #replace(config: GroupConfig): void {
    const changed = firstChanged(this.#config.resources, config.resources);
    if (changed === null && this.#next === null) return;
    const from = changed ?? config.resources.length;
    this.isReplacing = true;
    this.#next = { config, parts: this.#partsFrom(config, from) };
    this.#feed({ type: "replace", from, resources: this.#forRunner(config) });
  }

  /** The resources that the configuration no longer has, and that have not stopped yet. */
  get remnants(): Remnants[] {
    if (this.#next === null) return [];
    const states = this.#runner.states();
    const removed = this.#config.resources.filter(({ id }, index) =>
      states[index] !== "stopped" && this.#whole.resources.every((each) => each.id !== id)
    );
    const remnant = states.includes("unclean") ? "stuck" : "stopping";
    const resources = serviceDigests(removed);
    return resources.length === 0 ? [] : [{ group: this.#config.name, resources, remnant }];
  }

  /** The ids of the addresses that answer and of the processes that run. */
  get active(): string[] {
    const { resources } = this.#config;
    return resources.filter(({ kind }, index) =>
      this.#service(index)?.answers && (kind === "ip" || !this.#frozen)
    ).map(({ id }) => id);
  }

  /**
   * Whether one of the group's addresses is up or, for a group without addresses, whether it is
   * serving.
   */
  get holdsAddress(): boolean {
    const { services } = this;
    for (const address of this.#addresses) if (address.answers) return true;
    if (this.#addresses.length > 0 || !this.#mayServe) return false;
    return services.length === 0 || services.some(({ answers }) => answers);
  }

  /** Whether all of the group's services and addresses are up. */
  get isUp(): boolean {
    return this.services.every(({ answers }) => answers);
  }

  /**
   * Whether the core allows the group to serve. This is needed for a group without addresses, in
   * which an expired lease suspends no resource.
   */
  get #mayServe(): boolean {
    const state = this.#agent.state.groups.get(this.#config.name);
    return state?.phase === "running" && state.lease.frozenSince === null &&
      state.volumeSubset === null;
  }

  /** State of the resources, in order. */
  resources(): ResourceStatus[] {
    const states = this.#runner.states();
    return this.#config.resources.map(({ id, kind }, index) => ({
      id,
      kind,
      state: states[index]!,
    }));
  }

  /** A later record of the same epoch may name further volumes. */
  record(record: GroupRecord): void {
    if (this.#started?.epoch !== record.epoch) return;
    this.#started = record;
  }

  /** Starts the resources in order or, if `part` is given, only those volumes. */
  start(record: GroupRecord, part?: readonly string[]): void {
    this.#started = record;
    this.#frozen = false;
    this.#startEpoch = record.epoch;
    const { name } = this.#config;
    if (part === undefined) {
      const isNew = this.life === "down" && !(name in this.#guards.left);
      if (isNew) this.#agent.machine.world.order.starts(this.#agent, name);
      this.life = "up";
    }
    this.#guards.start(this.#config.name, record.epoch, (left, deaths) => {
      const [{ resources, candidates }, adopts] = [this.#config, left !== null];
      const standings = left?.standings &&
        resources.map(({ id }) => left.standings!.get(id) ?? "stopped");
      for (const volume of attachedVolumes(this.#config)) {
        this.#agent.attachments.get(volume)!.begin(record.epoch, adopts);
      }
      this.#isWanted = true;
      this.#adoption.begin(record, { adopts, standings, part });
      if (adopts) this.#feed({ type: "adopt", standings });
      this.#feed(startOf(this.#config, part));
      const reason = crashFailure(deaths, standings !== undefined, candidates);
      if (reason === null || part !== undefined) return;
      this.#agent.dispatch({ type: "startFailed", group: name, epoch: record.epoch, reason });
    });
  }

  /** Stops the resources in reverse order. */
  stop(epoch: number, forced: boolean): void {
    this.#stopEpoch = epoch;
    this.#frozen ||= forced;
    if (!forced) this.#agent.machine.world.order.stops(this.#agent, this.#config.name);
    if (this.life === "up") this.life = "stopping";
    this.#guards.whenSwept(this.#config.name, () => this.#stop(forced));
  }

  #stop(forced: boolean): void {
    if (this.#adoption.postponesStop(forced)) return this.hold(this.#held);
    this.#isWanted = false;
    this.#adoption.end();
    this.#feed({ type: "stop", forced });
    this.hold(this.#held);
  }

  /** Suspends the group because its lease has expired. */
  suspend(): void {
    this.#frozen = true;
    this.#order({ type: "suspend" });
  }

  /** Resumes the group after its lease has been renewed. */
  resume(): void {
    this.#frozen = false;
    this.#order({ type: "resume" });
  }

  /** Turns maintenance mode on or off. The runner also stays on hold while starts are deferred. */
  hold(on: boolean): void {
    this.#held = on;
    this.#feed({ type: "hold", on: on || this.#deferred || this.#adoption.isStopPostponed });
  }

  /** Retries the failed resources, or sets whether starts must wait for the search for stray copies. */
  paceStarts(effect: Extract<ClusterEffect, { type: "retry" | "deferStarts" }>): void {
    if (effect.type === "retry") return this.#order(effect);
    this.#deferred = effect.on;
    this.hold(this.#held);
  }

  /**
   * Prepares for a restart in place. The resources are no longer changed, except to suspend them if
   * the lease expires.
   */
  close(): void {
    this.#closed = true;
  }

  get #guards(): Guards {
    return this.#agent.machine.guards;
  }

  #order(event: RunnerEvent): void {
    this.#guards.whenSwept(this.#config.name, () => this.#feed(event));
  }

  #feed(event: RunnerEvent): void {
    if (this.#closed && event.type !== "suspend") return;
    enqueue(this.#queue, event);
    if (this.#taking) return;
    this.#taking = true;
    for (let next = this.#queue.shift(); next; next = this.#queue.shift()) {
      for (const effect of this.#runner.step(this.#agent.machine.now, next)) {
        this.#carryOut(effect);
      }
    }
    this.#taking = false;
    this.isReplacing &&= this.#next !== null ||
      this.#runner.states().some((it) => it !== "running");
    this.#setTimer();
    this.#agent.remnants.update();
    this.#informSuccessor();
    if (this.#adoption.isStopDue && !this.#closed) this.#stop(false);
  }

  #informSuccessor(): void {
    const { name, resources } = this.#config;
    const isSteady = viewOf(this.#config, this.#runner, this.#isWanted).isSteady ||
      this.#next === null && this.#adoption.keepsAll;
    if (isSteady) return this.#guards.describe(name, {});
    const byId = this.#adoption.forSuccessor()?.standings
      .map((each, index) => [resources[index]!.id, each] as const);
    this.#guards.describe(name, byId ? { standings: new Map(byId) } : null);
  }

  #setTimer(): void {
    const turn = ++this.#wake;
    const at = this.#runner.wakeAt();
    if (at === Infinity) return;
    const { machine } = this.#agent;
    const wait = Math.max(0, Math.ceil(at - machine.now)) / machine.rate;
    machine.world.schedule.after(wait, () => {
      if (machine.agent !== this.#agent || turn !== this.#wake) return;
      machine.onMain(() => {
        if (turn === this.#wake) this.#feed({ type: "tick" });
      });
    });
  }

  #carryOut(effect: RunnerEffect): void {
    const { machine } = this.#agent;
    if (effect.type !== "note") machine.effect();
    const group = this.#config.name;
    const tell = (event: ClusterEvent) => this.#agent.dispatch(event);
    switch (effect.type) {
      case "run": {
        const { operation, resource, action } = effect;
        if (action !== "monitor") this.#informSuccessor();
        const { id } = this.#config.resources[resource]!;
        const idle = () => this.#feed({ type: "idle", operation });
        let ended = false;
        const abort = this.#parts[resource]!.run(action, (result) => {
          if (ended) return;
          ended = true;
          // Deliver the result in a separate task, as the daemon's promise would.
          machine.world.schedule.after(0, () => {
            if (machine.agent !== this.#agent) return;
            machine.onMain(() => {
              this.#running.delete(operation);
              if (action === "start" && result.failure === undefined) this.#adoption.started(id);
              this.#feed({ type: "finished", operation, ...result });
            });
          });
        }, effect.ifIdle === "forcedStop" ? idle : undefined);
        this.#running.set(operation, abort);
        return;
      }
      case "abort":
        return this.#running.get(effect.operation)?.(effect.reason);
      case "suspend":
      case "resume":
        return this.#service(effect.resource)?.[effect.type]();
      case "replaced":
        this.#use(this.#next!.config, this.#next!.parts);
        [this.#next, this.#adoption.isActive] = [null, false];
        return tell({ type: "prerequisiteRestored", group });
      case "started":
        this.#adoption.isActive = false;
        machine.world.order.look();
        return tell({ type: "started", group, epoch: this.#startEpoch });
      case "startFailed":
        return tell({
          type: "startFailed",
          group,
          epoch: this.#startEpoch,
          reason: effect.reason,
          facts: effect.facts,
        });
      case "stopped":
        this.life = "down";
        this.#adoption.stopped();
        this.#guards.stopped(group);
        return tell({ type: "stopped", group, epoch: this.#stopEpoch, clean: effect.clean });
      case "failed":
        return tell({ type: "failed", group, reason: effect.reason, facts: effect.facts });
      case "note":
        machine.world.rules.add(effect.rule);
        return machine.world.say(machine.name, () => `[${effect.rule}] ${effect.text}`);
    }
  }

  #service(resource: number): Service | null {
    const part = this.#parts[resource];
    return part instanceof Service ? part : null;
  }
}
