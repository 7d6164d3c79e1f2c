/**
 * Randomly chooses which faults occur and when. The options specify the possible faults and their
 * frequency, `drawn_faults.ts` chooses their details, and the injector applies and records them.
 */

import { SeededRandom } from "../ground/seeded_random.ts";
import { type FaultName, FAULTS, LATER_FAULTS } from "../ground/fault_kinds.ts";
import type { Machine } from "../machine/machine.ts";
import type { World } from "../world.ts";
import { drawFaults, type ScheduleFault } from "./drawn_faults.ts";
import type { Injector } from "./injector.ts";

/**
 * The logged events that mark critical moments, at which a fault is most likely to reveal a bug.
 */
const CRITICAL_EVENTS = new Set([
  "take",
  "start",
  "promoted",
  "stop",
  "released",
  "shrink",
  "grow",
  "record",
  "sync-decision",
  "connected",
  "resync-done",
  "deposed",
  "lease-lost",
  "admit-voter",
  "grown",
  "restart-in-place",
  "snapshot-created",
  "snapshot-deleted",
  "snapshot-dropped",
  "store-failed",
]);
/** Further critical events of the worlds with seals. */
const DAMAGE_EVENTS = new Set(["read-error", "data-lost", "verify-differs", "corruption-repaired"]);
/** The faults that can be injected at a critical moment. Such a fault is called an ambush. */
const AMBUSHES: readonly FaultName[] = [
  "kill",
  "fuse",
  "fuse",
  "fuse",
  "power",
  "isolate",
  "pairCut",
  "pairCut",
  "linkCut",
  "oneWay",
  "replicationCut",
  "sessionReset",
  "pause",
  "pauseMain",
  "pauseWorker",
  "freeze",
  "stall",
  "slowDisk",
  "diskHang",
  "heal",
  "heal",
];

/**
 * The random fault generators of a world. One covers the original kinds of fault, and each of the
 * `LATER_FAULTS` has its own. They use separate random streams, so they do not affect each other's
 * draws.
 */
export class Adversaries {
  readonly #world: World;
  readonly #all: readonly Adversary[];

  constructor(world: World, injector: Injector) {
    this.#world = world;
    const { seed } = world.options;
    const first = FAULTS.filter((name) => !LATER_FAULTS.includes(name));
    this.#all = [
      new Adversary(world, SeededRandom.named(seed, "adversary"), injector, first),
      ...LATER_FAULTS.filter((name) => world.options.weights[name] > 0).map((name) =>
        new Adversary(world, SeededRandom.named(seed, `adversary ${name}`), injector, [name])
      ),
    ];
  }

  start(): void {
    const world = this.#world;
    for (const one of this.#all) one.start();
    if (world.options.ambush === 0) return;
    world.onPrepare = (who) => {
      for (const one of this.#all) one.ambushAccept(world.machine(who));
    };
    world.onNote = (who, { rule }) => {
      for (const one of this.#all) one.ambush(world.machine(who), rule);
    };
  }

  stop(): void {
    for (const one of this.#all) one.stop();
  }
}

/** Generates random faults of the given kinds. */
class Adversary {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #injector: Injector;
  /** The weights of the kinds that are enabled in this world. */
  readonly #weights: ReadonlyMap<FaultName, number>;
  readonly #total: number;
  /** The mean interval between the faults that the adversary generates. */
  readonly #interval: number;
  #over = false;

  constructor(world: World, random: SeededRandom, injector: Injector, names: readonly FaultName[]) {
    this.#world = world;
    this.#random = random;
    this.#injector = injector;
    const { weights, faultInterval } = world.options;
    const those = names.filter((name) => weights[name] > 0);
    this.#weights = new Map(those.map((name) => [name, weights[name]]));
    this.#total = sumOf(those.map((name) => weights[name]));
    // A generator for a single kind runs at that kind's share of the overall fault rate.
    const isLater = names.every((name) => LATER_FAULTS.includes(name));
    const share = isLater ? this.#total / sumOf(Object.values(weights)) : 1;
    this.#interval = faultInterval / share;
  }

  start(): void {
    if (this.#total > 0) this.#next();
  }

  stop(): void {
    this.#over = true;
  }

  /** Randomly injects a fault just after a node has logged a critical event. */
  ambush(machine: Machine, rule: string): void {
    const { options, machines } = this.#world;
    const random = this.#random;
    if (this.#over) return;
    if (rule === "take" && random.is(options.ambush / 2)) this.#killVoter(machine);
    const isCritical = CRITICAL_EVENTS.has(rule) || options.seals && DAMAGE_EVENTS.has(rule);
    if (!isCritical || !random.is(options.ambush)) return;
    const allowed = AMBUSHES.filter((name) => this.#weights.has(name));
    if (allowed.length === 0) return;
    // Sometimes heal the network, so that a node presumed dead returns while its group is being
    // taken.
    const returns = rule === "take" && this.#weights.has("heal") && random.is(0.3);
    const name = returns ? "heal" : random.pick(allowed);
    const target = random.is(0.7) ? machine : random.pick(machines);
    // The delay is never zero, because faults are replayed by time and simultaneous events could
    // change their order.
    const delay = random.is(0.3) ? random.between(1e-6, 1e-3) : random.around(5);
    this.#world.schedule.after(delay, () => {
      if (!this.#over && !this.#injector.waits) this.#inject(name, target);
    });
  }

  /**
   * Quickly restarts a voter while a group is being taken, so that it forgets which leases it has
   * granted.
   */
  #killVoter(taker: Machine): void {
    const { machines, options: { deadtime } } = this.#world;
    const others = machines.filter((each) => each !== taker);
    if (!this.#weights.has("kill") || others.length === 0) return;
    const { name: node } = this.#random.pick(others);
    const down = deadtime * this.#random.between(0, 0.2);
    this.#world.schedule.after(this.#random.around(20), () => {
      if (!this.#over && !this.#injector.waits) {
        this.#injector.inject({ fault: "kill", node, down });
      }
    });
  }

  /**
   * Randomly schedules a crash just after a PREPARE. Otherwise crashes would rarely fall between
   * the effects of an ACCEPT.
   */
  ambushAccept({ name: node }: Machine): void {
    const { ambush, deadtime } = this.#world.options;
    const random = this.#random;
    if (!this.#weights.has("fuse") || !random.is(ambush / 10)) return;
    const down = deadtime * random.between(0, 2);
    const fault = { fault: "fuse", node, effects: random.below(6), power: false, down } as const;
    this.#world.schedule.after(random.between(1e-6, 1e-3), () => {
      if (!this.#over && !this.#injector.waits) this.#injector.inject(fault);
    });
  }

  #next(): void {
    this.#world.schedule.after(this.#random.around(this.#interval), () => {
      if (this.#over) return;
      // The injector is waiting for a healthy cluster, which requires a cleanup of any failed
      // group.
      if (!this.#injector.waits) this.#inject(this.#draw());
      else if (this.#random.is(0.3)) this.#injector.inject({ fault: "pardon" });
      this.#next();
    });
  }

  #draw(): FaultName {
    let left = this.#random.next() * this.#total;
    for (const [name, weight] of this.#weights) {
      left -= weight;
      if (left < 0) return name;
    }
    return this.#weights.keys().next().value!;
  }

  #inject(name: FaultName, machine = this.#random.pick(this.#world.machines)): void {
    const later: ScheduleFault = (delay, fault) =>
      this.#world.schedule.after(delay, () => {
        if (!this.#over) this.#injector.inject(fault);
      });
    const faults = drawFaults(name, machine, this.#world, this.#random, later);
    for (const fault of faults) this.#injector.inject(fault);
  }
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}
