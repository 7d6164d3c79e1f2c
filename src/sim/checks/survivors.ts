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

/** So many times deadtime two may go on to serve after everything is calm. */
const PATIENCE = 3;

/** What is observed, and how much is promised of it. */
export interface Judged extends Observed {
  /** What is still promised where two may serve; null: everything is. */
  readonly survivors: Survivors | null;
}

/** Checks two nodes in `survivor` mode, whose records may part. */
export class Survivors {
  readonly #world: Observed;
  /** By group: since when two have served in calm. */
  readonly #since = new Map<string, number>();
  /** By volume: the highest epoch in which a replica became Primary, and where. */
  readonly #newest = new Map<string, { readonly epoch: number; readonly machine: string }>();
  /** Volumes in which the machine of the highest epoch has acknowledged a write. */
  readonly #written = new Set<string>();
  /** By parted volume: the machine of the earlier epoch, and the generation under which it wrote. */
  readonly #earlier = new Map<string, { readonly machine: string; readonly generation: string }>();
  /** Volumes that two served at a time: reads may be old. */
  readonly doubled = new Set<string>();
  /** A person forced a promotion: epochs are counted in each lineage by itself. */
  forced = false;
  /** A person gives up one side of whatever has parted: nothing is excused any more. */
  decided = false;
  /** Volumes in which a write was acknowledged that the newer epoch does not hold. */
  readonly parted = new Set<string>();

  constructor(world: Observed) {
    this.#world = world;
  }

  /** Two machines answer for the address of a group. */
  double(group: string): void {
    const { now, options: { deadtime } } = this.#world;
    if (!this.#isCalm()) {
      this.#since.delete(group);
      return;
    }
    const since = this.#since.get(group) ?? now;
    this.#since.set(group, since);
    if (now - since <= PATIENCE * deadtime) return;
    throw new Violation("P3", `two nodes keep serving ${group} although they can reach each other`);
  }

  /** One machine does, or none. */
  single(group: string): void {
    this.#since.delete(group);
    // An owner that wins a reunion moves on to a later epoch without a promotion.
    for (const [volume, { machine }] of this.#earlier) {
      const plane = this.#world.machine(machine).agent?.volumes.get(volume)?.plane;
      if (plane?.serving) this.#raise(plane, plane.state.epoch);
    }
  }

  /** Nothing has parted if the writer of the earlier epoch overtakes a machine that wrote nothing. */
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
    this.parted.delete(volume);
    this.doubled.add(volume);
  }

  /** Whether two served a volume once: what was written and read then is no one history. */
  wasApart(volume: string): boolean {
    return this.parted.has(volume) || this.doubled.has(volume);
  }

  /** Whether there may be two states of its data now. */
  isApart(volume: string): boolean {
    return !this.decided && this.wasApart(volume);
  }

  /** Both nodes changed the record of a group alone: the generations of its volumes have parted. */
  reunited(group: string): void {
    const { resources } = this.#world.config.groups.find(({ name }) => name === group)!;
    for (const each of resources) if (each.kind === "volume") this.doubled.add(each.volume);
  }

  /** A replica became Primary. */
  promoted(plane: OpenReplica, epoch: number): void {
    const before = this.#newest.get(plane.volume);
    for (const { agent } of this.#world.machines) {
      const other = agent?.volumes.get(plane.volume)?.plane;
      if (other && other !== plane && other.serving) this.doubled.add(plane.volume);
    }
    if (this.#wasPassedOver(plane)) this.doubled.add(plane.volume);
    if (!this.forced && before?.epoch === epoch && before.machine !== plane.machine.name) {
      throw new Violation(
        "P2",
        `epoch ${epoch} of ${plane.volume} has two owners, ${before.machine} and ` +
          `${plane.machine.name}`,
      );
    }
    this.#raise(plane, epoch);
  }

  /** Whether another replica was Primary of an epoch that this one does not follow, if only for a moment. */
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

  /** A write was acknowledged by a Primary of this epoch. */
  acknowledged(plane: OpenReplica, epoch: number, block: number, value: number): void {
    const { volume, machine } = plane;
    const newest = this.#newest.get(volume);
    if (newest?.machine === machine.name) this.#written.add(volume);
    if (newest === undefined || newest.epoch <= epoch || newest.machine === machine.name) return;
    const found = this.#world.machine(newest.machine).disks.get(volume)?.cache[block] ?? 0;
    if (found === value) return;
    // Where the newer one has written since, it may have had this before.
    const since = this.#world.history(volume).askedAt(found) === newest.machine;
    // Protocol A answers before its peer does: what a takeover finds in flight is lost, as it says.
    const inFlight = this.#world.options.protocol === "A" && membersFor(this.#world, plane) > 1;
    if (!since && !inFlight && !this.parted.has(volume)) {
      const generation = generationsOf(plane.disk).current;
      this.#earlier.set(volume, { machine: machine.name, generation });
    }
    (since || inFlight ? this.doubled : this.parted).add(volume);
  }

  /** When all is well again: what has parted is still two, unless a person has decided. */
  check(): void {
    // A policy is the decision of a person, made in advance.
    if (this.decided || discardsChanges(this.#world.options)) return;
    for (const volume of this.parted) {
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
    return network.whole &&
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

/** How many replicas the machine of a Primary knows to be in the in-sync set. */
function membersFor({ config }: Observed, { machine: { agent }, volume }: OpenReplica): number {
  const { name } = config.groups.find(({ resources }) =>
    resources.some((each) => each.kind === "volume" && each.volume === volume)
  )!;
  const known = agent?.state.registers.get(`group:${name}`)?.known?.record as GroupRecord | null;
  return known?.volumes[volume]?.upToDate.length ?? 0;
}
