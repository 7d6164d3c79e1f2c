/**
 * Simulated fence devices. Most requests succeed. Some fail, some are confirmed only after the
 * machine has rebooted, and some succeed but lose their answer. A confirmation is always true.
 */

import { SeededRandom } from "../ground/seeded_random.ts";
import type { Environment } from "../ground/environment.ts";
import type { FenceDevices, Fencer } from "./agent_host.ts";
import type { Machine } from "./machine.ts";

/** The part of a world that fence devices use. */
export interface FenceWorld extends Environment {
  machine(name: string): Machine;
}

/** The fence devices of a simulated pair. */
export class Fences implements FenceDevices {
  readonly #world: FenceWorld;
  readonly #random: SeededRandom;
  /** Once this is set, every fencing request succeeds. */
  repaired = false;
  /** Machines that are down until everything is repaired. A reset by power does not start them. */
  readonly lost = new Set<string>();

  constructor(world: FenceWorld) {
    this.#world = world;
    this.#random = SeededRandom.named(world.options.seed, "fences");
  }

  fence(agent: Fencer, node: string, attempt: number): void {
    const { schedule, options: { deadtime, fenceTrouble } } = this.#world;
    const random = this.#random;
    const trouble = !this.repaired && random.is(fenceTrouble)
      ? random.pick(["fails", "slow", "lost"] as const)
      : null;
    const done = trouble !== "fails";
    const confirmed = trouble === null || trouble === "slow";
    const off = deadtime * random.between(0.02, 0.3);
    const most = trouble === "slow" ? 8 : 0.2;
    const answer = off + deadtime * random.between(0, this.repaired ? 0.1 : most);
    if (done) schedule.after(off, () => this.#switchOff(node));
    schedule.after(answer, () => {
      const { machine } = agent;
      if (machine.agent !== agent) return;
      const detail = confirmed ? "the node was powered off" : "the fence device does not respond";
      machine.onMain(() => agent.dispatch({ type: "fenced", node, attempt, confirmed, detail }));
    });
  }

  #switchOff(node: string): void {
    const machine = this.#world.machine(node);
    const { deadtime } = this.#world.options;
    if (machine.agent !== null) machine.kill(true);
    machine.guards.clear();
    this.#world.schedule.after(deadtime * this.#random.between(0.1, 4), () => {
      if (machine.agent === null && !this.lost.has(node)) machine.start();
    });
  }
}
