/**
 * A simulated machine: its clock, its persistent state and its agent, if one is running. The agent
 * has a main thread and a volume thread, which can be paused together or separately. Both end when
 * the agent is killed, which can happen between any two effects of either thread.
 */
import type { Frame, ProtocolRange, SeenVotes, VoterLogRecord } from "../../protocol/messages.ts";
import { copiedVoter } from "../../cluster/voters/copied_voter.ts";
import type { Config } from "../../config/types.ts";
import { SeededRandom } from "../ground/seeded_random.ts";
import { beforeNewGroup, hasNode } from "../ground/configuration.ts";
import { Violation } from "../ground/violation.ts";
import { corruptedLog, truncatedLog } from "../hardware/damaged_logs.ts";
import type { Disk } from "../hardware/disk.ts";
import { Agent } from "./agent.ts";
import type { AgentHost, AgentWorld } from "./agent_host.ts";
import { Guards, type GuardWorld } from "./guards.ts";
import { KeptConfig } from "./kept_config.ts";
import { Sensors } from "./sensors.ts";
import type { Breakage, ServiceFaults } from "./service.ts";
import { Thread } from "./thread.ts";

/** The parts of the simulated world that a machine uses. */
export interface MachineWorld extends AgentWorld, GuardWorld {
  /** Checks that no group runs twice. It is called after every action on a main thread. */
  checkOneOwner(): void;
  readonly machines: readonly Machine[];
}

/** The wall-clock time at the start of a simulation, in milliseconds. */
const WALL = 1.8e12;

/** The delay before an agent that exited with an error is restarted, in milliseconds. */
const RESTART = 1000;

/** Thrown to unwind the stack when the agent is killed in the middle of an action. */
class Killed extends Error {}

/** One machine with its clock, disks, and agent, if one runs. */
export class Machine {
  readonly world: MachineWorld;
  readonly name: string;
  readonly index: number;
  readonly witness: boolean;
  /** The replicas' disks, keyed by volume name. */
  readonly disks: Map<string, Disk>;
  /** The latest backup of each disk, keyed by volume name. */
  readonly backups = new Map<string, Disk>();
  /** A counter that gives each new or copied disk of this machine a unique number. */
  diskCount: number;
  /** The speed of the machine's clock, which shows offset + rate × simulated time. */
  readonly rate: number;
  #offset: number;
  /** The simulated time at which the clock stopped, or null while it runs. */
  #frozenAt: number | null = null;
  /**
   * The time until which the machine may mistake an expired lease for a valid one, because its
   * clock was stopped.
   */
  staleUntil = -Infinity;
  voterLog: VoterLogRecord[] = [];
  /**
   * The disk that stores votes. Its latency is a range in milliseconds, or null if writes are
   * instantaneous.
   */
  readonly voteDisk: { latency: readonly [number, number] | null; readonly random: SeededRandom };
  /** The persistent record of how many votes each other voter was seen to have cast. */
  seenVotes: Readonly<Record<string, SeenVotes>> = {};
  knownFiles: AgentHost["knownFiles"] = { ran: [], reservations: [] };
  readonly keptConfig: KeptConfig = new KeptConfig();
  /**
   * The persisted length of a granted hold in milliseconds, which the voter must honour after a
   * restart.
   */
  keptHold = 0;
  readonly guards: Guards = new Guards(this);
  readonly sensors: Sensors = new Sensors(this);
  /** True if the voter's state was restored from a backup and the voter has not found out yet. */
  restored = false;
  #voters = 0;
  /**
   * The persistent incarnation counter. The wall clock is its lower bound, so that numbers are not
   * reused if it is lost.
   */
  incarnation = 0;
  /** The error of the wall clock, in milliseconds. */
  wallOffset = 0;
  /** The index of the configuration variant in this machine's file. */
  variant = 0;
  /** The protocol versions that the installed program supports. */
  speaks: ProtocolRange = { least: 1, newest: 1 };
  #boots = 1;
  #thaw: () => void = () => {};
  agent: Agent | null = null;
  /** The most recent agent process, even if it has ended. */
  lastRun: Agent | null = null;
  /** By incarnation, the configuration with which each earlier agent process has ended. */
  readonly formerFiles = new Map<number, Config>();
  /** The current fault rates of this machine's services. */
  readonly ailment: ServiceFaults = { fails: 0, hangs: 0, lies: 0 };
  readonly broken = new Map<string, Breakage>();
  readonly main = new Thread();
  readonly worker = new Thread();
  /** The number of effects until the agent is killed, or -1 if no crash is scheduled. */
  fuse = -1;
  #blown: () => boolean = () => false;

  constructor(world: MachineWorld, index: number, rate: number, disks: Map<string, Disk>) {
    const node = world.nodes[index]!;
    this.world = world;
    this.index = index;
    this.name = node.name;
    this.witness = node.witness;
    this.rate = rate;
    this.#offset = 5000 * (index + 1);
    this.disks = disks;
    const random = SeededRandom.named(world.options.seed, `votes of ${node.name}`);
    this.voteDisk = { latency: null, random };
    this.diskCount = disks.size;
    this.variant = world.variants.findIndex((each) => hasNode(each, node.name));
  }

  /** The time on this machine's clock, in milliseconds. */
  get now(): number {
    return this.#offset + this.rate * (this.#frozenAt ?? this.world.now);
  }

  /** The voter's ID, which changes whenever it starts without state. */
  get voterId(): string {
    return `${this.name}-${this.#voters}`;
  }

  get bootId(): string {
    return `${this.name}-boot-${this.#boots}`;
  }

  /** The configuration that a starting agent reads. */
  protected configuration(): Config {
    const { variants, now, options: { newGroup, deadtime, keepsConfig } } = this.world;
    const file = variants[this.variant]!;
    const config = keepsConfig ? this.keptConfig.select(file) : file;
    return newGroup && now <= deadtime ? beforeNewGroup(config) : config;
  }

  start(): void {
    if (this.agent !== null) throw new Error(`the agent on ${this.name} is already running`);
    if (copiedVoter(this.voterLog, this.name, this.world.nodes) !== null) this.voterLog = [];
    if (this.voterLog.length === 0) this.#voters++;
    this.fuse = -1;
    this.main.waiting = [];
    this.worker.waiting = [];
    this.main.heldUntil = 0;
    this.worker.heldUntil = 0;
    const former = this.lastRun?.state;
    if (former) this.formerFiles.set(former.self.incarnation, former.pushed);
    const agent = this.#newAgent();
    this.agent = this.lastRun = agent;
    this.world.say(this.name, () => `--- agent started (incarnation ${this.incarnation})`);
    this.onMain(() => agent.begin());
    const { variants, options: { newGroup, keepsConfig } } = this.world;
    const isKept = keepsConfig && agent.state.pushed.hash !== variants[this.variant]!.hash;
    if (newGroup || isKept) this.replaceFile(this.variant);
  }

  /** Starts the agent after `delay` milliseconds, unless it is already running by then. */
  startAfter(delay: number): void {
    this.world.schedule.after(delay, () => {
      if (this.agent === null) this.start();
    });
  }

  #newAgent(): Agent {
    try {
      this.incarnation = Math.max(this.incarnation + 1, this.#floor());
      return new Agent(this, this.incarnation, this.configuration(), this.speaks);
    } catch (error) {
      throw this.#broken(error);
    }
  }

  /**
   * The lower bound of the next incarnation. It is derived from the wall clock, as in the daemon,
   * only where that can matter, because small numbers are easier to read.
   */
  #floor(): number {
    const { options, now } = this.world;
    if (this.incarnation > 0 && options.weights.wallJump === 0) return 0;
    if (this.#voters === 1 && this.incarnation === 0 && options.weights.wallJump === 0) return 0;
    return Math.floor((WALL + now + this.wallOffset) / 1000);
  }

  #broken(error: unknown): Violation {
    const what = error instanceof Error ? error.stack ?? error.message : String(error);
    return new Violation("exception", `${this.name} at ${this.world.now.toFixed(1)} ms: ${what}`);
  }

  /** Kills the agent. With `power`, the machine also loses power. */
  kill(power: boolean): void {
    const { agent } = this;
    this.world.say(this.name, () => power ? "--- power lost" : "--- agent killed");
    this.agent = null;
    this.#thaw();
    this.fuse = -1;
    this.main.waiting = [];
    this.worker.waiting = [];
    agent?.crashed(power);
    for (const disk of this.disks.values()) disk.crash(power);
    this.guards.orphan(false);
    if (power) this.rebooted();
  }

  /** Erases the voter's disk or, if `rot` is given, flips one bit at that fraction of its log. */
  loseVoter(rot: number | null): void {
    this.voterLog = rot === null ? [] : corruptedLog(this.voterLog, rot);
    if (rot !== null) return;
    this.incarnation = 0;
    this.keptConfig.forget();
    this.knownFiles = { ...this.knownFiles, ran: [], supersededBy: {} };
  }

  /** Copies the voter state of another machine, as cloning that machine would. */
  cloneVoter(original: Machine): void {
    this.voterLog = [...original.voterLog];
  }

  /** Restores the voter's log from a backup that has this fraction of its records. */
  restoreVoter(share: number): void {
    this.voterLog = truncatedLog(this.voterLog, share);
    this.restored = true;
  }

  /**
   * Ends the agent and discards its voter state, after the other voters have shown that state to be
   * outdated.
   */
  forget(): never {
    this.fail("the voter's state is outdated", () => {
      this.voterLog = [];
      this.restored = false;
    });
  }

  /**
   * Ends the agent with an error, calls `meanwhile`, and schedules a restart as the service manager
   * would.
   */
  fail(why: string, meanwhile: () => void = () => {}): never {
    this.world.say(this.name, () => `--- ${why}`);
    this.kill(false);
    meanwhile();
    this.startAfter(RESTART);
    throw new Killed();
  }

  /** Called when the agent has exited cleanly. */
  ended(): void {
    this.world.say(this.name, () => "--- agent exited");
    this.guards.orphan(true);
    this.agent = null;
    this.main.waiting = [];
    this.worker.waiting = [];
    // A shutdown that timed out leaves writes in flight. They take effect now or never, because the
    // kernel keeps the disk locked until they have ended.
    for (const disk of this.disks.values()) disk.crash(false);
  }

  /** Replaces the configuration file with another variant, and notifies the agent immediately. */
  replaceFile(variant: number): void {
    this.variant = variant;
    const { agent } = this;
    if (agent !== null) this.onMain(() => agent.fileChanged(this.world.variants[variant]!));
  }

  /** Increases the configured size of a volume, and notifies the agent immediately. */
  enlarge(volume: string, size: number): void {
    this.disks.get(volume)!.place.configuredSize = size;
    const shell = this.agent?.volumes.get(volume);
    this.onMain(() => shell?.order({ type: "resize", size }));
  }

  /** Whether the installed program is too old for this protocol version. */
  isOlderThan(version: number): boolean {
    return this.speaks.newest < version;
  }

  /**
   * Installs a program that supports protocol versions up to `newest`. It takes effect at the next
   * start.
   */
  upgrade(newest: number): void {
    if (this.isOlderThan(newest)) this.speaks = { ...this.speaks, newest };
  }

  /** Records a reboot, which ends all guards and changes the boot ID. */
  rebooted(): void {
    this.guards.clear();
    this.#boots++;
  }

  /**
   * Schedules a crash after this number of effects. At that moment, `blown` is called and returns
   * whether the power fails too.
   */
  scheduleCrash(effects: number, blown: () => boolean): void {
    this.fuse = effects;
    this.#blown = blown;
  }

  /** Must be called before each effect. If a crash is due, it kills the agent and throws. */
  effect(): void {
    if (this.fuse < 0 || this.fuse-- > 0) return;
    this.kill(this.#blown());
    throw new Killed();
  }

  /** Runs an action on the main thread, or queues it while that thread is paused. */
  onMain(action: () => void): void {
    this.#on(this.main, action);
  }

  /** Runs an action on the volume's thread, or queues it while that thread is paused. */
  onWorker(action: () => void): void {
    this.#on(this.worker, action);
  }

  /** Pauses threads for this duration or, if it is null, until they are released. */
  hold(threads: readonly Thread[], milliseconds: number | null): void {
    const { agent } = this;
    const until = milliseconds === null ? Infinity : this.world.now + milliseconds;
    for (const thread of threads) thread.heldUntil = Math.max(thread.heldUntil, until);
    if (milliseconds === null) return;
    this.world.schedule.after(milliseconds, () => {
      if (this.agent !== agent) return;
      for (const thread of threads) this.#resume(thread);
    });
  }

  /**
   * Stops the whole machine, including its clock, like a paused virtual machine. For up to one
   * lease period afterwards, it may wrongly believe that it still owns its groups.
   */
  freeze(milliseconds: number): void {
    if (this.#frozenAt !== null) return;
    const { world, agent } = this;
    this.#frozenAt = world.now;
    const until = world.now + milliseconds;
    const lease = world.config.cluster.deadtime / this.rate;
    this.staleUntil = Math.max(this.staleUntil, until + lease);
    const thaw = () => {
      if (this.#frozenAt === null) return;
      this.#offset -= this.rate * (world.now - this.#frozenAt);
      this.#frozenAt = null;
    };
    world.schedule.after(milliseconds, thaw);
    this.#thaw = thaw;
    if (agent !== null) this.hold([this.main, this.worker], milliseconds);
  }

  /** Whether the clock is stopped, or was stopped less than a lease period ago. */
  get stale(): boolean {
    return this.#frozenAt !== null || this.world.now < this.staleUntil;
  }

  /** Ends any pause or freeze immediately. */
  release(): void {
    if (this.#frozenAt !== null) {
      this.staleUntil = this.world.now + this.world.config.cluster.deadtime / this.rate;
    }
    this.#thaw();
    for (const thread of [this.main, this.worker]) {
      // Keep the end time of the pause, so that `isAwake` stays false until the core has read the
      // clock again.
      thread.heldUntil = Math.min(thread.heldUntil, this.world.now);
      this.#resume(thread);
    }
  }

  #resume(thread: Thread): void {
    if (this.world.now < thread.heldUntil) return;
    const { waiting } = thread;
    thread.waiting = [];
    for (const action of waiting) this.#on(thread, action);
  }

  #on(thread: Thread, action: () => void): void {
    const { agent, world } = this;
    if (agent === null) return;
    if (world.now < thread.heldUntil) {
      thread.waiting.push(action);
      return;
    }
    try {
      action();
    } catch (error) {
      if (error instanceof Violation) throw error;
      if (!(error instanceof Killed)) throw this.#broken(error);
      return;
    }
    if (thread === this.main) world.checkOneOwner();
  }

  /** Delivers a datagram to the agent. */
  receive(link: number, frame: Frame): void {
    const { agent } = this;
    if (agent === null) return;
    this.onMain(() => agent.dispatch({ type: "frame", link, frame }));
  }

  /** How the services of a group fail at present, if they do. */
  breakageOf(group: string): Breakage | undefined {
    const how = this.broken.get(group);
    if (how !== "dependent") return how;
    const needed = this.configuration().groups[0]!.name;
    return this.world.machines.some((each) => each.runs(needed)) ? undefined : how;
  }

  /** Whether all resources of the group are running on this machine. */
  runs(group: string): boolean {
    return this.holdsAddress(group) && (this.agent?.groups.get(group)?.isUp ?? false);
  }

  /**
   * Whether the machine's resources can answer clients. They cannot during a pause, nor afterwards
   * until the core has run a step, because the lifetime of the addresses has expired meanwhile.
   */
  get isAwake(): boolean {
    const { agent, main, world } = this;
    return agent !== null && world.now >= main.heldUntil && agent.steppedAt >= main.heldUntil;
  }

  /** Whether this machine currently responds on a group's address. */
  holdsAddress(group: string): boolean {
    return this.isAwake && this.agent!.holdsAddress(group);
  }
}
