/**
 * Runs the pure cluster core. Events are passed in as they arrive, and the resulting effects are
 * carried out in order. Because the order matters, an effect that throws stops the agent instead of
 * being skipped.
 *
 * @module
 */
import { type ClusterState, step, tickPeriod, wakeAt } from "../cluster/cluster.ts";
import { EffectQueue, type PromptEffect } from "../cluster/effect_queue.ts";
import { EventQueue } from "../cluster/event_queue.ts";
import { runsAt } from "../cluster/groups/facts.ts";
import { isAlive } from "../cluster/state/peer_state.ts";
import type { ClusterEffect, ClusterEvent } from "../protocol/events.ts";
import type { MigrationEffect } from "../protocol/migration.ts";
import type {
  Frame,
  GroupRecord,
  Mint,
  Note,
  SeenVotes,
  VoterLogRecord,
} from "../protocol/messages.ts";
import type { Config } from "../config/types.ts";
import type { FileMemory } from "../protocol/config_hints.ts";
import { FailoverObserver, moveNote } from "../status/failovers/observer.ts";
import { AgentError } from "./agent_error.ts";
import type { SharingEffect } from "../protocol/shared.ts";
import { runningMs } from "../os/process/running_time.ts";

/** What carries out the effects. Every call returns at once; answers come back as events. */
export interface ClusterPorts {
  /** Resolves when they are durable. Called again only then. */
  persist(records: readonly VoterLogRecord[]): Promise<void>;
  /** The core has continued after a vote became durable, so `wakeAt` may have changed. */
  voted(): void;
  /** Something that was not awaited has failed: what follows it must not happen. */
  failed(error: unknown): void;
  /** Durable by and by. */
  remember(seen: Readonly<Record<string, SeenVotes>>): void;
  /** Stores it for the next run, without waiting. */
  rememberFiles(memory: FileMemory): void;
  /** Durable, then answered by `holdKept`; 0: it may go. */
  keepHold(length: number): void;
  /** Ends what an earlier run left of a group; answered by `swept`. */
  sweep(group: string, reason: string): void;
  /** Stops stray copies of a group's resources; answered by `searched`. */
  search(group: string): void;
  /** While this is on, no resource of the group is started or restarted. */
  deferStarts(group: string, on: boolean): void;
  /** Performs a step of a live migration. */
  migration(effect: MigrationEffect): void;
  /** Moves the voter's state away, and throws: the next run has another id. */
  forget(reason: string): void;
  /** To one node or to all (`*`), over every link. */
  send(to: string, frame: Frame): void;
  /** Makes a pending generation durable in the superblock; answered by a `minted` event. */
  mint(mint: Mint): void;
  /** Tells a replica that its disk is a copy of another node's, or that it may be overwritten. */
  order(volume: string, order: Extract<ClusterEffect, { type: "disown" | "giveWay" }>): void;
  /** Tells a newly known-chosen record to the volumes and resources of its group. */
  record(group: string, record: GroupRecord): void;
  /** A take of a group was proposed: what takes time and changes nothing may begin. */
  warmUp(group: string): void;
  /** Starts the resources of a group in order; answered by `started` or `startFailed`. */
  start(group: string, record: GroupRecord, part?: readonly string[]): void;
  /** Stops them in reverse; answered by `stopped`. */
  stop(group: string, epoch: number, forced: boolean): void;
  /** The lease of a group, in milliseconds of the core's clock; Infinity: sole. */
  lease(group: string, epoch: number, until: number, kept: number, forVolumes: number): void;
  /** The lease is lost: addresses go before this returns. */
  suspend(group: string): void;
  /** The lease of the own epoch is back. */
  resume(group: string): void;
  /** Informs the relay or the Primary of a shared volume. */
  share(effect: SharingEffect): void;
  /** Switches a node off; answered by `fenced`. */
  fence(node: string, attempt: number): void;
  /** Answers an operator; `error` is null when it is done. */
  commandDone(id: number, error: string | null): void;
  /** Maintenance begins or ends. */
  maintenance(on: boolean): void;
  /** While this is on, no resource outlives its lease. Answered by a `leasesEnforced` event. */
  enforceLeases(on: boolean): void;
  /** This configuration runs from now on. */
  config(config: Config): void;
  /** Everything is stopped and released, or the time for it is over. */
  shutdownDone(): void;
  /** One line for the log and the journal. */
  note(note: Note): void;
}

/** The core with its queue. */
export class ClusterShell {
  readonly state: ClusterState;
  readonly failovers = new FailoverObserver();
  readonly #ports: ClusterPorts;
  readonly #now: () => number;
  readonly #events: EventQueue;
  readonly #effects: EffectQueue;
  #running = false;
  #wasStalled = false;
  /** The core's next deadline, or null if a step has run since it was computed. */
  #deadline: number | null = null;

  /**
   * @param now monotonic milliseconds, the clock of all leases on this node
   * @param running milliseconds of a clock that stops while the agent is paused
   */
  constructor(state: ClusterState, ports: ClusterPorts, now: () => number, running = runningMs) {
    this.state = state;
    this.#ports = ports;
    this.#now = now;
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
   * Takes an event. Events that effects cause while they run wait for their turn: then it returns false, and
   * also while a vote is on its way to the disk; true when all is carried out.
   */
  dispatch(event: ClusterEvent): boolean {
    this.#events.add(event, this.#now());
    if (this.#running) return false;
    this.#run();
    return this.#effects.isEmpty;
  }

  /** The time at which the next tick is needed. */
  get wakeAt(): number {
    const { state } = this;
    this.#deadline ??= Math.min(wakeAt(state), state.now + tickPeriod(state));
    return Math.min(this.#deadline, this.#events.dueAt, this.#effects.dueAt);
  }

  /** For how long a vote has been on its way to the disk, milliseconds. */
  get waitsFor(): number {
    return this.#effects.waitsFor;
  }

  /** Whether a vote takes so long that it may take for ever. */
  get stalls(): boolean {
    return this.#effects.stalls;
  }

  #run(): void {
    this.#running = true;
    try {
      this.#giveUp();
      this.#reportStall();
      this.#effects.drain();
      for (let batch; (batch = this.#events.take(this.#now())) !== null;) {
        this.#deadline = null;
        for (const effect of step(this.state, this.#now(), ...batch)) this.#effects.add(effect);
        this.#effects.drain();
        for (const move of this.failovers.observe(this.state, Date.now())) {
          this.#ports.note(moveNote(move));
        }
      }
    } finally {
      this.#running = false;
    }
  }

  /** Whoever starts the agent again finds the disk hanging at the start. */
  #giveUp(): void {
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
      await this.#ports.persist(records);
      this.#events.add({ type: "voted", took: this.#effects.durable() }, this.#now());
      if (!this.#running) this.#run();
      this.#ports.voted();
    } catch (error) {
      this.#ports.failed(error);
    }
  }

  /** Whatever an effect waits for, the heartbeats wait too: why a node was late is worth a line. */
  #timed(effect: PromptEffect): void {
    const began = this.#now();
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
        return ports.search(effect.group);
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
        return ports.order(effect.volume, effect);
      case "record":
        return ports.record(effect.group, effect.record);
      case "warmUp":
        return ports.warmUp(effect.group);
      case "start":
        return ports.start(effect.group, effect.record, effect.part);
      case "stop":
        return ports.stop(effect.group, effect.epoch, effect.forced);
      case "lease":
        return ports.lease(
          effect.group,
          effect.epoch,
          effect.until,
          effect.kept,
          effect.forVolumes,
        );
      case "suspend":
        return ports.suspend(effect.group);
      case "resume":
        return ports.resume(effect.group);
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
        return ports.enforceLeases(effect.on);
      case "config":
        return ports.config(effect.config);
      case "shutdownDone":
        return ports.shutdownDone();
      case "note":
        return ports.note(effect.note);
    }
  }
}
