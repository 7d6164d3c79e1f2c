/**
 * Checks a two-node cluster: which agent process may continue without its peer, as `docs/quorum.md`
 * promises, and whether fencing removes the last good replica.
 */
import { ownVolumes } from "../../config/constraints/volume_sets.ts";
import type { GroupRecord, LogEvent } from "../../protocol/messages.ts";
import { view } from "../../cluster/view.ts";
import { Violation } from "../ground/violation.ts";
import type { Agent } from "../machine/agent.ts";
import type { Machine } from "../machine/machine.ts";
import { areInContact, clusterOf, isClearCut, isGoodReplica } from "./contact.ts";
import type { CheckedWorld } from "./split_brain_watch.ts";

/** A planned stop that began while both nodes were in contact. */
interface Departure {
  readonly leaver: Agent;
  readonly heir: Agent;
}

export class PairWatch {
  readonly #world: CheckedWorld;
  /** The agent processes that have at some point read every record together with their peer. */
  readonly #joint = new WeakSet<Agent>();
  #departure: Departure | null = null;
  /**
   * The last time at which something was slow, a fence failed or a node became joint. Fencing races
   * are not checked soon afterwards.
   */
  #unsettledAt = 0;

  constructor(world: CheckedWorld) {
    this.#world = world;
  }

  /** Handles an event that a node has logged. */
  noted(who: string, { rule }: LogEvent): void {
    const world = this.#world;
    const machine = world.machine(who);
    const peer = world.machines.find((each) => each !== machine);
    if (world.options.mode === "majority" || machine.agent === null || peer === undefined) return;
    const isSettled = isClearCut(world);
    if (!isSettled || rule === "joint" || rule === "fence-failed") this.#unsettledAt = world.now;
    if (!isSettled || !world.network.isIntact) this.#forgetDeparture();
    if (rule === "joint") this.#joint.add(machine.agent);
    if (rule === "shutdown") this.#departs(machine, peer);
    if (rule === "fence") this.#checkFence(machine, peer);
  }

  /** Whether the present run of a machine has been joint, and its peer has not decided alone since. */
  isJoint({ agent, name }: Machine): boolean {
    const solo = clusterOf(this.#world)?.solo ?? name;
    return agent !== null && solo === name && this.#joint.has(agent);
  }

  /**
   * Whether a machine may continue without its peer, because it may fence the peer or received its
   * vote in a planned stop.
   */
  mayGoOnAlone(machine: Machine): boolean {
    const { leaver, heir } = this.#departure ?? {};
    const inherits = heir === machine.agent && leaver?.machine.agent === null &&
      leaver.exitedCleanly && this.#world.options.mode === "fencing";
    return inherits || this.isJoint(machine);
  }

  /**
   * A planned stop that is disturbed before it completes does not guarantee that the peer can
   * continue.
   */
  #forgetDeparture(): void {
    if (!this.#departure?.leaver.exitedCleanly) this.#departure = null;
  }

  #departs(machine: Machine, peer: Machine): void {
    const world = this.#world;
    const leaver = machine.agent!;
    const isPlanned = this.isJoint(machine) && areInContact(world, machine, peer) &&
      isClearCut(world) && view(leaver.state, machine.now).quorum.votes === 2;
    this.#departure = isPlanned ? { leaver, heir: peer.agent! } : null;
  }

  /**
   * A node whose data depend on its peer must leave that peer the time to fence first. The order is a
   * violation only if the peer was able to do so.
   */
  #checkFence(machine: Machine, target: Machine): void {
    const world = this.#world;
    const { deadtime, fenceTrouble } = world.options;
    if (fenceTrouble > 0 || world.now - this.#unsettledAt < 4 * deadtime) return;
    if (!this.isJoint(target) || target.agent!.state.shutdown || world.survivors !== null) return;
    const holds = (holder: Machine, volumes: GroupRecord["volumes"]) =>
      Object.entries(volumes).every(([name, { upToDate }]) =>
        isGoodReplica(holder, name, upToDate)
      );
    const records = world.file.groups.filter((group) => ownVolumes(group).length > 0)
      .map(({ name }) => [name, world.registers.newest(`group:${name}`) as GroupRecord] as const);
    // If each node has the only good replica of something, either fence loses one.
    if (records.some(([, record]) => record === undefined || !holds(target, record.volumes))) {
      return;
    }
    const { replicas } = machine.agent!.state;
    for (const [, { volumes }] of records) {
      const lost = Object.keys(volumes).find((name) => replicas.get(name)?.disk === "Diskless");
      if (lost === undefined) continue;
      throw new Violation(
        "fence",
        `${machine.name} fences ${target.name}, which has the last good replica of ${lost}, at ` +
          `${world.now.toFixed(0)} ms`,
      );
    }
  }
}
