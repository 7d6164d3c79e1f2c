/**
 * Runs the pure cluster core. Events are passed in as they arrive, and the resulting effects are
 * carried out in order. Because the order matters, an effect that throws stops the agent instead of
 * being skipped.
 *
 * @module
 */
import {
  type ClusterState,
  EffectQueue,
  EventQueue,
  type PromptEffect,
  step,
  tickPeriod,
  wakeAt,
} from "../cluster/cluster.ts";
import { brokenInvariant, isAlive, type ReadonlyState, runsAt } from "../cluster/queries.ts";
import type { ClusterEffect, ClusterEvent, MovePreparation } from "../protocol/events.ts";
import type { MigrationEffect } from "../protocol/migration.ts";
import type {
  Frame,
  GroupRecord,
  LogEvent,
  PendingGeneration,
  SeenVotes,
  VoterLogRecord,
} from "../protocol/messages.ts";
import type { Config } from "../config/types.ts";
import type { FileMemory } from "../protocol/config_hints.ts";
import { FailoverObserver } from "../status/failovers/observer.ts";
import { AgentError } from "./agent_error.ts";
import type { SharingEffect } from "../protocol/shared.ts";
import type { ResourceWork } from "../resource/runner/group_ports.ts";
import { runningMs } from "../os/process/running_time.ts";
import { markUrgentStep } from "../os/process/urgency.ts";

/** Begins the error with which an agent exits if the state of its core is inconsistent. */
export const BROKEN_INVARIANT = "an invariant of the cluster core is broken";

/** Carries out the core's effects. No call blocks; results return to the core as events. */
export interface ClusterPorts {
  /** Appends records to the voter log, and resolves when they are durable. Calls never overlap. */
  persist(records: readonly VoterLogRecord[]): Promise<void>;
  /** The core has continued after a vote became durable, so `wakeAt` may have changed. */
  voted(): void;
  /** Reports that an asynchronous effect has failed. The effects queued behind it must not run. */
  failed(error: unknown): void;
  /** Stores in the background which votes of the other nodes have been seen. */
  remember(seen: Readonly<Record<string, SeenVotes>>): void;
  /** Stores the known configuration files for the next agent process, without waiting. */
  rememberFiles(memory: FileMemory): void;
  /** Stores the length of the voter's longest window durably; answered by `holdKept`. */
  keepHold(length: number): void;
  /** Stops the resources of a group that the previous agent process left; answered by `swept`. */
  sweep(group: string, reason: string): void;
  /** Stops stray copies of a group's resources; answered by `searched`. */
  search(group: string): void;
  /** Looks for processes outside a group that use its mounts; answered by `usersFound`. */
  findUsers(group: string): void;
  /** Starts the failed resources again; answered by `started` or `startFailed`. */
  retry(group: string, order: { readonly after: number; readonly probation: number }): void;
  /** While this is on, no resource of the group is started or restarted. */
  deferStarts(group: string, on: boolean): void;
  /** Performs a step of a live migration. */
  migration(effect: MigrationEffect): void;
  /**
   * Moves the voter's state aside and throws, so that the next agent process gets a new voter id.
   */
  forget(reason: string): void;
  /** Sends a frame over every link, to one node or to all nodes (`*`). */
  send(to: string, frame: Frame): void;
  /** Stores a pending generation durably in the superblock. A `minted` event reports the result. */
  mint(mint: PendingGeneration): void;
  /** Tells a replica that its disk is a copy of another node's, or that it may be overwritten. */
  order(
    volume: string,
    order: Extract<ClusterEffect, { type: "disown" | "giveWay" | "peerDown" }>,
  ): void;
  /** Passes a record to the volumes and resources of its group, once it is known to be chosen. */
  record(group: string, record: GroupRecord): void;
  /** Tests the prerequisites of a group; answered by `targetTested`. */
  testTarget(group: string, id: string): void;
  /** Begins work that shortens the outage of a failover or switchover. */
  prepareMove(effect: MovePreparation): void;
  /**
   * Starts the resources of a group in order. A `started` or `startFailed` event reports the
   * result.
   */
  start(group: string, record: GroupRecord, part?: readonly string[]): void;
  /** Stops the resources of a group in reverse order; answered by `stopped`. */
  stop(group: string, epoch: number, forced: boolean): void;
  /**
   * Sets when a group's lease expires, in milliseconds on the core's clock. It is Infinity for a
   * sole replica.
   */
  lease(group: string, epoch: number, until: number, kept: number, forVolumes: number): void;
  /**
   * Suspends a group that has lost its lease. Its virtual IP addresses are removed before this
   * returns.
   */
  suspend(group: string): void;
  /** Resumes a group that has regained its lease in the same epoch. */
  resume(group: string): void;
  /** Informs the relay or the Primary of a shared volume. */
  share(effect: SharingEffect): void;
  /** Powers a node off; answered by `fenced`. */
  fence(node: string, attempt: number): void;
  /** Answers an administrator's command. `error` is null on success. */
  commandDone(id: number, error: string | null): void;
  /** Turns maintenance mode on or off. */
  maintenance(on: boolean): void;
  /** While this is on, no resource outlives its lease. Answered by a `leasesEnforced` event. */
  enforceLeases(on: boolean, isFinal?: boolean): void;
  /** Applies a new configuration. */
  config(config: Config): void;
  /** Opens replicas or stops resources for a configuration that is about to be applied. */
  prepare(effect: Extract<ClusterEffect, { type: "openAhead" | "trim" }>): void;
  /** Reports that all groups have been stopped and released, or that the shutdown has timed out. */
  shutdownDone(): void;
  /** Writes an event to the process log and the event log. */
  note(note: LogEvent): void;
}

/** The cluster core, together with its queues of pending events and effects. */
export class ClusterShell {
  readonly state: ReadonlyState;
  readonly #writableState: ClusterState;
  readonly failovers = new FailoverObserver();
  readonly #ports: ClusterPorts;
  readonly #now: () => number;
  readonly #runningTime: () => number;
  readonly #events: EventQueue;
  readonly #effects: EffectQueue;
  /** Only tests set this. The check visits every group, which a step otherwise avoids. */
  readonly #checksInvariants = Deno.env.get("BASCULE_CHECK_INVARIANTS") === "1";
  #running = false;
  #wasStalled = false;
  /** The core's next deadline, or null if a step has run since it was computed. */
  #deadline: number | null = null;

  /**
   * @param now the monotonic clock, in milliseconds, that all leases on this node use
   * @param running a clock, in milliseconds, that stops while the agent is paused
   */
  constructor(state: ClusterState, ports: ClusterPorts, now: () => number, running = runningMs) {
    this.state = this.#writableState = state;
    this.#ports = ports;
    this.#now = now;
    this.#runningTime = running;
    this.#events = new EventQueue(state);
    this.#effects = new EffectQueue(
      state,
      {
        carryOut: (effect) => this.#timed(effect),
        persist: (records) => void this.#persist(records),
      },
      now,
      running,
    );
  }

  /** Whether another node that is online reports that the group runs on it. */
  runsElsewhere(name: string): boolean {
    const { state } = this;
    const group = state.groups.get(name);
    const node = group && runsAt(state, group);
    const peer = state.membership.peers.get(node ?? "");
    if (peer === undefined || !isAlive(peer)) return false;
    const { failed, volumesOnly } = peer.heartbeat ?? {};
    return failed?.[name] === undefined && !volumesOnly?.includes(name);
  }

  /**
   * Passes an event to the core, and returns true if all resulting effects have been carried out.
   * It returns false while a vote is being written to disk, and if it is called from within an
   * effect, in which case the event is only queued.
   */
  dispatch(event: ClusterEvent): boolean {
    this.#events.add(event, this.#now());
    if (this.#running) return false;
    this.#run();
    return this.#effects.isEmpty;
  }

  /** Records what the runner of a group does from now on, for the phases of a move. */
  recordWork(group: string, work: ResourceWork): void {
    this.failovers.phases.work(group, work, this.#readClocks());
  }

  /** Returns the time, and records a pause of the agent that has just ended. */
  #readClocks(): number {
    const now = this.#now();
    this.failovers.phases.readClocks(now, this.#runningTime());
    return now;
  }

  /** The time at which the next tick is needed. */
  get wakeAt(): number {
    const { state } = this;
    this.#deadline ??= Math.min(wakeAt(state), state.now + tickPeriod(state));
    return Math.min(this.#deadline, this.#events.dueAt, this.#effects.dueAt);
  }

  /** The milliseconds for which the pending vote has been waiting to be written to disk. */
  get waitsFor(): number {
    return this.#effects.waitsFor;
  }

  /** Whether writing a vote has taken so long that the disk may be hung. */
  get stalls(): boolean {
    return this.#effects.stalls;
  }

  #run(): void {
    this.#running = true;
    try {
      this.#failIfVoteTimedOut();
      this.#reportStall();
      this.#effects.drain();
      for (let batch; (batch = this.#events.take(this.#now())) !== null;) {
        this.#deadline = null;
        const effects = step(this.#writableState, this.#readClocks(), ...batch);
        if (this.#checksInvariants) this.#failIfInconsistent();
        for (const effect of effects) this.#effects.add(effect);
        this.#effects.drain();
        for (const note of this.failovers.observe(this.state, Date.now())) this.#ports.note(note);
      }
    } finally {
      this.#running = false;
    }
  }

  #failIfInconsistent(): void {
    const broken = brokenInvariant(this.state);
    if (broken !== null) throw new AgentError(`${BROKEN_INVARIANT}: ${broken}`);
  }

  /**
   * Fails the agent if writing a vote has timed out. A restarted agent meets the hung disk during
   * startup.
   */
  #failIfVoteTimedOut(): void {
    if (!this.#effects.isTooLate) return;
    const seconds = Math.round(this.waitsFor / 1000);
    const { paths } = this.state.config;
    throw new AgentError(
      `a vote has been waiting to be written to ${paths.state} for ${seconds} s. The disk ` +
        "seems to hang. Check the kernel log",
    );
  }

  /** A node without groups waits for its disk indefinitely, and the other nodes only see it as offline. */
  #reportStall(): void {
    const { stalls } = this;
    if (stalls === this.#wasStalled) return;
    this.#wasStalled = stalls;
    if (!stalls) return;
    const { self: { node }, config: { paths } } = this.state;
    const text = `A vote has been waiting to be written to ${paths.state} on ${node} for ` +
      `${Math.round(this.waitsFor / 1000)} s. ${node} cannot take part in the cluster until the ` +
      `write completes. Check the kernel log on ${node}`;
    this.#ports.note({ level: "error", rule: "vote-stalled", node, text, known: {} });
  }

  async #persist(records: readonly VoterLogRecord[]): Promise<void> {
    try {
      markUrgentStep();
      await this.#ports.persist(records);
      this.#events.add({ type: "voted", took: this.#effects.durable() }, this.#now());
      if (!this.#running) this.#run();
      this.#ports.voted();
    } catch (error) {
      this.#ports.failed(error);
    }
  }

  /**
   * Carries out an effect, and logs a warning if it was slow. A slow effect delays the heartbeats,
   * so the warning explains why the node was late.
   */
  #timed(effect: PromptEffect): void {
    const began = this.#now();
    if (isStepOfMove(effect)) markUrgentStep();
    this.#carryOut(effect);
    const took = this.#now() - began;
    if (took < this.state.timing.warntime / 2) return;
    const ms = Math.round(took);
    this.#ports.note({
      level: "warning",
      rule: "slow-effect",
      node: this.state.self.node,
      text: `The agent on ${this.state.self.node} was blocked for ${ms} ms, which delayed its ` +
        "heartbeats",
      known: { effect: effect.type, tookMs: took },
    });
  }

  #carryOut(effect: PromptEffect): void {
    const ports = this.#ports;
    switch (effect.type) {
      case "remember":
        return ports.remember(effect.seen);
      case "rememberFiles":
        return ports.rememberFiles(effect.memory);
      case "keepHold":
        return ports.keepHold(effect.length);
      case "sweep":
        return ports.sweep(effect.group, effect.reason);
      case "search":
      case "findUsers":
      case "suspend":
      case "resume":
        return ports[effect.type](effect.group);
      case "retry":
        return ports.retry(effect.group, { after: effect.after, probation: effect.probation });
      case "deferStarts":
        return ports.deferStarts(effect.group, effect.on);
      case "migration":
        return ports.migration(effect);
      case "forget":
        return ports.forget(effect.reason);
      case "send":
        return ports.send(effect.to, effect.frame);
      case "mint":
        return ports.mint(effect);
      case "disown":
      case "giveWay":
      case "peerDown":
        return ports.order(effect.volume, effect);
      case "record":
        return ports.record(effect.group, effect.record);
      case "testTarget":
        return ports.testTarget(effect.group, effect.id);
      case "prepareHandover":
      case "flush":
      case "warmUp":
        return ports.prepareMove(effect);
      case "start":
        return ports.start(effect.group, effect.record, effect.part);
      case "stop":
        return ports.stop(effect.group, effect.epoch, effect.forced);
      case "lease":
        return this.#passLease(effect);
      case "assign":
      case "roster":
        return ports.share(effect);
      case "fence":
        return ports.fence(effect.node, effect.attempt);
      case "commandDone":
        return ports.commandDone(effect.id, effect.error ?? null);
      case "maintenance":
        return ports.maintenance(effect.on);
      case "enforceLeases":
        return ports.enforceLeases(effect.on, effect.isFinal);
      case "config":
        return ports.config(effect.config);
      case "openAhead":
      case "trim":
        return ports.prepare(effect);
      case "shutdownDone":
        return this.#endShutdown();
      case "note":
        return ports.note(effect.note);
    }
  }

  #passLease({ group, epoch, until, kept, forVolumes }: PromptEffect & { type: "lease" }): void {
    this.#ports.lease(group, epoch, until, kept, forVolumes);
  }

  #endShutdown(): void {
    for (const note of this.failovers.unfinished(this.state)) this.#ports.note(note);
    this.#ports.shutdownDone();
  }
}

/** Whether an effect belongs to a vote, or to the stop or start of a group. */
function isStepOfMove(effect: PromptEffect): boolean {
  if (effect.type === "send") return effect.frame.body.type !== "HEARTBEAT";
  return ["prepareHandover", "flush", "stop", "mint", "start"].includes(effect.type);
}
