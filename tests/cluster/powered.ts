/** A simulated cluster whose nodes poll UPSes, and whose machines do what follows a shutdown. */
import type { ClusterState } from "../../src/cluster/cluster.ts";
import type { UpsReading } from "../../src/protocol/power.ts";
import type { BatteryEnding } from "../../src/protocol/shutdown_plan.ts";
import type { PowerConfig } from "../../src/config/power_types.ts";
import type { Config } from "../../src/config/types.ts";
import { CHECKED, runsAndStays, started } from "./operator.ts";
import type { World, WorldOptions } from "./world.ts";

export const [POLL, MOVE_AFTER, UNREACHABLE] = [300, 3000, 3000];
export const MAINS: UpsReading = { status: "OL", charge: 100, runtime: 1800 };
export const BATTERY: UpsReading = { status: "OB DISCHRG", charge: 80, runtime: 1200 };
export const LOW: UpsReading = { status: "OB LB", charge: 10, runtime: 100 };
export const SHARED = { a: ["U"], b: ["U"], w: ["U"] };
/** Milliseconds between the command to a UPS and the power cut. */
const CUT_DELAY = 3000;

/** The cluster with its UPSes. */
export class Powered {
  readonly world: World;
  /** The last ending of each node, in the order in which the agents first ended. */
  readonly endings = new Map<string, BatteryEnding>();
  /** The nodes that cannot reach upsd. */
  readonly blind = new Set<string>();
  /** How many running agents a requested power cut has killed. */
  crashedByCut = 0;
  /** Called after every event. */
  watch: (() => void) | null = null;
  readonly #feeds: Readonly<Record<string, readonly string[]>>;
  /** Null: upsd does not reply. */
  readonly #readings = new Map<string, UpsReading | null>();
  readonly #states = new Map<string, ClusterState>();
  readonly #polledAt = new Map<string, number>();
  /** The machines that start when their UPS has mains power. */
  readonly #waiting = new Set<string>();
  readonly #cuts = new Map<string, number>();

  constructor(
    config: Config,
    feeds: Record<string, string[]>,
    { loses = "nothing", ...settings }: Partial<PowerConfig> & Pick<WorldOptions, "loses"> = {},
  ) {
    this.#feeds = feeds;
    for (const id of Object.values(feeds).flat()) this.#readings.set(id, MAINS);
    const ups = Object.entries(feeds).map(([node, ids]) => [
      node,
      ids.map((id) => ({ id, name: id, host: "192.0.2.1", port: 3493 })),
    ]);
    const power: PowerConfig = {
      ...{ pollInterval: POLL, unreachableTimeout: UNREACHABLE, moveAfter: MOVE_AFTER },
      ...{ shutdownCharge: 20, shutdownRuntime: 180_000, powerCycleCommand: "shutdown.return" },
      ...{ ups: Object.fromEntries(ups), action: "poweroff", ...settings },
    };
    this.world = started({ ...config, power }, { ...CHECKED, loses });
    // The nodes poll at different moments, the active node first.
    for (const [index, name] of [...this.world.nodes.keys()].entries()) {
      this.#polledAt.set(name, this.world.now + index * POLL / 3);
    }
    this.run(2 * POLL);
  }

  /** Changes what a UPS reports, and lets time pass. */
  set(id: string, reading: UpsReading | null, milliseconds: number): void {
    this.#readings.set(id, reading);
    this.run(milliseconds);
  }

  /** Advances the simulation, polling the UPSes and switching machines on and off. */
  run(milliseconds: number): void {
    const { world } = this;
    world.watch = () => {
      this.#noteEndings();
      this.watch?.();
    };
    for (const end = world.now + milliseconds; end - world.now > 1e-9;) {
      for (const name of world.nodes.keys()) {
        if (world.now - this.#polledAt.get(name)! >= POLL) this.#poll(name);
      }
      this.#switchMachines();
      world.run(Math.min(POLL / 6, end - world.now));
    }
    world.watch = null;
  }

  /** Waits until all of these groups run, and returns whether they did so and stayed in place. */
  runsAndStays(groups: readonly string[], limit: number): boolean {
    const { world } = this;
    const polling = { now: 0, nodes: world.nodes, owner: world.owner.bind(world) };
    const run = (milliseconds: number) => {
      this.run(milliseconds);
      polling.now += milliseconds;
    };
    return runsAndStays(Object.assign(polling, { run }), groups, limit);
  }

  /** Every node polls now. */
  pollAll(): void {
    for (const name of this.world.nodes.keys()) this.#poll(name);
  }

  /** The machines on a UPS lose their power, and boot when it returns. */
  drain(id: string): number {
    const fed = [...this.world.nodes.values()].filter(({ name }) =>
      this.#feeds[name]?.includes(id)
    );
    const running = fed.filter(({ agent }) => agent !== null);
    for (const node of running) node.kill(true);
    for (const { name } of fed) this.#waiting.add(name);
    return running.length;
  }

  /** The mains returns, and these machines boot one after the other. */
  restore(order: readonly string[]): void {
    for (const id of this.#readings.keys()) this.#readings.set(id, MAINS);
    for (const name of order) this.#waiting.delete(name);
    for (const name of order) {
      if (this.world.node(name).agent === null) this.world.start(name);
      this.run(1500);
    }
  }

  #poll(name: string): void {
    this.#polledAt.set(name, this.world.now);
    if (this.world.node(name).agent === null) return;
    for (const id of this.#feeds[name] ?? []) {
      const reading = this.blind.has(name) ? null : this.#readings.get(id)!;
      const report = reading === null ? { error: "connection refused" } : { reading };
      this.world.event(name, { type: "ups", id, report });
    }
  }

  #noteEndings(): void {
    for (const { name, state } of this.world.nodes.values()) {
      const last = this.#states.get(name);
      if (state !== null) this.#states.set(name, state);
      if (!last?.shutdown?.done) continue;
      const ending = last.shutdown.plan!.ending!;
      this.endings.set(name, ending);
      if (state !== null) continue;
      this.#states.delete(name);
      if (ending === "wait" || ending === "resume") this.#waiting.add(name);
      if (ending !== "power-cycle") continue;
      for (const id of this.#feeds[name]!) this.#cuts.set(id, this.world.now + CUT_DELAY);
    }
  }

  #switchMachines(): void {
    for (const [id, at] of this.#cuts) {
      if (this.world.now < at) continue;
      this.#cuts.delete(id);
      this.crashedByCut += this.drain(id);
    }
    for (const name of this.#waiting) {
      if (!this.#feeds[name]!.some((id) => this.#readings.get(id) === MAINS)) continue;
      this.#waiting.delete(name);
      if (this.world.node(name).agent === null) this.world.start(name);
    }
  }
}
