/**
 * Checks the guarantees that remain in `survivor` mode. While two nodes cannot reach each other,
 * both may serve, and their records and data may diverge. All other guarantees hold: only one node
 * serves once the faults have ended, and diverged data is never merged without an administrator's
 * decision.
 */
import type { GroupRecord } from "../../protocol/messages.ts";
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import type { Generations } from "../../wire/link_frames.ts";
import type { Options } from "../ground/options.ts";
import { Violation } from "../ground/violation.ts";
import type { Disk } from "../hardware/disk.ts";
import type { OpenReplica } from "../machine/plane_host.ts";
import type { Observed } from "./observed.ts";

/**
 * The number of deadtimes for which two nodes may both keep serving after all faults have ended.
 */
const MAX_OVERLAP_DEADTIMES = 3;

/** The observed world, together with the guarantees that apply to it. */
export interface CheckedWorld extends Observed {
  /**
   * The checker of the weaker guarantees if a split brain is permitted, or null if all guarantees
   * apply.
   */
  readonly survivors: SplitBrainWatch | null;
}

/**
 * Checks a cluster whose records and data may diverge, in `survivor` mode or after a forced
 * promotion.
 */
export class SplitBrainWatch {
  readonly #world: Observed;
  /** For each group, the time since which two nodes have served it although no fault is active. */
  readonly #since = new Map<string, number>();
  /** For each volume, the highest epoch in which a replica became Primary, and its machine. */
  readonly #newest = new Map<string, { readonly epoch: number; readonly machine: string }>();
  /** Volumes in which the machine of the highest epoch has acknowledged a write. */
  readonly #written = new Set<string>();
  /**
   * For each diverged volume, the machine of the earlier epoch and the generation under which it
   * wrote.
   */
  readonly #earlier = new Map<string, { readonly machine: string; readonly generation: string }>();
  /** The volumes that two nodes have served at the same time, so that reads may have been stale. */
  readonly servedTwice = new Set<string>();
  /** True after a forced promotion. Each lineage then counts its epochs separately. */
  forced = false;
  /**
   * True once the administrator has begun to discard one side of each split brain. The replicas
   * must then converge.
   */
  decided = false;
  /** The volumes with an acknowledged write that is missing from the data of a newer epoch. */
  readonly diverged = new Set<string>();

  constructor(world: Observed) {
    this.#world = world;
  }

  /** Records that two machines serve a group, and throws if that lasts too long without a fault. */
  double(group: string): void {
    const { now, options: { deadtime } } = this.#world;
    if (!this.#isCalm()) {
      this.#since.delete(group);
      return;
    }
    const since = this.#since.get(group) ?? now;
    this.#since.set(group, since);
    if (now - since <= MAX_OVERLAP_DEADTIMES * deadtime) return;
    throw new Violation("P3", `two nodes keep serving ${group} although they can reach each other`);
  }

  /** Records that at most one machine serves a group. */
  single(group: string): void {
    this.#since.delete(group);
    // An owner that keeps its group when partitions merge continues in a later epoch without a
    // promotion.
    for (const [volume, { machine }] of this.#earlier) {
      const plane = this.#world.machine(machine).agent?.volumes.get(volume)?.plane;
      if (plane?.serving) this.#raise(plane, plane.state.epoch);
    }
  }

  /**
   * Records a higher epoch. The data has not diverged if the writer of the earlier epoch overtakes
   * a machine that wrote nothing.
   */
  #raise({ volume, disk, machine: { name } }: OpenReplica, epoch: number): void {
    const before = this.#newest.get(volume);
    if (before !== undefined && before.epoch >= epoch) return;
    this.#newest.set(volume, { epoch, machine: name });
    if (before?.machine === name) return;
    const earlier = this.#earlier.get(volume);
    this.#earlier.delete(volume);
    const hadWritten = this.#written.delete(volume);
    if (hadWritten || earlier?.machine !== name) return;
    const { current, history } = generationsOf(disk);
    if (![current, ...history].includes(earlier.generation)) return;
    this.diverged.delete(volume);
    this.servedTwice.add(volume);
  }

  /**
   * Whether the volume has ever had a split brain, in which case its reads and writes need not form
   * one history.
   */
  hadSplitBrain(volume: string): boolean {
    return this.diverged.has(volume) || this.servedTwice.has(volume);
  }

  /** Whether the volume may have an unresolved split brain. */
  hasSplitBrain(volume: string): boolean {
    return !this.decided && this.hadSplitBrain(volume);
  }

  /**
   * Records that both nodes changed a group's record independently, so that the generations of its
   * volumes have diverged.
   */
  reunited(group: string): void {
    const { resources } = this.#world.config.groups.find(({ name }) => name === group)!;
    for (const each of resources) if (each.kind === "volume") this.servedTwice.add(each.volume);
  }

  /** Called when a replica becomes Primary. */
  promoted(plane: OpenReplica, epoch: number): void {
    const before = this.#newest.get(plane.volume);
    for (const { agent } of this.#world.machines) {
      const other = agent?.volumes.get(plane.volume)?.plane;
      if (other && other !== plane && other.serving) this.servedTwice.add(plane.volume);
    }
    if (this.#wasPassedOver(plane)) this.servedTwice.add(plane.volume);
    if (!this.forced && before?.epoch === epoch && before.machine !== plane.machine.name) {
      throw new Violation(
        "P2",
        `epoch ${epoch} of ${plane.volume} has two owners, ${before.machine} and ` +
          `${plane.machine.name}`,
      );
    }
    this.#raise(plane, epoch);
  }

  /**
   * Whether the other replica has a generation that this one does not descend from, because it was
   * Primary, however briefly.
   */
  #wasPassedOver({ disk, volume }: OpenReplica): boolean {
    const { current, bitmap, history } = generationsOf(disk);
    const past = [current, bitmap, ...history];
    return this.#world.machines.some(({ disks }) => {
      const other = disks.get(volume);
      return other !== undefined && other !== disk &&
        newestSuperblock(other.metadata).superblock?.blank === "no" &&
        !past.includes(generationsOf(other).current);
    });
  }

  /** Called when the Primary of `epoch` acknowledges a write. */
  acknowledged(plane: OpenReplica, epoch: number, block: number, value: number): void {
    const { volume, machine } = plane;
    const newest = this.#newest.get(volume);
    if (newest?.machine === machine.name) this.#written.add(volume);
    if (newest === undefined || newest.epoch <= epoch || newest.machine === machine.name) return;
    const found = this.#world.machine(newest.machine).disks.get(volume)?.cache[block] ?? 0;
    if (found === value) return;
    // If the newer Primary has overwritten the block, it may have had this write before.
    const since = this.#world.history(volume).writtenOn(found) === newest.machine;
    // Protocol A acknowledges a write before the peer has it, so a failover is allowed to lose
    // writes in flight.
    const inFlight = this.#world.options.protocol === "A" && membersFor(this.#world, plane) > 1;
    if (!since && !inFlight && !this.diverged.has(volume)) {
      const generation = generationsOf(plane.disk).current;
      this.#earlier.set(volume, { machine: machine.name, generation });
    }
    (since || inFlight ? this.servedTwice : this.diverged).add(volume);
  }

  /**
   * Checks at the end that diverged replicas were not merged without an administrator's decision.
   */
  check(): void {
    // An `after_split_brain` policy counts as the administrator's decision.
    if (this.decided || discardsChanges(this.#world.options)) return;
    for (const volume of this.diverged) {
      const members = [...this.#world.registers.records()].flatMap((record) =>
        (record as GroupRecord).volumes?.[volume]?.upToDate ?? []
      );
      if (members.length < 2) continue;
      throw new Violation(
        "P2",
        `the replicas of ${volume} diverged and were merged without an administrator's decision`,
      );
    }
  }

  #isCalm(): boolean {
    const { network, machines, now } = this.#world;
    return network.isIntact &&
      machines.every(({ main, worker, agent }) =>
        agent !== null && main.heldUntil <= now && worker.heldUntil <= now
      );
  }
}

/** Whether `after_split_brain` may discard writes without asking. */
export function discardsChanges({ afterSplitBrain }: Options): boolean {
  return afterSplitBrain !== "disconnect" && afterSplitBrain !== "discard-zero-changes";
}

function generationsOf({ metadata }: Disk): Generations {
  return newestSuperblock(metadata).superblock!.generations;
}

/** The size of the in-sync set, as far as the Primary's node knows. */
function membersFor({ config }: Observed, { machine: { agent }, volume }: OpenReplica): number {
  const { name } = config.groups.find(({ resources }) =>
    resources.some((each) => each.kind === "volume" && each.volume === volume)
  )!;
  const known = agent?.state.registers.get(`group:${name}`)?.known?.record as GroupRecord | null;
  return known?.volumes[volume]?.upToDate.length ?? 0;
}
