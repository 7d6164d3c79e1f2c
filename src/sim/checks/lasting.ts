/**
 * Checks liveness under faults that are not repaired, modelled on TigerBeetle's liveness mode. Time
 * passes until the cluster is stable. Meanwhile, every group that can run must run, accept writes
 * and stay on its node. At the end, no node may claim a quorum that it cannot use.
 */
import { view } from "../../cluster/view.ts";
import { ownVolumes } from "../../config/constraints/volume_sets.ts";
import type { GroupConfig } from "../../config/types.ts";
import { Violation } from "../ground/violation.ts";
import { areInContact, clusterOf, hasMajority, isClearCut } from "./contact.ts";
import { ableToRun, mustLeave, type Watched } from "./required_groups.ts";
import { isRetired, ownerOf } from "./health.ts";
import { attachedVolumes, isPrimaryGroup } from "../../config/constraints/shared.ts";

/**
 * The number of deadtimes for which a group that could run may be down. It covers `initdead`,
 * fencing and timeouts.
 */
const PATIENCE = 25;
/** The cluster is at rest when nothing has changed for this many deadtimes. */
const REST = 6;
/** A group flaps if it is started or resumed more often than this under the same faults. */
const MOST_STARTS = 5;
/** Deadtimes after which faults that were meant to end have ended, and the cluster must be at rest. */
const LIMIT = 200;

/**
 * Runs the simulation until the cluster is stable. Throws a `Violation` if liveness is violated
 * meanwhile.
 */
export function checkUnderLastingFaults(world: Watched): void {
  const { schedule, options: { deadtime } } = world;
  const began = world.now;
  const watches = world.file.groups.map((group) => new GroupWatch(world, group));
  let [faults, places, changedAt] = ["", "", began];
  while (world.now - changedAt < REST * deadtime) {
    schedule.run(world.now + deadtime / 8);
    const [faultsNow, placesNow] = [
      describeFaults(world),
      watches.map(({ place }) => place).join(),
    ];
    const isNew = faultsNow !== faults || !isClearCut(world);
    const waiting = watches.filter((watch) => !watch.look(isNew));
    if (isNew || placesNow !== places || waiting.length > 0) changedAt = world.now;
    [faults, places] = [faultsNow, placesNow];
    if (world.now - began < LIMIT * deadtime) continue;
    throw new Violation("flapping", `the cluster does not stabilize within ${LIMIT} × deadtime`);
  }
  checkQuorumClaims(world);
}

/** Changes whenever an agent begins or ends, or a route or a disk fails or is repaired. */
function describeFaults(world: Watched): string {
  const { machines } = world;
  return JSON.stringify(machines.map((machine) => [
    machine.agent?.state.self.incarnation,
    machine.sensors.readings,
    machines.map((other) => areInContact(world, machine, other)),
    [...machine.disks.values()].map(({ failing }) => failing),
  ]));
}

/** Checks the liveness of one group. */
class GroupWatch {
  readonly #world: Watched;
  readonly #group: GroupConfig;
  /** The time since which the group has been down although it could run. */
  #downSince: number | null = null;
  /** The time since which the group has stayed on its node under the current faults. */
  #placedAt = 0;
  /** The time since which the group has run on a node that checks or a lost network rule out. */
  #misplacedSince: number | null = null;
  #place = "";
  #starts = 0;

  constructor(world: Watched, group: GroupConfig) {
    this.#world = world;
    this.#group = group;
  }

  /** The nodes that have started the group, each with its epoch and whether it is frozen. */
  get place(): string {
    return this.#world.machines.flatMap(({ agent, name }) => {
      const group = agent?.state.groups.get(this.#group.name);
      const isActive = group !== undefined && group.phase !== "idle" &&
        group.lease.frozenSince === null;
      return isActive ? [`${name} in epoch ${group.epoch}`] : [];
    }).join(" and ");
  }

  /** Returns whether the group is in its required state. `isNew` means that the faults have changed. */
  look(isNew: boolean): boolean {
    const { now, options: { deadtime } } = this.#world;
    const { name } = this.#group;
    this.#countStarts(isNew);
    if (this.#isMisplaced(isNew)) return false;
    const able = ableToRun(this.#world, this.#group);
    const problem = able === undefined ? null : this.#problem();
    if (problem === null || isNew) this.#downSince = null;
    if (problem === null) return true;
    this.#downSince ??= now;
    if (now - this.#downSince < PATIENCE * deadtime) return false;
    const shown = view(able!.agent!.state, able!.now).groups.find((each) => each.name === name)!;
    throw new Violation(
      "P4",
      `${problem} from ${this.#downSince.toFixed(0)} to ${now.toFixed(0)} ms, although ` +
        `${able!.name} could serve it; ${able!.name} shows ${shown.state}: ${shown.why.why.text}`,
    );
  }

  #isMisplaced(isNew: boolean): boolean {
    const { now, options: { deadtime } } = this.#world;
    const { name } = this.#group;
    const owner = ownerOf(this.#world, name);
    const why = owner && mustLeave(this.#world, this.#group, owner);
    if (!why || isNew) this.#misplacedSince = null;
    if (!why) return false;
    this.#downSince = null;
    if (now - (this.#misplacedSince ??= now) < PATIENCE * deadtime) return true;
    throw new Violation("P4", `${name} stays on ${owner.name} although ${why}`);
  }

  #countStarts(isNew: boolean): void {
    const { place } = this;
    const { now } = this.#world;
    if (isNew) this.#starts = 0;
    if (isNew || place !== this.#place) this.#placedAt = now;
    if (place !== this.#place && place !== "") this.#starts++;
    this.#place = place;
    if (this.#starts <= MOST_STARTS) return;
    throw new Violation(
      "flapping",
      `${this.#group.name} has started ${this.#starts} times under the same faults, last on ` +
        `${place} at ${now.toFixed(0)} ms`,
    );
  }

  #problem(): string | null {
    const world = this.#world;
    const { name } = this.#group;
    const owner = ownerOf(world, name);
    if (owner === null) return `no node runs ${name}`;
    if (isPrimaryGroup(name)) return null;
    const paused = attachedVolumes(this.#group).find((volume) =>
      world.sharing.lastAnswer(owner.name, volume) < world.now - 3 * world.options.deadtime
    );
    if (paused !== undefined) return `${name} on ${owner.name} gets no answer from ${paused} (V7)`;
    const stuck = ownVolumes(this.#group).find((volume) =>
      world.history(volume).lastWrite < this.#placedAt
    );
    return stuck === undefined ? null : `${name} on ${owner.name} accepts no write to ${stuck}`;
  }
}

/** A node that shows a quorum must be able to get a decision from it. */
function checkQuorumClaims(world: Watched): void {
  // A survivor decides alone, and so does a node in an era that the others have not heard of.
  if (world.survivors !== null) return;
  for (const machine of world.machines) {
    const { agent, name, now } = machine;
    if (agent === null || hasMajority(world, machine) || clusterOf(world)?.solo === name) continue;
    // A node that was removed from the configuration is not told about the new voters.
    if (isRetired(world, machine)) continue;
    const { have, votes, expected } = view(agent.state, now).quorum;
    if (!have) continue;
    throw new Violation(
      "status",
      `${name} shows a quorum with ${votes} of ${expected} votes at ${world.now.toFixed(0)} ` +
        "ms, although it cannot reach a majority",
    );
  }
}
