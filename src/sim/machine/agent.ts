/**
 * The agent of a simulated machine: the production cluster core and volume, connected as in the
 * daemon. Effects are carried out in order, and the events that they cause are queued.
 */
import {
  type ClusterState,
  createCluster,
  step,
  tickPeriod,
  wakeAt,
} from "../../cluster/cluster.ts";
import { EventQueue } from "../../cluster/event_queue.ts";
import { EffectQueue, type PromptEffect } from "../../cluster/effect_queue.ts";
import { lineageOf } from "../../cluster/groups/placement/facts.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import type { GroupRecord, ProtocolRange, VoterLogRecord } from "../../protocol/messages.ts";
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import type { Config } from "../../config/types.ts";
import type { AgentHost, ShowRegisters } from "./agent_host.ts";
import { fileEvent } from "./file_event.ts";
import { GroupShell } from "./group_shell.ts";
import { RemnantReports } from "./remnant_reports.ts";
import { VolumeShell } from "./volume_shell.ts";
import { AttachmentShell } from "./attachment_shell.ts";
import { attachedVolumes } from "../../config/constraints/shared.ts";
import { brokenInvariant } from "../../cluster/invariants.ts";
import { Violation } from "../ground/violation.ts";
import { groupWithVolume } from "../../config/constraints/group_transition.ts";

/** The time for each step in the preparation of a switchover. */
const PREPARATION_MS = 35;

/** One simulated agent process, with its cluster core, volumes and groups. */
export class Agent {
  readonly machine: AgentHost;
  readonly state: ClusterState;
  readonly groups = new Map<string, GroupShell>();
  readonly volumes = new Map<string, VolumeShell>();
  /** By the name of the volume. */
  readonly attachments = new Map<string, AttachmentShell>();
  readonly remnants: RemnantReports = new RemnantReports(this);
  /** The replicas of removed volumes, until they are closed. */
  readonly #closing = new Map<string, VolumeShell>();
  #config: Config;
  readonly #queue: EventQueue;
  readonly #effects: EffectQueue;
  /** The votes that are being written to a slow disk. */
  #votes: readonly VoterLogRecord[] = [];
  #running = false;
  #over = false;
  /** The sequence number of the current timer and, in the next field, its simulated due time. */
  #wake = 0;
  #wakeAt = Infinity;
  /** The simulated time of the core's last step. */
  steppedAt = -Infinity;
  /** The core has completed its shutdown. */
  exitedCleanly = false;
  #commands = 0;
  readonly #showRegisters: ShowRegisters;
  readonly #answers = new Map<number, (error: string | null) => void>();

  constructor(machine: AgentHost, incarnation: number, config: Config, speaks: ProtocolRange) {
    const { world } = machine;
    this.machine = machine;
    this.#showRegisters = world.consensus.follow(machine.name);
    this.state = createCluster({
      config,
      node: machine.name,
      incarnation,
      voterId: machine.voterId,
      now: machine.now,
      seed: world.random.below(2 ** 32),
      log: machine.voterLog,
      seenVotes: machine.seenVotes,
      files: machine.knownFiles,
      hold: machine.keptHold,
      left: machine.guards.left,
      speaks,
    });
    machine.keptHold = Math.max(machine.keptHold, config.cluster.deadtime);
    machine.keptConfig.begin(config);
    this.#queue = new EventQueue(this.state);
    this.#effects = new EffectQueue(this.state, {
      carryOut: (effect) => {
        if (effect.type !== "note") machine.effect();
        this.#carryOut(effect);
      },
      persist: (records) => this.#persist(records),
    }, () => machine.now);
    this.#config = config;
    this.#addGroups(config);
    this.#addVolumes(config);
  }

  #addVolumes({ volumes }: Config): VolumeShell[] {
    return volumes.flatMap((volume) => {
      const disk = this.machine.disks.get(volume.name);
      if (disk === undefined || this.volumes.has(volume.name)) return [];
      this.volumes.set(volume.name, new VolumeShell(this, volume, disk));
      return this.volumes.get(volume.name)!;
    });
  }

  /** Closes the replicas that the running configuration lacks, and opens those of `next`. */
  #openVolumes(next: Config): void {
    for (const [name, shell] of this.volumes) {
      if (this.#config.volumes.some((each) => each.name === name)) continue;
      this.volumes.delete(name);
      if (this.#closing.has(name)) continue;
      this.#closing.set(name, shell);
      shell.close(() => {
        if (this.#closing.get(name) !== shell) return;
        this.#closing.delete(name);
        this.volumes.get(name)?.open();
      });
    }
    for (const shell of this.#addVolumes(next)) {
      if (!this.#closing.has(shell.config.name)) shell.open();
    }
  }

  #follow(config: Config): void {
    for (const [name, shell] of this.volumes) {
      const group = groupWithVolume(this.#config, name);
      if (group && group !== groupWithVolume(config, name)) shell.order({ type: "leaveGroup" });
    }
    this.#config = config;
    this.machine.keptConfig.follow(this.state.pushed);
    this.#openVolumes(config);
    const own = config.groups.filter(({ candidates }) => candidates.includes(this.machine.name));
    for (const name of this.groups.keys()) {
      if (own.every((each) => each.name !== name)) this.groups.delete(name);
    }
    this.remnants.follow(config.hash, () => this.#addGroups(config));
  }

  #addGroups({ groups, volumes }: Config): void {
    for (const group of groups) {
      if (!group.candidates.includes(this.machine.name)) continue;
      for (const volume of volumes.filter(({ name }) => attachedVolumes(group).includes(name))) {
        if (this.attachments.has(volume.name)) continue;
        this.attachments.set(volume.name, new AttachmentShell(this, volume, group.name));
      }
      if (this.groups.has(group.name)) this.#group(group.name).follow(group);
      else this.groups.set(group.name, new GroupShell(this, group));
    }
  }

  /** Starts the agent. This is the first action on its main thread. */
  begin(): void {
    for (const volume of this.volumes.values()) volume.open();
    this.machine.guards.inherit(this);
    this.machine.sensors.begin();
    this.dispatch({ type: "tick" });
  }

  /** Processes an event on the main thread. */
  dispatch(event: ClusterEvent): void {
    if (this.#over) return;
    if (event.type === "shutdown") this.machine.keptConfig.release(this.state);
    this.#queue.add(event, this.machine.now);
    if (this.#running) return;
    this.#running = true;
    this.#effects.drain();
    for (let batch; (batch = this.#queue.take(this.machine.now)) !== null;) {
      if (this.#effects.isTooLate) this.machine.fail("the disk that stores the votes hangs");
      const effects = step(this.state, this.machine.now, ...batch);
      const broken = brokenInvariant(this.state);
      if (broken !== null) throw new Violation("state", `on ${this.state.self.node}, ${broken}`);
      for (const effect of effects) {
        this.#effects.add(effect);
        // On a disk with a latency, the votes of one step share a sync, as in the real agent.
        if (this.machine.voteDisk.latency === null) this.#effects.drain();
      }
      this.#effects.drain();
      // Set this after the effects, because the checkers run on each vote, which may precede the
      // effect that ends a lease.
      this.steppedAt = this.machine.world.now;
      // The local vote may be the one that completes a quorum, and it is certainly durable only
      // when the effect queue is empty.
      this.#showRegisters(this.state.registers, this.#effects.isEmpty);
    }
    this.#running = false;
    this.#wakeLater();
  }

  /** Notifies the core that the configuration file has changed. */
  fileChanged(config: Config): void {
    this.dispatch(fileEvent(this.state, config));
  }

  /** Submits an administrator's command. `answered` receives the error, or null on success. */
  command(command: OperatorCommand, answered: (error: string | null) => void = () => {}): void {
    const id = ++this.#commands;
    this.#answers.set(id, answered);
    this.dispatch({ type: "command", id, command });
  }

  /** Whether a group's address is up on this machine. */
  holdsAddress(group: string): boolean {
    return this.groups.get(group)?.holdsAddress ?? false;
  }

  /** Called when the agent is killed or, if `power` is true, its machine loses power. */
  crashed(power: boolean): void {
    this.#over = true;
    // Any prefix of the votes that were being written may have reached the disk.
    if (this.#votes.length > 0) {
      const written = this.machine.voteDisk.random.below(this.#votes.length + 1);
      for (const record of this.#votes.slice(0, written)) this.#durable(record);
    }
    for (const volume of [...this.volumes.values(), ...this.#closing.values()]) {
      volume.crashed(power);
    }
    for (const attachment of this.attachments.values()) attachment.ended(power);
  }

  /** True once the agent has crashed or begun to exit, after which it ignores events. */
  get over(): boolean {
    return this.#over;
  }

  /**
   * Schedules the core's next wake-up, at the time that it requested or at the next periodic tick.
   * The daemon does the same.
   */
  #wakeLater(): void {
    const { machine } = this;
    const { world, rate } = machine;
    const period = tickPeriod(this.state);
    const due = Math.min(wakeAt(this.state), this.#queue.dueAt, this.#effects.dueAt);
    const asked = Math.max(0, due - machine.now);
    // Add up to 1 ms, because real timers fire slightly late.
    const wait = Math.min(asked, period) / rate + world.random.between(0, 1);
    const at = world.now + wait;
    if (at >= this.#wakeAt) return;
    this.#wakeAt = at;
    const turn = ++this.#wake;
    world.schedule.after(wait, () => {
      if (machine.agent !== this || turn !== this.#wake) return;
      this.#wakeAt = Infinity;
      machine.onMain(() => this.dispatch({ type: "tick" }));
    });
  }

  /**
   * Persists votes. A fast disk does so synchronously, and a slow one reports completion with an
   * event.
   */
  #persist(records: readonly VoterLogRecord[]): void {
    const { machine } = this;
    const { world, voteDisk: { latency, random } } = machine;
    if (latency === null) {
      for (const record of records) {
        // If the agent is about to be killed, the record may or may not reach the disk.
        if (machine.fuse === 0 && world.random.is(0.5)) this.#durable(record);
        machine.effect();
        this.#durable(record);
      }
      this.#effects.durable();
      return;
    }
    this.#votes = records;
    world.schedule.after(random.between(...latency), () => {
      if (machine.agent !== this) return;
      this.#votes = [];
      for (const record of records) this.#durable(record);
      machine.onMain(() => {
        const took = this.#effects.durable();
        this.#effects.drain();
        this.dispatch({ type: "voted", took });
      });
    });
  }

  #durable(record: VoterLogRecord): void {
    const { machine: { world, voterId, voterLog } } = this;
    voterLog.push(record);
    world.consensus.persisted(voterId, record);
  }

  #carryOut(effect: PromptEffect): void {
    const { machine, machine: { world } } = this;
    switch (effect.type) {
      case "remember":
        return void (machine.seenVotes = effect.seen);
      case "rememberFiles":
        return void (machine.knownFiles = effect.memory);
      case "keepHold":
        return this.#keepHold(effect.length);
      case "sweep":
      case "search":
        return this.#stopStrays(effect);
      case "deferStarts":
      case "retry":
        return this.groups.get(effect.group)?.paceStarts(effect);
      case "migration":
        return world.guests.get(effect.group)!.carryOut(machine, effect);
      case "forget":
        return machine.forget();
      case "send":
        return this.#send(effect);
      case "mint":
      case "disown":
      case "giveWay":
      case "peerDown":
        return this.volumes.get(effect.volume)?.order(effect);
      case "record":
        return this.#record(effect.group, effect.record);
      case "prepareHandover":
      case "flush":
      case "testTarget":
      case "findUsers":
        return this.#later(PREPARATION_MS, machine.sensors.answerTo(effect));
      case "warmUp":
        return;
      case "start":
        return this.#group(effect.group).start(effect.record, effect.part);
      case "stop":
        return this.#group(effect.group).stop(effect.epoch, effect.forced);
      case "lease":
        return this.#lease(effect);
      case "assign":
        return this.attachments.get(effect.volume)!.order(effect);
      case "roster":
        return this.volumes.get(effect.roster.volume)!.roster(effect.roster);
      case "suspend":
      case "resume":
        return this.#group(effect.group)[effect.type]();
      case "fence":
        return world.fences.fence(this, effect.node, effect.attempt);
      case "commandDone":
        return this.#answers.get(effect.id)?.(effect.error ?? null);
      case "maintenance":
        return this.#hold(effect.on);
      case "enforceLeases":
        return machine.guards.enforceLeases(this, effect.on);
      case "config":
        return this.#follow(effect.config);
      case "openAhead":
        return this.#openVolumes(effect.config ?? this.#config);
      case "trim":
        return this.#group(effect.group).trim(effect.next, effect.resumes);
      case "shutdownDone":
        machine.guards.runs = null;
        return this.#close();
      case "note":
        return world.note(machine.name, effect.note);
    }
  }

  #hold(on: boolean): void {
    for (const group of this.groups.values()) group.hold(on);
    this.machine.guards.hold(on);
  }

  #stopStrays(effect: Extract<PromptEffect, { type: "sweep" | "search" }>): void {
    const [{ guards, world, name }, { group }] = [this.machine, effect];
    if (effect.type === "search") {
      return guards.whenSwept(group, () => this.dispatch({ type: "searched", group }));
    }
    world.say(name, () => `--- leftover resources are stopped: ${effect.reason}`);
    guards.sweep(this, group);
  }

  #send(effect: Extract<PromptEffect, { type: "send" }>): void {
    const { machine } = this;
    const { world } = machine;
    world.consensus.sent(effect.frame.body);
    if (effect.frame.body.type === "PREPARE") world.onPrepare(machine.name);
    world.network.send(machine, effect.to, effect.frame);
  }

  #lease(
    { group, epoch, until, kept, forVolumes }: Extract<PromptEffect, { type: "lease" }>,
  ): void {
    for (const volume of this.groups.get(group)?.volumes ?? []) {
      this.volumes.get(volume)?.lease(epoch, forVolumes);
    }
    for (const each of this.attachments.values()) {
      if (each.group === group) each.lease(epoch, until);
    }
    this.machine.guards.lease(group, until, kept);
  }

  #keepHold(length: number): void {
    const { machine } = this;
    machine.keptHold = Math.min(machine.keptHold, length);
    const delay = machine.voteDisk.latency?.[1] ?? 5;
    this.#later(delay, { type: "holdKept", durable: true }, () => machine.keptHold = length);
  }

  /** Completes some work after a delay and reports it, unless this agent has ended. */
  #later(delay: number, event: ClusterEvent, complete?: () => void): void {
    this.machine.world.schedule.after(delay, () => {
      if (this.machine.agent !== this) return;
      complete?.();
      this.machine.onMain(() => this.dispatch(event));
    });
  }

  #record(group: string, record: GroupRecord): void {
    const { self } = this.state;
    const mine = record.owner?.node === self.node && record.owner.incarnation === self.incarnation;
    for (const [volume, entry] of Object.entries(record.volumes)) {
      const { epoch, version } = record;
      this.volumes.get(volume)?.order({ type: "record", epoch, version, mine, record: entry });
    }
    this.groups.get(group)?.record(record);
  }

  #group(name: string): GroupShell {
    const group = this.groups.get(name);
    if (group === undefined) throw new Error(`group ${name} has no candidate ${this.machine.name}`);
    return group;
  }

  #close(): void {
    this.exitedCleanly = true;
    this.#over = true;
    for (const attachment of this.attachments.values()) attachment.ended(false);
    let open = this.volumes.size;
    const ended = () => {
      if (open <= 0 && this.machine.agent === this) this.machine.ended();
    };
    ended();
    for (const volume of this.volumes.values()) {
      volume.close(() => {
        open--;
        ended();
      });
    }
  }

  /** Returns the lineage of a group's data for a promotion, or null if it is unknown. */
  lineageOf(record: GroupRecord): string | null {
    return lineageOf(this.state, record);
  }
}
