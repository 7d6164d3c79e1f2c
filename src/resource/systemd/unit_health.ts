/** The health of a resource that has a unit: that of the unit, and of its working units. */

import type { ResourceBase } from "../../config/types.ts";
import { pause } from "../../os/process/timers.ts";
import type { Caveat } from "../caveat.ts";
import { type Health, type ResourceContext, serviceOutput } from "../kind.ts";
import type { ExitWatch } from "../process/exit_watch.ts";
import { isDown, isUp, lastJournalLines, showUnits, type UnitState } from "./systemctl.ts";
import { type Observation, UnitMonitor } from "./unit_monitor.ts";
import {
  isResting,
  isUmbrella,
  lastingParts,
  showLastingParts,
  UNAWAITED,
} from "./working_units.ts";

/** A service that systemd does not await counts as started after this many milliseconds. */
const SETTLE = 100;

/** The observation of a resource's own unit, and the health of the working units of an umbrella. */
interface Reading extends Observation {
  readonly parts: Health;
}

/** The same for `systemd` resources and init scripts. A check runs at most one systemctl as a rule. */
export class UnitHealth {
  readonly #config: ResourceBase;
  readonly #context: ResourceContext;
  readonly #watch: ExitWatch | undefined;
  #monitors = new Map<string, UnitMonitor>();
  /** The names of an umbrella's lasting parts, or null if they have not been looked up. */
  #parts: readonly string[] | null = null;
  /**
   * The parts that have not run since the start or adoption, although others have. They are only
   * reported, because a part that is broken on every node must not keep the whole service down.
   */
  #broken = new Set<string>();
  /** The latest states of the unit and of those parts. */
  states: readonly UnitState[] = [];

  constructor(config: ResourceBase, context: ResourceContext, watch?: ExitWatch) {
    this.#config = config;
    this.#context = context;
    this.#watch = watch;
  }

  /** Changes with every start of one of the units. */
  get invocation(): string {
    return this.#all().map(({ invocation }) => invocation).join(" ");
  }

  /** Whether the latest health check found a unit stopped or starting because of a job or an upgrade. */
  get caveat(): Caveat {
    const transition = this.#all().find((each) => each.transition !== null)?.transition;
    return transition ? { transition } : {};
  }

  /** Whether a part could not be started, although others run. */
  get hasBrokenPart(): boolean {
    return this.#broken.size > 0;
  }

  /** Whether no main process is known to have exited. */
  get lives(): boolean {
    return this.#all().every(({ lives }) => lives);
  }

  /** Begins to monitor a resource that was found running. */
  async begin(unit: string, state: UnitState, signal: AbortSignal): Promise<void> {
    await this.#begin(unit, state, await showLastingParts(state, signal));
  }

  /** Like `begin` after a start. An umbrella becomes active although a working unit cannot start. */
  async confirmStart(
    unit: string,
    state: UnitState,
    signal: AbortSignal,
    isAdoption = false,
  ): Promise<void> {
    let parts = await showLastingParts(state, signal);
    while (isUp(state) && parts.some(({ Job }) => Number(Job) > 0)) {
      await pause(SETTLE, signal);
      parts = await showUnits(parts.map(({ Id }) => Id), signal);
    }
    parts = await settled(parts, signal);
    const [failed] = parts.filter(isBroken);
    const mayFailOver = !isAdoption && this.#context.canFailOver?.() !== false;
    const isNeeded = mayFailOver || !parts.some(isWorking);
    if (failed && isUp(state) && isNeeded) throw new Error(await this.describe(failed.Id, failed));
    await this.#begin(unit, state, parts);
  }

  async #begin(unit: string, state: UnitState, parts: readonly UnitState[]): Promise<void> {
    this.end();
    this.#parts = parts.map(({ Id }) => Id);
    this.states = [state, ...parts];
    this.#broken = brokenBesideOthers(parts);
    await this.#monitor(unit).begin(state);
    for (const part of isUp(state) ? parts : []) {
      if (!isUmbrella(part)) await this.#monitor(part.Id, true).begin(part);
    }
    this.#watch?.begin(...this.#all().flatMap(({ pids }) => pids));
  }

  /** Forgets the units, because the resource is about to be stopped or started. */
  end(): void {
    this.#watch?.end();
    this.#monitors = new Map();
    this.#parts = null;
    this.#broken = new Set();
    this.states = [];
  }

  /** Explains why a unit is not running. */
  describe(unit: string, state: UnitState): Promise<string> {
    return new UnitMonitor(unit, false, this.#config, this.#context).describe(state);
  }

  /** Passes on the journals of the running units. */
  async collectOutput(): Promise<void> {
    const output = serviceOutput(this.#context, this.#config.id);
    for (const state of this.states) (await lastJournalLines(state)).forEach(output);
  }

  /** Runs the health check of a `systemd` resource. */
  async ofUnit(unit: string, signal: AbortSignal): Promise<Health> {
    const monitor = this.#monitor(unit);
    const reading = await this.#read(unit, signal);
    const own = await monitor.judge(reading);
    return this.#keepWatching(worstOf([own, reading.parts]));
  }

  /**
   * Runs the health check of an init script. Its status fails while its unit restarts, and if it cannot
   * connect to systemd. A failure therefore counts only if the unit was the same before and after it.
   */
  async ofScript(
    unit: string,
    status: (signal: AbortSignal) => Promise<Health>,
    signal: AbortSignal,
  ): Promise<Health> {
    const monitor = this.#monitor(unit);
    let health = await status(signal);
    // While the service runs as before, there is no need to ask systemd.
    if (health.state === "running" && this.#all().every(({ isUnchanged }) => isUnchanged)) {
      return this.#keepWatching(health);
    }
    for (let before = "";; health = await status(signal)) {
      const { state, pending, parts } = await this.#read(unit, signal, health.state === "running");
      if (pending !== null) return this.#keepWatching(pending);
      if (parts.state !== "running" || parts.caveat || this.caveat.transition) {
        return this.#keepWatching(parts);
      }
      if (health.state === "running") {
        return this.#keepWatching(await monitor.judgeProcesses(state));
      }
      const run = `${state.ActiveState} ${this.invocation}`;
      if (run === before || isDown(state)) return health;
      before = run;
    }
  }

  async #read(unit: string, signal: AbortSignal, serves = false): Promise<Reading> {
    const [own, monitors] = [this.#monitor(unit), this.#monitors];
    const upgrading = this.#all().filter(({ awaitsUpgrade }) => awaitsUpgrade);
    const observe = (monitor: UnitMonitor, state: UnitState, serves = false) =>
      monitor.observe(state, { wasUpgrading: upgrading.includes(monitor), serves }, signal);
    const [first, ...known] = await showUnits([unit, ...this.#parts ?? []], signal);
    const { state, pending } = await observe(own, first!, serves);
    // The jobs of an umbrella include those of its parts, and an init script need not use its unit.
    const counts = state === first && pending === null && isUp(state);
    const parts = this.#parts === null && counts ? await showLastingParts(state, signal) : known;
    // The resource may have been stopped or started meanwhile.
    if (!counts || monitors !== this.#monitors) return { state, pending, parts: worstOf([]) };
    if (this.#parts === null) this.#broken = brokenBesideOthers(parts);
    this.#parts = parts.map(({ Id }) => Id);
    this.states = [state, ...parts];
    // An administrator may have removed a part from the umbrella.
    const working = lastingParts(state, parts).filter((part) => !isUmbrella(part));
    for (const name of monitors.keys()) {
      if (name !== unit && !working.some(({ Id }) => Id === name)) monitors.delete(name);
    }
    const healths: Health[] = [];
    for (const part of working) {
      const monitor = this.#monitor(part.Id, true);
      if (isUp(part)) this.#broken.delete(part.Id);
      if (this.#broken.has(part.Id)) {
        healths.push({ state: "running", caveat: { doubt: `${part.Id} could not be started` } });
      } else healths.push(await monitor.judge(await observe(monitor, part)));
    }
    return { state, pending, parts: worstOf(healths) };
  }

  #keepWatching(health: Health): Health {
    if (health.state !== "running") return health;
    if (this.#all().some((each) => each.isBetweenProcesses)) this.#watch?.checkSoon();
    else this.#watch?.follow(...this.#all().flatMap(({ pids }) => pids));
    return health;
  }

  #all(): UnitMonitor[] {
    return [...this.#monitors.values()];
  }

  #monitor(unit: string, isPart = false): UnitMonitor {
    const monitor = this.#monitors.get(unit) ??
      new UnitMonitor(unit, isPart, this.#config, this.#context);
    this.#monitors.set(unit, monitor);
    return monitor;
  }
}

/** Reads units again that have just started, if systemd cannot tell whether they will exit at once. */
export async function settled(units: UnitState[], signal: AbortSignal): Promise<UnitState[]> {
  if (!units.some(({ Type }) => UNAWAITED.includes(Type))) return units;
  await pause(SETTLE, signal);
  return await showUnits(units.map(({ Id }) => Id), signal);
}

/** systemd has not tested the conditions of a part whose dependencies have failed. */
function isBroken(part: UnitState): boolean {
  return !isUmbrella(part) && isDown(part) &&
    (!isResting(part) || part.ConditionTimestampMonotonic === "0");
}

function brokenBesideOthers(parts: readonly UnitState[]): Set<string> {
  const broken = parts.filter((part) => isBroken(part) && !isResting(part));
  return new Set(parts.some(isWorking) ? broken.map(({ Id }) => Id) : []);
}

function isWorking(part: UnitState): boolean {
  return !isUmbrella(part) && isUp(part);
}

function worstOf(healths: readonly Health[]): Health {
  return healths.find(({ state }) => state !== "running") ??
    healths.find(({ caveat }) => caveat) ?? { state: "running" };
}
