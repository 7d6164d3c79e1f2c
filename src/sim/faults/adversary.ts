/**
 * Randomly chooses which faults occur and when. The options specify the possible faults and their
 * frequency, `drawn_faults.ts` chooses their details, and the injector applies and records them.
 */

import { SeededRandom } from "../ground/seeded_random.ts";
import { type FaultName, FAULTS, LATER_FAULTS } from "../ground/fault_kinds.ts";
import type { Machine } from "../machine/machine.ts";
import type { World } from "../world.ts";
import { drawFaults, type Later } from "./drawn_faults.ts";
import type { Injector } from "./injector.ts";

/** Moments at which something is decided: there a fault does most harm. */
const MOMENTS = new Set([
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
/** What may happen then. */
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
  "slowDisk",
  "diskHang",
  "heal",
  "heal",
];

/**
 * Everybody who draws a world's faults: one draws what seeds have always drawn, and one each kind of fault
 * that came later (`LATER_FAULTS`). What one of them draws does not change what the others do.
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

  /** Begins. */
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

  /** Draws nothing more. */
  stop(): void {
    for (const one of this.#all) one.stop();
  }
}

/** Draws faults of some kinds. */
class Adversary {
  readonly #world: World;
  readonly #chance: SeededRandom;
  readonly #injector: Injector;
  /** Of those kinds that happen in this world. */
  readonly #weights: ReadonlyMap<FaultName, number>;
  readonly #total: number;
  /** Mean time between two of its faults. */
  readonly #interval: number;
  #over = false;

  constructor(world: World, chance: SeededRandom, injector: Injector, names: readonly FaultName[]) {
    this.#world = world;
    this.#chance = chance;
    this.#injector = injector;
    const { weights, faultInterval } = world.options;
    const those = names.filter((name) => weights[name] > 0);
    this.#weights = new Map(those.map((name) => [name, weights[name]]));
    this.#total = sumOf(those.map((name) => weights[name]));
    // Each kind of fault has its share of the time, whoever draws it.
    const isLater = names.every((name) => LATER_FAULTS.includes(name));
    const share = isLater ? this.#total / sumOf(Object.values(weights)) : 1;
    this.#interval = faultInterval / share;
  }

  /** Begins. */
  start(): void {
    if (this.#total > 0) this.#next();
  }

  /** Draws nothing more. */
  stop(): void {
    this.#over = true;
  }

  /** Something was decided. */
  ambush(machine: Machine, rule: string): void {
    const { options, machines } = this.#world;
    const chance = this.#chance;
    if (this.#over) return;
    if (rule === "take" && chance.is(options.ambush / 2)) this.#killVoter(machine);
    if (!MOMENTS.has(rule) || !chance.is(options.ambush)) return;
    const allowed = AMBUSHES.filter((name) => this.#weights.has(name));
    if (allowed.length === 0) return;
    // Who was thought dead is heard again, between the question and the vote.
    const returns = rule === "take" && this.#weights.has("heal") && chance.is(0.3);
    const name = returns ? "heal" : chance.pick(allowed);
    const target = chance.is(0.7) ? machine : chance.pick(machines);
    // Never at the very moment of anything else: a list of faults is replayed by its times.
    const delay = chance.is(0.3) ? chance.between(1e-6, 1e-3) : chance.around(5);
    this.#world.schedule.after(delay, () => {
      if (!this.#over && !this.#injector.waits) this.#inject(name, target);
    });
  }

  /** Whoever is asked for its vote forgets, by a quick restart, whom it granted what. */
  #killVoter(taker: Machine): void {
    const { machines, options: { deadtime } } = this.#world;
    const others = machines.filter((each) => each !== taker);
    if (!this.#weights.has("kill") || others.length === 0) return;
    const { name: node } = this.#chance.pick(others);
    const down = deadtime * this.#chance.between(0, 0.2);
    this.#world.schedule.after(this.#chance.around(20), () => {
      if (!this.#over && !this.#injector.waits) {
        this.#injector.inject({ fault: "kill", node, down });
      }
    });
  }

  /** An operation on a register begins: a crash between the effects of its ACCEPT is rare by chance. */
  ambushAccept({ name: node }: Machine): void {
    const { ambush, deadtime } = this.#world.options;
    const chance = this.#chance;
    if (!this.#weights.has("fuse") || !chance.is(ambush / 10)) return;
    const down = deadtime * chance.between(0, 2);
    const fault = { fault: "fuse", node, effects: chance.below(6), power: false, down } as const;
    this.#world.schedule.after(chance.between(1e-6, 1e-3), () => {
      if (!this.#over && !this.#injector.waits) this.#injector.inject(fault);
    });
  }

  #next(): void {
    this.#world.schedule.after(this.#chance.around(this.#interval), () => {
      if (this.#over) return;
      // All is not well while a group has failed somewhere: what services did is cleaned up.
      if (!this.#injector.waits) this.#inject(this.#draw());
      else if (this.#chance.is(0.3)) this.#injector.inject({ fault: "pardon" });
      this.#next();
    });
  }

  #draw(): FaultName {
    let left = this.#chance.next() * this.#total;
    for (const [name, weight] of this.#weights) {
      left -= weight;
      if (left < 0) return name;
    }
    return this.#weights.keys().next().value!;
  }

  #inject(name: FaultName, machine = this.#chance.pick(this.#world.machines)): void {
    const later: Later = (delay, fault) =>
      this.#world.schedule.after(delay, () => {
        if (!this.#over) this.#injector.inject(fault);
      });
    const faults = drawFaults(name, machine, this.#world, this.#chance, later);
    for (const fault of faults) this.#injector.inject(fault);
  }
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}
