/**
 * A simulated administrator who occasionally confirms that a machine is off or forces a promotion.
 * The confirmations are always true. A forced promotion may lose data. The only remaining guarantee
 * is then that the diverged replicas stay apart until one of them is discarded at the end.
 */

import { constraintsOf } from "../../config/constraints/constraints.ts";
import type { GroupConfig } from "../../config/types.ts";
import { ownerOf } from "../checks/health.ts";
import { ROLE } from "../ground/configuration.ts";
import type { SeededRandom } from "../ground/seeded_random.ts";
import type { World } from "../world.ts";
import type { Injector } from "./injector.ts";

/** The mean interval between the administrator's visits, in deadtimes. */
const INTERVAL = 12;

/** Resolves every split brain by discarding the Secondary's data. */
export function resolveSplitBrains(world: World): void {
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
 * Resolves a split brain early if it blocks a group. That happens when each node has the newest
 * data of a different volume, so that the group cannot start until a diverged volume has been
 * resynced.
 */
export function resolveBlockingSplitBrains(world: World): void {
  const { machines, survivors } = world;
  const copied = machines.flatMap(({ agent }) =>
    [...agent?.state.groups.values() ?? []].flatMap(({ volumeSubset: part }) => part ?? [])
  );
  if (survivors === null) return;
  // Once the decision is made, keep discarding, because the replicas may connect and detect the
  // split brain only later.
  if (!survivors.decided && !copied.some((volume) => survivors.hadSplitBrain(volume))) return;
  survivors.decided = true;
  resolveSplitBrains(world);
}

/**
 * Leaves only one primary, as the remedy of `check-passes-twice` advises, if the group that follows
 * the role keeps a colocated group down. The repair lets the role check pass on every node, and the
 * cluster must not choose between several primaries, because their data may differ.
 */
export function demoteBlockingPrimary(world: World): void {
  const { file, machines, options: { follower } } = world;
  const owner = follower === "" ? null : ownerOf(world, follower);
  const kept = owner && primaryToKeep(file.groups, follower, owner.name);
  if (!kept) return;
  for (const { name, sensors } of machines.filter(({ witness }) => !witness)) {
    if (name === kept || sensors.readings.failing.includes(ROLE.name)) continue;
    world.say("sim", () => `... ${name} is demoted, so that ${kept} is the only primary`);
    sensors.set({ failing: [...sensors.readings.failing, ROLE.name] });
  }
}

/**
 * Returns a candidate of all groups that are colocated with `follower`, if one of lower priority may
 * never run on `node`. Returns undefined in every other case, which the cluster must resolve itself.
 */
export function primaryToKeep(
  groups: readonly GroupConfig[],
  follower: string,
  node: string,
): string | undefined {
  const { partners, placed } = constraintsOf(groups, follower);
  const bundle = groups.filter(({ name }) => partners.includes(name));
  const barred = bundle.filter(({ candidates }) => !candidates.includes(node));
  const yields = ({ name }: GroupConfig) => placed.indexOf(name) > placed.indexOf(follower);
  if (!barred.every(yields)) return undefined;
  return barred[0]?.candidates.find((each) =>
    bundle.every(({ candidates }) => candidates.includes(each))
  );
}

/** An operator who confirms that machines are off, and forces promotions. */
export class Administrator {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #injector: Injector;
  #over = false;

  constructor(world: World, random: SeededRandom, injector: Injector) {
    this.#world = world;
    this.#random = random;
    this.#injector = injector;
  }

  start(): void {
    const { operator, promotes, deadtime } = this.#world.options;
    if (operator === 0 && promotes === 0) return;
    const later = () =>
      this.#world.schedule.after(this.#random.around(INTERVAL * deadtime), () => {
        if (this.#over) return;
        if (this.#random.is(operator)) this.#confirmOff();
        if (this.#random.is(promotes)) this.#promote();
        later();
      });
    later();
  }

  stop(): void {
    this.#over = true;
  }

  #confirmOff(): void {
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
    const group = this.#random.pick(
      groups.filter(({ resources }) => resources.some(({ kind }) => kind === "volume")),
    ).name;
    const command = { type: "promote", group } as const;
    this.#injector.inject({ fault: "command", node: this.#random.pick(up).name, command });
  }
}
