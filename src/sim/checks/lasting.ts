/**
 * Checks liveness under faults that are not repaired, modelled on TigerBeetle's liveness mode. Time
 * passes until the cluster is stable. Meanwhile, every group that can run must run, accept writes
 * and stay on its node. At the end, no node may claim a quorum that it cannot use.
 */
import { PROBATION } from "../../cluster/groups/retries.ts";
import { view } from "../../cluster/view.ts";
import { ownVolumes } from "../../config/constraints/volume_sets.ts";
import { MAX_RETRY_PAUSE } from "../../protocol/failure.ts";
import { Violation } from "../ground/violation.ts";
import type { Machine } from "../machine/machine.ts";
import { areInContact, clusterOf, hasMajority, isClearCut, isObstructed } from "./contact.ts";
import { groupOn } from "./differing_files.ts";
import { FileWatch } from "./file_watch.ts";
import { ableToRun, isBrokenOn, mustLeave, type Watched } from "./required_groups.ts";
import { RetryWatch } from "./retry_watch.ts";
import { ShrinkWatch } from "./shrink_watch.ts";
import { isRetired, ownerOf } from "./health.ts";
import { attachedVolumes, isPrimaryGroup } from "../../config/constraints/shared.ts";

/** The deadtimes for which a group that could run may be down. They add up where they apply. */
const PATIENCE = {
  /** An operation that a fault interrupts: the timeouts of a volume and a stop, a lease and a start. */
  always: 10,
  /** Four turns of `fence_delay`. */
  fencing: 8,
  /** `attach_timeout`, or the wait for a group on an unresponsive node. */
  constraints: 5,
} as const;
/** The further milliseconds for which a group may be down if only a banned node can run it. */
const RETRY_TIME = MAX_RETRY_PAUSE + PROBATION.longest;
/** The further milliseconds for each turn that a node on which a service is still broken may have first. */
const TURN_TIME = 50_000;
/** The cluster is at rest when nothing has changed for this many deadtimes. */
const REST = 6;
/** A group flaps if it is started or resumed more often than this under the same faults. */
const MOST_STARTS = 5;
/** Deadtimes after which faults that were meant to end have ended, and the cluster must be at rest. */
const LIMIT = 200;

/** The deadtimes between two looks at the cluster. */
const STEP = 1 / 8;

/** Starts the checkers that must follow a world from its beginning. */
export function watchReadiness(world: Watched): void {
  const { schedule, options: { deadtime, theme } } = world;
  const shrinks = theme === "uplinks" ? new ShrinkWatch(world) : null;
  const files = world.options.edits > 0 ? new FileWatch(world) : null;
  const retries = new RetryWatch(world);
  const look = () => {
    retries.look();
    world.pair.look();
    shrinks?.look();
    files?.look();
    schedule.after(STEP * deadtime, look);
  };
  look();
}

/**
 * Runs the simulation through its last faults, which take `lead` milliseconds, and then until the
 * cluster is stable. Throws a `Violation` if liveness is violated meanwhile.
 */
export function checkUnderLastingFaults(world: Watched, lead: number): void {
  const { schedule, options: { deadtime } } = world;
  const began = world.now + lead;
  const watches: GroupWatch[] = [];
  let [faults, places, changedAt] = ["", "", began];
  while (world.now - changedAt < REST * deadtime) {
    schedule.run(world.now + STEP * deadtime);
    const added = [...world.groupNames].slice(watches.length);
    watches.push(...added.map((name) => new GroupWatch(world, name)));
    const [faultsNow, placesNow] = [
      describeFaults(world),
      watches.map(({ place }) => place).join(),
    ];
    const isNew = faultsNow !== faults;
    const isRestless = isNew || world.now <= began + STEP * deadtime || !isClearCut(world);
    const mayFailToFence = world.now <= began && world.options.fenceTrouble > 0;
    const elapsed = mayFailToFence || isObstructed(world) ? 0 : STEP;
    const waiting = watches.filter((watch) => !watch.look(isNew, isRestless, elapsed));
    if (isRestless || placesNow !== places || waiting.length > 0) changedAt = world.now;
    [faults, places] = [faultsNow, placesNow];
    if (world.now - began < LIMIT * deadtime) continue;
    throw new Violation("flapping", `the cluster does not stabilize within ${LIMIT} × deadtime`);
  }
  checkQuorumClaims(world);
  // A group under repair is not required to run, so the cluster is at rest before a turn could end.
  const isRepairing = world.machines.some(({ sensors }) => sensors.inUse.size > 0);
  if (isRepairing) schedule.run(world.now + TURN_TIME + MAX_RETRY_PAUSE);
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

/** Whether an agent may still wait for a node that it has not heard since its start. */
function isBooting({ agent, now }: Machine): boolean {
  const { allHeardAt, startedAt, config } = agent!.state;
  return allHeardAt === null && now - startedAt < config.cluster.initdead;
}

/** Checks the liveness of one group. */
class GroupWatch {
  readonly #world: Watched;
  readonly #name: string;
  readonly #patience: number;
  /** The current outage, with the deadtimes of it in which a node could have served the group. */
  #outage: { readonly since: number; avoidable: number; initdead: number; retry: number } | null =
    null;
  /** The time since which the group has stayed on its node under the current faults. */
  #placedAt = 0;
  /** The deadtimes for which the group has run on a node that checks or a lost network rule out. */
  #misplacedFor = 0;
  #place = "";
  #starts = 0;

  constructor(world: Watched, name: string) {
    this.#world = world;
    this.#name = name;
    const { mode, shared, ties } = world.options;
    this.#patience = PATIENCE.always + (mode === "fencing" ? PATIENCE.fencing : 0) +
      (shared || ties !== "" ? PATIENCE.constraints : 0);
  }

  /** The nodes that have started the group, each with its epoch and whether it is frozen. */
  get place(): string {
    return this.#world.machines.flatMap(({ agent, name }) => {
      const group = agent?.state.groups.get(this.#name);
      const isActive = group !== undefined && group.phase !== "idle" &&
        group.lease.frozenSince === null;
      return isActive ? [`${name} in epoch ${group.epoch}`] : [];
    }).join(" and ");
  }

  /**
   * Returns whether the group is in its required state.
   *
   * @param isNew the faults have changed
   * @param isRestless further starts are not flapping, because the faults are not steady
   * @param elapsed the deadtimes since the last look in which the cluster could make progress
   */
  look(isNew: boolean, isRestless: boolean, elapsed: number): boolean {
    const world = this.#world;
    const name = this.#name;
    if (isRestless) this.#starts = 0;
    this.#countStarts(isNew);
    const problem = this.#problem();
    if (problem === null) this.#outage = null;
    if (this.#isMisplaced(elapsed)) return false;
    const able = problem === null ? undefined : ableToRun(world, name);
    if (able === undefined) return true;
    const outage = this.#outage ??= { since: world.now, avoidable: 0, initdead: 0, retry: 0 };
    outage.avoidable += elapsed;
    if (isBooting(able)) outage.initdead = world.file.cluster.initdead / world.options.deadtime;
    const group = groupOn(able, name)!;
    if (world.harms.explainsBan(able, group)) {
      outage.retry = Math.max(outage.retry, this.#retryTime() / world.options.deadtime);
    }
    if (outage.avoidable < this.#patience + outage.initdead + outage.retry) return false;
    if (this.#awaitsClient()) return false;
    const shown = view(able.agent!.state, able.now).groups.find((each) => each.name === name)!;
    throw new Violation(
      "P4",
      `${problem} from ${outage.since.toFixed(0)} to ${world.now.toFixed(0)} ms, although ` +
        `${able.name} could serve it; ${able.name} shows ${shown.state}: ${shown.why.why.text}`,
    );
  }

  /** The milliseconds in which a banned node must have had its turn, and have run the group. */
  #retryTime(): number {
    const world = this.#world;
    const broken = world.machines.filter((machine) =>
      world.file.groups.some((group) => isBrokenOn(world, machine, group))
    );
    return RETRY_TIME + broken.length * TURN_TIME;
  }

  #isMisplaced(elapsed: number): boolean {
    const name = this.#name;
    const owner = ownerOf(this.#world, name);
    const why = owner && mustLeave(this.#world, groupOn(owner, name)!, owner);
    this.#misplacedFor = why ? this.#misplacedFor + elapsed : 0;
    if (!why) return false;
    if (this.#misplacedFor < this.#patience) return true;
    throw new Violation("P4", `${name} stays on ${owner.name} although ${why}`);
  }

  #countStarts(isNew: boolean): void {
    const { place } = this;
    const { now } = this.#world;
    if (isNew || place !== this.#place) this.#placedAt = now;
    if (place !== this.#place && place !== "") this.#starts++;
    this.#place = place;
    if (this.#starts <= MOST_STARTS) return;
    throw new Violation(
      "flapping",
      `${this.#name} has started ${this.#starts} times under the same faults, last on ` +
        `${place} at ${now.toFixed(0)} ms`,
    );
  }

  #problem(): string | null {
    const world = this.#world;
    const name = this.#name;
    const owner = ownerOf(world, name);
    if (owner === null) return `no node runs ${name}`;
    if (isPrimaryGroup(name)) return null;
    const paused = this.#pausedVolume(owner);
    if (paused !== undefined) return `${name} on ${owner.name} gets no answer from ${paused} (V7)`;
    const [stuck] = this.#unwrittenVolumes(owner);
    return stuck === undefined ? null : `${name} on ${owner.name} accepts no write to ${stuck}`;
  }

  #unwrittenVolumes(owner: Machine): string[] {
    return ownVolumes(groupOn(owner, this.#name)!).filter((volume) =>
      this.#world.history(volume).lastWrite < this.#placedAt
    );
  }

  /**
   * Whether only a write is missing that no client has tried yet. Clients choose their requests and
   * their server at random, so they can avoid writing to the owner for a long time.
   */
  #awaitsClient(): boolean {
    const world = this.#world;
    const owner = ownerOf(world, this.#name);
    if (owner === null || this.#pausedVolume(owner) !== undefined) return false;
    const answerableUntil = world.now - STEP * world.options.deadtime;
    return this.#unwrittenVolumes(owner).every((volume) =>
      owner.agent!.volumes.get(volume)?.plane?.serving &&
      !world.history(volume).wasWrittenOn(owner.name, this.#placedAt, answerableUntil)
    );
  }

  #pausedVolume(owner: Machine): string | undefined {
    const world = this.#world;
    return attachedVolumes(groupOn(owner, this.#name)!).find((volume) =>
      world.sharing.lastAnswer(owner.name, volume) < world.now - 3 * world.options.deadtime
    );
  }
}

/** A node that shows a quorum must be able to get a decision from it, or report why it cannot. */
function checkQuorumClaims(world: Watched): void {
  // A survivor decides alone, and so does a node in an era that the others have not heard of.
  if (world.survivors !== null) return;
  for (const machine of world.machines) {
    const { agent, name, now } = machine;
    if (agent === null || hasMajority(world, machine) || clusterOf(world)?.solo === name) continue;
    // A node that was removed from the configuration is not told about the new voters.
    if (isRetired(world, machine)) continue;
    const { have, votes, expected, problem } = view(agent.state, now).quorum;
    if (!have || problem !== undefined) continue;
    throw new Violation(
      "status",
      `${name} shows a quorum with ${votes} of ${expected} votes at ${world.now.toFixed(0)} ` +
        "ms, although it cannot reach a majority",
    );
  }
}
