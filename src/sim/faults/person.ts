/**
 * A simulated administrator who occasionally confirms that a machine is off or forces a promotion.
 * The confirmations are always true. A forced promotion may lose data. The only remaining guarantee
 * is then that the diverged replicas stay apart until one of them is discarded at the end.
 */

import type { SeededRandom } from "../ground/seeded_random.ts";
import type { World } from "../world.ts";
import type { Injector } from "./injector.ts";

/** Looks in so many times deadtime, in the mean. */
const INTERVAL = 12;

/** Says of every replica that was written apart from its Primary's that its data may go. */
export function giveUpOneSide(world: World): void {
  for (const { agent, name } of world.machines) {
    for (const shell of agent?.volumes.values() ?? []) {
      const state = shell.plane?.state;
      if (state?.role !== "Secondary" || state.split === undefined || state.discard) continue;
      world.say("sim", () => `... the data of ${shell.config.name} on ${name} is discarded`);
      shell.order({ type: "operate", id: 0, what: "discard" });
    }
  }
}

/**
 * Gives up one side early where the whole group waits for it: one node has the newest data of this
 * volume and the other those of another, so that nobody runs the group before this one is copied.
 */
export function giveUpWhatHoldsUp(world: World): void {
  const { machines, survivors } = world;
  const copied = machines.flatMap(({ agent }) =>
    [...agent?.state.groups.values() ?? []].flatMap(({ part }) => part ?? [])
  );
  if (survivors === null) return;
  // Who has decided stays with it: the replicas may meet, and see that they have parted, only later.
  if (!survivors.decided && !copied.some((volume) => survivors.wasApart(volume))) return;
  survivors.decided = true;
  giveUpOneSide(world);
}

/** An operator who confirms that machines are off, and forces promotions. */
export class Person {
  readonly #world: World;
  readonly #chance: SeededRandom;
  readonly #injector: Injector;
  #over = false;

  constructor(world: World, chance: SeededRandom, injector: Injector) {
    this.#world = world;
    this.#chance = chance;
    this.#injector = injector;
  }

  /** Begins to look in. */
  start(): void {
    const { operator, promotes, deadtime } = this.#world.options;
    if (operator === 0 && promotes === 0) return;
    const later = () =>
      this.#world.schedule.after(this.#chance.around(INTERVAL * deadtime), () => {
        if (this.#over) return;
        if (this.#chance.is(operator)) this.#stateOff();
        if (this.#chance.is(promotes)) this.#promote();
        later();
      });
    later();
  }

  /** Does nothing any more. */
  stop(): void {
    this.#over = true;
  }

  #stateOff(): void {
    const { machines } = this.#world;
    const down = machines.filter(({ agent }) => agent === null);
    const up = machines.find(({ agent }) => agent !== null);
    if (down.length !== 1 || up === undefined) return;
    const command = { type: "confirmOff", node: down[0]!.name } as const;
    this.#injector.inject({ fault: "command", node: up.name, command });
  }

  #promote(): void {
    const { machines, config: { groups } } = this.#world;
    const up = machines.filter(({ agent, disks }) => agent !== null && disks.size > 0);
    if (up.length === 0) return;
    const group = this.#chance.pick(
      groups.filter(({ resources }) => resources.some(({ kind }) => kind === "volume")),
    ).name;
    const command = { type: "promote", group } as const;
    this.#injector.inject({ fault: "command", node: this.#chance.pick(up).name, command });
  }
}
