/** Remembers when faults were injected into services and disks, to judge whether they explain a ban. */
import { ownVolumes } from "../../config/constraints/volume_sets.ts";
import type { GroupConfig } from "../../config/types.ts";
import type { Environment } from "../ground/environment.ts";
import type { Machine } from "../machine/machine.ts";

/** The deadtimes after the end of a fault in which a timeout may still reveal it. */
const AFTERMATH = 5;

export class Harms {
  readonly #world: Environment;
  readonly #all: { readonly what: string; readonly from: number; readonly until: number }[] = [];

  constructor(world: Environment) {
    this.#world = world;
  }

  /**
   * Records a fault that begins now. A duration of null is permanent.
   *
   * @param what `NODE` for all its services, `NODE group NAME`, `NODE dependent NAME` or
   * `NODE volume NAME`
   */
  add(what: string, duration: number | null): void {
    const { now, options: { deadtime } } = this.#world;
    this.#all.push({ what, from: now, until: now + (duration ?? Infinity) + AFTERMATH * deadtime });
  }

  /** Whether the group is banned from a machine, and a fault was in effect when the ban began. */
  explainsBan(machine: Machine, group: GroupConfig): boolean {
    const { agent, now, rate } = machine;
    const ban = agent!.state.groups.get(group.name)?.failures.ban;
    if (!ban) return false;
    // The added millisecond covers rounding in the conversion from the machine's clock.
    const at = this.#world.now - (now - ban.at) / rate + 1;
    return this.#has([`${machine.name} dependent ${group.name}`], at) ||
      this.affects(machine, group, at);
  }

  /** Whether a fault of the group's services or disks on a machine is in effect at a time. */
  affects({ name }: Machine, group: GroupConfig, at = this.#world.now): boolean {
    const volumes = ownVolumes(group).map((volume) => `${name} volume ${volume}`);
    return this.#has([name, `${name} group ${group.name}`, ...volumes], at);
  }

  #has(causes: readonly string[], at: number): boolean {
    return this.#all.some(({ what, from, until }) =>
      causes.includes(what) && from <= at && at <= until
    );
  }
}
