/**
 * The guards of a simulated machine. Resources outlive their agent process until its lease ends.
 */
import { countRun, type RunHistory } from "../../cluster/groups/failures/withdrawal.ts";
import { CRASH_LOOP, STABLE_AFTER_MS } from "../../resource/guard/crash_loop.ts";
import type { Standing } from "../../resource/runner/runner_types.ts";
import type { Environment } from "../ground/environment.ts";
import { Violation } from "../ground/violation.ts";
import type { Guest } from "./guests.ts";
import type { Core, Host } from "./host.ts";

/** The state that the guards of all machines share. */
export interface GuardWorld extends Environment {
  /** The node and epoch of each group's start with the highest epoch. */
  readonly newestStarts: Map<string, { readonly node: string; readonly epoch: number }>;
  /** The number of starts that adopted resources from a previous agent. */
  adoptions: number;
  /** The virtual machines, keyed by group name. */
  readonly guests: Map<string, Guest>;
}

/** The parts of the simulated machine that guards use. */
export interface GuardHost extends Host {
  readonly world: GuardWorld;
}

/** A group that can be adopted. Without `standings`, all its resources are running. */
export interface Left {
  readonly standings?: ReadonlyMap<string, Standing>;
}

/** The state of one group's guard. Times refer to the machine's clock. */
interface Cell {
  readonly epoch: number;
  /** Since when no resource has been starting or stopping. */
  steadySince: number;
  /** The standings that the next agent finds, by the ids of the resources, or null if it must sweep. */
  left: Left | null;
  until: number;
  kept: number;
  deaths: number;
  /**
   * Whether an agent manages the group (`tended`), that agent has ended (`left`), or the leftovers
   * are being stopped (`sweeping`).
   */
  state: "tended" | "left" | "sweeping";
}

/** The number of deadtimes for which a group on a sole replica outlives its agent. */
const SOLE = 10;
/** The time to stop a group's leftover resources, in deadtimes. */
const SWEEP = 0.1;

/** Keeps a guard for each started group of a machine, if the option `guards` is set. */
export class Guards {
  readonly #machine: GuardHost;
  readonly #cells = new Map<string, Cell>();
  /** The callbacks that wait until a group's leftovers have been stopped. */
  readonly #waiting = new Map<string, (() => void)[]>();
  readonly #leases = new Map<string, Pick<Cell, "until" | "kept">>();
  /** Groups whose programs have outlived an agent in maintenance mode, and have no deadline. */
  readonly #unleased = new Set<string>();
  #held = false;
  /** The file in the runtime directory that counts crashes. */
  runs: RunHistory | null = null;

  constructor(machine: GuardHost) {
    this.#machine = machine;
  }

  /** The epoch of each group that has leftover resources. */
  get left(): Record<string, number> {
    const cells = [...this.#cells].filter(([group, { left }]) =>
      left !== null && (!this.runsUnleased(group) || this.runsOn(group))
    );
    return Object.fromEntries(cells.map(([group, { epoch }]) => [group, epoch]));
  }

  /** Whether resources of the group are still running without an agent. */
  runsOn(group: string): boolean {
    const cell = this.#cells.get(group);
    return cell !== undefined && cell.state !== "tended" && this.#machine.now < cell.until;
  }

  /**
   * Whether programs of the group have outlived an agent in maintenance mode. `runsOn` does not count
   * them, because the administrator of a random world forces commands without checking for them.
   */
  runsUnleased(group: string): boolean {
    return this.#unleased.has(group);
  }

  /** Maintenance mode begins or ends. */
  hold(on: boolean): void {
    this.#held = on;
    if (!on) this.#unleased.clear();
  }

  /** While this is on, no program outlives its lease. */
  enforceLeases(agent: Core, on: boolean): void {
    this.#held = !on && agent.state.maintenance;
    if (!on) return;
    this.#later(agent, this.#unleased.size * SWEEP * agent.state.timing.deadtime, () => {
      this.#unleased.clear();
      agent.dispatch({ type: "leasesEnforced" });
    });
  }

  /** Whether the processes of the group are neither frozen nor killed. */
  permits(group: string): boolean {
    if (this.#cells.get(group)?.state !== "tended") return this.runsOn(group);
    return this.#machine.now < (this.#leases.get(group)?.until ?? 0);
  }

  /** Records the new lease of a group. */
  lease(group: string, until: number, kept: number): void {
    this.#leases.set(group, { until, kept });
  }

  /** Starts a group's guard, and passes to `then` the leftover resources that it adopts, if any. */
  start(group: string, epoch: number, then: (left: Left | null, deaths: number) => void): void {
    const { world, name } = this.#machine;
    if (!world.options.guards) return then(null, 0);
    this.whenSwept(group, () => {
      const { now } = this.#machine;
      const left = this.#cells.get(group);
      const adopts = left?.state === "left" && now < left.until;
      const last = world.newestStarts.get(group);
      if (adopts && last !== undefined && last.epoch > left.epoch && last.epoch < epoch) {
        throw new Violation(
          "P2",
          `${name} adopts a mount of ${group} that is stale, because ${last.node} has run the ` +
            "group since",
        );
      }
      if (adopts) world.adoptions++;
      if (adopts) this.#unleased.delete(group);
      if (epoch > (last?.epoch ?? 0)) world.newestStarts.set(group, { node: name, epoch });
      const deaths = adopts || left?.state === "tended" ? left.deaths : 0;
      const cell = { epoch, steadySince: Infinity, left: null, until: 0, kept: 0, deaths };
      this.#cells.set(group, { ...cell, state: "tended" });
      then(adopts ? left.left : null, deaths);
    });
  }

  /** Records what the next agent would find of a group. */
  describe(group: string, left: Left | null): void {
    const cell = this.#cells.get(group);
    if (cell?.state !== "tended") return;
    const { now } = this.#machine;
    if (now - cell.steadySince >= STABLE_AFTER_MS) cell.deaths = 0;
    cell.left = left;
    cell.steadySince = left && !left.standings ? Math.min(cell.steadySince, now) : Infinity;
  }

  /** Called when a group has stopped. */
  stopped(group: string): void {
    if (this.#cells.get(group)?.state === "tended") this.#cells.delete(group);
  }

  /** Calls `then` immediately or, if the group's leftovers are being stopped, afterwards. */
  whenSwept(group: string, then: () => void): void {
    if (this.#waiting.has(group)) this.#waiting.get(group)!.push(then);
    else then();
  }

  /** Stops a group's leftover resources, which takes some simulated time. */
  sweep(agent: Core, group: string): void {
    const cell = this.#cells.get(group);
    if (cell === undefined || cell.state === "tended" || this.#waiting.has(group)) return;
    const waiting: (() => void)[] = [];
    cell.state = "sweeping";
    this.#waiting.set(group, waiting);
    this.#later(agent, SWEEP * agent.state.timing.deadtime, () => {
      this.#cells.delete(group);
      this.#machine.world.guests.get(group)?.destroy(this.#machine.name);
      this.#waiting.delete(group);
      for (const then of waiting) then();
      agent.dispatch({ type: "swept", group });
    });
  }

  /**
   * Marks all groups as leftovers because the agent has ended. `planned` means that it did not
   * crash.
   */
  orphan(planned: boolean): void {
    const { now, world } = this.#machine;
    for (const [group, cell] of this.#cells) {
      if (cell.state !== "tended") continue;
      const { until = 0, kept = 0 } = this.#leases.get(group) ?? {};
      if (this.#held && until > now) this.#unleased.add(group);
      const deaths = planned ? 0 : now - cell.steadySince < STABLE_AFTER_MS ? cell.deaths + 1 : 1;
      const most = now + SOLE * world.options.deadtime;
      Object.assign(cell, { until: Math.min(until, most), kept, deaths, state: "left" });
    }
    this.#waiting.clear();
    this.#leases.clear();
    if (planned) this.runs = null;
    this.#held = false;
  }

  /** Discards all state because the machine has been powered off or rebooted. */
  clear(): void {
    this.#cells.clear();
    this.runs = null;
    this.#unleased.clear();
  }

  /** Hands the existing guards to a new agent, before it sends its first frame. */
  inherit(agent: Core): void {
    this.runs = countRun(agent.state, this.runs);
    for (const cell of this.#cells.values()) cell.until = Math.min(cell.until, cell.kept);
    for (const [group, { state, until, deaths, left }] of this.#cells) {
      if (state === "sweeping" || left === null) this.sweep(agent, group);
      this.#expire(agent, group, until);
      if (left && deaths >= CRASH_LOOP) agent.dispatch({ type: "crashLoop", group, deaths });
    }
  }

  #expire(agent: Core, group: string, at: number): void {
    const { now, rate } = this.#machine;
    if (now >= at) this.sweep(agent, group);
    else this.#later(agent, (at - now) / rate + 1, () => this.#expire(agent, group, at));
  }

  #later(agent: Core, delay: number, action: () => void): void {
    this.#machine.world.schedule.after(delay, () => {
      if (this.#machine.agent === agent) this.#machine.onMain(action);
    });
  }
}
