/**
 * Applies faults to a simulated cluster and repairs them. The injector uses no randomness, so the
 * same faults at the same times in the same world give the same result, whether they were generated
 * or read from a list.
 */
import type { GroupRecord } from "../../protocol/messages.ts";
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import { healthProblem, isFaultFree, isRetired, settledVariant } from "../checks/health.ts";
import { SplitBrainWatch } from "../checks/split_brain_watch.ts";
import { hasNode } from "../ground/configuration.ts";
import type { Machine } from "../machine/machine.ts";
import { restartInPlace } from "../machine/restart.ts";
import { GOOD_READINGS } from "../machine/sensors.ts";
import type { World } from "../world.ts";
import { describeFault, type Duration, type Fault, type TimedFault, type Undo } from "./faults.ts";
import { chooseReplica, copyFile, refusalOfPush, restartForFile, settleSizes } from "./files.ts";
import { harmHost, isHostFault, plugAll } from "./host_faults.ts";
import { currentProtocol, startAll, startAllWhenStopped } from "./late_starts.ts";
import { isRestoreDetectable, mayLoseVoterState, originalOf } from "./state_loss.ts";
import { disturb } from "./network_faults.ts";
import { changeDisk, isOutdated } from "./replaced_disks.ts";
import { harmStore } from "./store_faults.ts";
import { harmBlock, orderRepair, orderScrub, writeBlock } from "./block_faults.ts";
import { runCopyCommand } from "./copy_faults.ts";

/** The number of deadtimes from the end of the fault phase to the last repair. */
export const REPAIR_TIME = 12;

type Restart = Extract<
  Fault,
  { fault: "kill" | "power" | "fuse" | "shutdown" | "upgrade" | "voterLoss" | "voterRestore" }
>;

/** Carries out faults, and repairs them. */
export class Injector {
  readonly #world: World;
  #over = false;
  /** The index of the configuration variant that all nodes get in the end. */
  #settled = 0;
  /**
   * True after a fault that the cluster only has to survive as a single failure, until it is
   * healthy again.
   */
  #single = false;
  /** The faults that were applied. */
  readonly done: TimedFault[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  /**
   * True while further faults are suppressed because the cluster is recovering from a single
   * failure.
   */
  get waits(): boolean {
    return this.#single;
  }

  /** Starts checking periodically whether the cluster has recovered from a single failure. */
  start(): void {
    const look = () => {
      if (this.#over) return;
      if (this.#single && healthProblem(this.#world) === null) this.#single = false;
      this.#after(this.#world.options.deadtime / 3, look);
    };
    look();
  }

  /** Schedules each fault for its recorded time. */
  play(faults: readonly TimedFault[]): void {
    for (const { at, ...fault } of faults) {
      this.#world.schedule.after(at - this.#world.now, () => this.inject(fault as Fault));
    }
  }

  /**
   * Applies a fault now. It is skipped if it is not possible, such as killing an agent that is
   * down.
   */
  inject(fault: Fault): void {
    if (this.#over || (this.#single && fault.fault !== "pardon")) return;
    if (!this.#isPossible(fault)) return;
    this.done.push({ at: this.#world.now, ...fault });
    this.#world.say("sim", () => `... ${describeFault(fault)}`);
    this.#world.severedAlone = null;
    this.#apply(fault);
  }

  /** Repairs all faults and ignores any further ones. */
  stop(): void {
    this.#over = true;
    const { machines, network, options, variants } = this.#world;
    const protocol = currentProtocol(this.#world);
    this.#settled = settledVariant(this.#world);
    this.#world.say("sim", () => "=== all faults are repaired");
    network.heal();
    this.#world.fences.lost.clear();
    for (const machine of machines.filter((each) => !isRetired(this.#world, each))) {
      if (options.lasting) machine.sensors.set(GOOD_READINGS);
      machine.fuse = -1;
      machine.release();
      machine.voteDisk.latency = null;
      machine.broken.clear();
      machine.sensors.inUse.clear();
      Object.assign(machine.ailment, { fails: 0, hangs: 0, lies: 0 });
      const isNamed = hasNode(variants[this.#settled]!, machine.name);
      const isOld = isNamed && machine.isOlderThan(protocol);
      machine.upgrade(isOld ? protocol : 1);
      if (isNamed && machine.variant !== this.#settled) machine.replaceFile(this.#settled);
      let failed = isOld;
      for (const [volume, disk] of machine.disks) {
        failed ||= disk.failing !== 0 || isDiskless(machine, volume);
        disk.repair();
      }
      if (failed && machine.agent !== null) machine.kill(false);
      if (machine.agent === null) machine.startAfter(options.deadtime / 10);
    }
    settleSizes(this.#world);
    restartForFile(this.#world);
    // Start agents again later, because some are still shutting down.
    this.#after(3 * options.deadtime, () => startAll(this.#world));
    this.#after(8 * options.deadtime, () => startAllWhenStopped(this.#world));
    this.#after(4 * options.deadtime, () => this.#cleanUp());
    this.#after(REPAIR_TIME * options.deadtime, () => this.#cleanUp());
  }

  #isPossible(fault: Fault): boolean {
    const up = this.#machineOf(fault).agent !== null || !("node" in fault);
    switch (fault.fault) {
      case "start":
        return !up;
      case "power":
      case "selfFence":
        return up && this.#takePower();
      case "voterLoss":
        // In a two-node cluster, only the peer still has the state, so no other fault may occur.
        if (this.#world.options.mode !== "majority") return up && this.#beginSingle();
        return up && mayLoseVoterState(this.#world, fault.node);
      case "voterRestore":
        if (!up || !isRestoreDetectable(this.#world, fault)) return false;
        // A two-node cluster must be healthy, because the peer has no copy of what a solo node has
        // decided.
        return this.#world.options.mode === "majority"
          ? mayLoseVoterState(this.#world, fault.node)
          : this.#beginSingle();
      case "diskLoss":
        return up && this.#beginSingle();
      case "diskRestore":
        return up && isOutdated(this.#machineOf(fault), fault.volume) && this.#beginSingle();
      case "diskCopy":
        return up && originalOf(this.#world, fault) !== undefined && this.#beginSingle();
      case "enlarge":
        return this.#machineOf(fault).disks.get(fault.volume)!.place.configuredSize < fault.size;
      case "command":
        // A confirmation that a node is off must be true, even when a minimized list of faults is
        // replayed.
        if (fault.command.type !== "confirmOff") return up;
        return up && this.#world.machine(fault.command.node).agent === null;
      default:
        return up;
    }
  }

  #apply(fault: Fault): void {
    const [{ deadtime }, machine] = [this.#world.options, this.#machineOf(fault)];
    switch (fault.fault) {
      case "start":
        return machine.start();
      case "kill":
      case "power":
      case "fuse":
      case "shutdown":
      case "upgrade":
      case "voterLoss":
      case "voterRestore":
        return this.#restart(machine, fault);
      case "restart":
        return restartInPlace(machine.agent!, () => this.#start(machine, fault.down));
      case "cut":
      case "narrow":
      case "weather":
        return disturb(this.#world.network, fault, this.#undo);
      case "heal":
        if (fault.routes.length === 0) plugAll(this.#world);
        return disturb(this.#world.network, fault, this.#undo);
      case "reset":
        return machine.agent?.volumes.get(fault.volume)?.plane?.resetConnection(deadtime);
      case "pause": {
        const { main, worker } = machine;
        const threads = { both: [main, worker], main: [main], worker: [worker] }[fault.threads];
        return machine.hold(threads, fault.for);
      }
      case "resume":
        return machine.release();
      case "freeze":
        return machine.freeze(fault.for);
      case "slowVotes":
        machine.voteDisk.latency = fault.latency;
        return this.#undo(fault.for, () => machine.voteDisk.latency = null);
      case "command":
        return this.#sendCommand(machine, fault.command);
      case "file":
        return machine.replaceFile(fault.variant);
      case "enlarge":
        return machine.enlarge(fault.volume, fault.size);
      case "wallJump":
        machine.wallOffset += fault.by;
        return;
      case "pardon":
        return this.#cleanUp();
      case "edit":
        return copyFile(this.#world, fault);
      default:
        if (isHostFault(fault)) return harmHost(this.#world, machine, fault, this.#undo);
        return this.#applyToStorage(machine, fault);
    }
  }

  #applyToStorage(machine: Machine, fault: Fault): void {
    switch (fault.fault) {
      case "slowDisk":
      case "diskError":
      case "diskHang":
        return this.#applyDiskFault(machine, fault);
      case "store":
        return harmStore(machine, fault, this.#undo);
      case "badSector":
      case "rot":
        return harmBlock(this.#world, fault, this.#undo);
      case "write":
        return writeBlock(this.#world, fault);
      case "scrub":
        return orderScrub(machine, fault.volume);
      case "snapshot":
      case "rollback":
      case "backup":
        return runCopyCommand(this.#world, fault);
      case "repair":
        return orderRepair(this.#world, fault.node, fault.volume, fault.order);
      case "diskLoss":
      case "diskCopy":
      case "diskBackup":
      case "diskRestore":
        return changeDisk(this.#world, machine, fault);
    }
  }

  /** Applies a fault that ends the agent, and schedules its restart. */
  #restart(machine: Machine, fault: Restart): void {
    const { options, fences } = this.#world;
    if (options.lasting && fault.down === null) fences.lost.add(machine.name);
    switch (fault.fault) {
      case "kill":
      case "power":
        machine.kill(fault.fault === "power");
        return this.#start(machine, fault.down);
      case "fuse":
        return machine.scheduleCrash(fault.effects, () => {
          this.#start(machine, fault.down);
          return fault.power && this.#takePower();
        });
      case "shutdown":
        return this.#shutdown(machine, fault.down, fault.reboot);
      case "upgrade":
        machine.upgrade(fault.newest);
        return this.#shutdown(machine, fault.down, false);
      case "voterLoss":
        this.#world.say(machine.name, () => "--- the voter's state is lost");
        machine.kill(false);
        machine.loseVoter(fault.rot);
        return machine.startAfter(fault.down);
      case "voterRestore":
        machine.kill(false);
        machine.restoreVoter(fault.share);
        return machine.startAfter(fault.down);
    }
  }

  /** Switches to the weaker guarantees for a group, because a forced command may lose its data. */
  #forced(group: string): void {
    const world = this.#world;
    world.survivors ??= new SplitBrainWatch(world);
    world.survivors.forced = true;
    const { resources } = world.file.groups.find(({ name }) => name === group)!;
    for (const each of resources) {
      if (each.kind === "volume") world.survivors.servedTwice.add(each.volume);
    }
  }

  /**
   * Begins a single failure and suppresses other faults. Returns false if the cluster is not
   * healthy.
   */
  #beginSingle(): boolean {
    if (!isFaultFree(this.#world)) return false;
    this.#single = true;
    return true;
  }

  /**
   * Whether the option `power` allows a power failure now. In mode `single`, this also suppresses
   * other faults.
   */
  #takePower(): boolean {
    const { power } = this.#world.options;
    if (power === "none") return false;
    if (power === "many") return true;
    if (!isFaultFree(this.#world)) return false;
    this.#single = true;
    return true;
  }

  /**
   * Schedules a start of the agent. It is skipped after the final repair, which starts all agents
   * itself.
   */
  #start(machine: Machine, delay: Duration): void {
    if (delay === null) return;
    this.#after(delay, () => {
      if (machine.agent === null && !this.#over) machine.start();
    });
  }

  #shutdown(machine: Machine, down: Duration, reboot: boolean): void {
    const agent = machine.agent!;
    machine.onMain(() => agent.dispatch({ type: "shutdown" }));
    if (down === null) return;
    const again = () =>
      this.#after(down, () => {
        if (this.#over) return;
        if (machine.agent === agent) return again();
        if (machine.agent !== null) return;
        if (reboot) machine.rebooted();
        machine.start();
      });
    again();
  }

  #applyDiskFault(
    machine: Machine,
    fault: Extract<Fault, { fault: "slowDisk" | "diskError" | "diskHang" }>,
  ): void {
    const disk = machine.disks.get(fault.volume);
    if (disk === undefined) return;
    this.#world.harms.add(`${machine.name} volume ${fault.volume}`, fault.for);
    if (fault.fault === "slowDisk") {
      disk.latency = fault.latency;
      return this.#undo(fault.for, () => disk.latency = [0.05, 0.5]);
    }
    if (fault.fault === "diskHang") disk.hangs = true;
    else {
      disk.failing = fault.errno;
      disk.onlyReads = fault.reads === true;
      this.#world.integrity.diskFails(disk);
      const plane = this.#world.planeOf(machine.name, fault.volume);
      if (fault.writeback) plane?.turn(() => plane.loseWriteback(fault.errno));
    }
    this.#undo(fault.for, () => {
      if (fault.fault === "diskHang") disk.hangs = false;
      else disk.failing = 0;
      // A failed disk is reattached only when the agent restarts.
      if (!isDiskless(machine, fault.volume)) return;
      machine.kill(false);
      this.#start(machine, this.#world.options.deadtime);
    });
  }

  /**
   * Acts as an administrator who ends maintenance and standby modes, pushes the final configuration
   * and cleans up all groups.
   */
  #cleanUp(): void {
    const { machines, file, variants, options } = this.#world;
    const settled = variants[this.#settled]!;
    const those = machines.filter(({ name }) => hasNode(settled, name));
    const first = those.find(({ agent }) => agent !== null && !agent.over);
    if (first === undefined) return;
    this.#sendCommand(first, { type: "maintenance", on: false, force: true });
    if (those.every(({ variant }) => variant === this.#settled)) {
      this.#sendCommand(first, { type: "push", hash: settled.hash });
    }
    // A push that adds a volume to a group can ask the administrator to move the group to its data.
    const waits = those.map(({ agent }) => agent?.state.transition.waitsFor).join();
    const advice = /"bascule move (\S+) (\S+)"/.exec(waits);
    if (advice) this.#sendCommand(first, { type: "move", group: advice[1]!, to: advice[2]! });
    for (const { name } of those) {
      this.#sendCommand(first, { type: "standby", node: name, on: false });
    }
    for (const group of file.groups) {
      const { name } = group;
      const chosen = chooseReplica(this.#world, group);
      if (chosen !== undefined) this.#sendCommand(chosen, { type: "promote", group: name });
      this.#sendCommand(first, { type: "cleanup", group: name });
      if (options.weights.stopGroup > 0) this.#sendCommand(first, { type: "start", group: name });
      this.#promoteAnother(name);
    }
  }

  /**
   * Promotes another replica if a forced promotion has not started the group, which happens when
   * the chosen replica is Inconsistent.
   */
  #promoteAnother(group: string): void {
    const { machines, registers } = this.#world;
    const owner = (registers.newest(`group:${group}`) as GroupRecord | undefined)?.owner;
    // Incarnation 0 marks the initial record of a new era, in which no agent has taken the group
    // yet.
    if (owner?.incarnation !== 0) return;
    const another = machines.find(({ name, disks }) => name !== owner.node && disks.size > 0);
    if (another !== undefined) this.#sendCommand(another, { type: "promote", group });
  }

  #sendCommand(machine: Machine, command: OperatorCommand): void {
    const { agent } = machine;
    if (agent === null) return;
    if (command.type === "promote") this.#forced(command.group);
    const beginsEra = command.type === "confirmOff" && !agent.state.pair.joint &&
      this.#world.file.cluster.quorum === "fencing" && this.#world.file.volumes.length === 0;
    if (command.type === "forceQuorum" || beginsEra) {
      for (const { name } of this.#world.file.groups) this.#forced(name);
    }
    if (command.type === "confirmOff") this.#world.machine(command.node).guards.clear();
    const answered = (error: string | null) => {
      this.#world.say("sim", () => `... ${command.type}: ${error ?? "done"}`);
      const [, named] = /Run "bascule config push" on (\S+)$/.exec(error ?? "") ?? [];
      if (named) this.#after(0, () => this.#sendCommand(this.#world.machine(named), command));
    };
    machine.onMain(() => {
      const refusal = command.type === "push" ? refusalOfPush(agent, command.hash) : null;
      if (refusal === null) agent.command(command, answered);
      else answered(refusal);
    });
  }

  /**
   * Returns the machine that the fault names or, if it names none, the first with a running agent.
   */
  #machineOf(fault: Fault): Machine {
    const { machines } = this.#world;
    if ("node" in fault && fault.node !== undefined) return this.#world.machine(fault.node);
    return machines.find(({ agent }) => agent !== null && !agent.over) ?? machines[0]!;
  }

  readonly #undo: Undo = (after, action) => {
    if (after === null) return;
    this.#after(after, () => {
      if (!this.#over) action();
    });
  };

  #after(delay: number, action: () => void): void {
    this.#world.schedule.after(delay, action);
  }
}

function isDiskless({ agent }: Machine, volume: string): boolean {
  return agent?.volumes.get(volume)?.plane?.state.disk === "Diskless";
}
