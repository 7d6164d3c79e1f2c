/**
 * Reports this node's remnants (`cluster/register/remnants.ts`) to the core, and lists them in the
 * runtime directory, because the configuration of the next agent process does not have them.
 */
import type { GroupConfig, ResourceConfig } from "../../config/types.ts";
import { namesIn } from "../../os/best_effort.ts";
import type { Remnants } from "../../protocol/config_hints.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import { serviceDigests } from "../../protocol/layout.ts";
import { groupsWithCells } from "../../resource/guard/left_cells.ts";
import type { GroupRunner } from "../../resource/runner/group_runner.ts";
import { type Configured, RunningResources } from "../../resource/runner/running_resources.ts";
import { type FormerResources, servicesOutside } from "./former_resources.ts";

const FILE = "remnants";
const UNCONFIGURED: Configured = { resources: [], textHash: undefined };

/** The parts of a group that may have remnants. */
export interface RemnantSource {
  readonly config: GroupConfig;
  readonly runner: GroupRunner;
  /** The runner's resources, which lag behind `config` until the removed ones have stopped. */
  readonly inRunner: readonly ResourceConfig[];
  readonly former: FormerResources;
}

/** The remnants of all groups on this node. */
export class RemnantLedger {
  readonly #directory: string;
  readonly #event: (event: ClusterEvent) => void;
  readonly #remnants = new Map<string, Remnants>();
  readonly #guarded: ReadonlySet<string>;
  readonly #listed: Set<string>;
  #hash: string;
  #isComplete = false;

  constructor(runtimeDir: string, hash: string, event: (event: ClusterEvent) => void) {
    this.#directory = runtimeDir;
    this.#hash = hash;
    this.#event = event;
    this.#guarded = groupsWithCells(runtimeDir);
    const files = namesIn(runtimeDir).filter((name) =>
      name.startsWith(`${FILE}.`) && !name.endsWith("~")
    );
    this.#listed = new Set(files.map((name) => name.slice(FILE.length + 1)));
  }

  /** The groups of which previous agent processes may have left resources running. */
  get leftGroups(): ReadonlySet<string> {
    return this.#guarded.union(this.#listed);
  }

  /** The resources of a group that previous agent processes may have left running. */
  leftOf(group: string, now: Configured): ResourceConfig[] {
    // This file outlives the stop of its group, so only a cell shows that it is current.
    const ran = this.#guarded.has(group) && new RunningResources(this.#directory, group).read(now);
    const listed = this.#listed.has(group) && this.#fileOf(group).read(UNCONFIGURED);
    return [...ran || [], ...servicesOutside(listed || [], ran || [])];
  }

  /** Whether a group has remnants. */
  has(group: string): boolean {
    return this.#remnants.has(group);
  }

  /** Reports the remnants of a group if they have changed. */
  update(source: RemnantSource): void {
    if (this.#isComplete && this.#store(source)) this.#report();
  }

  /** Makes the first report, which must precede the first heartbeat that a peer accepts. */
  begin(sources: Iterable<RemnantSource>): void {
    for (const source of sources) this.#store(source);
    this.#isComplete = true;
    if (this.#remnants.size > 0) this.#report();
  }

  /** Makes one report after `apply` has given a new configuration to all groups. */
  follow(hash: string, apply: () => Iterable<RemnantSource>): void {
    [this.#hash, this.#isComplete] = [hash, false];
    for (const source of apply()) this.#store(source);
    this.#isComplete = true;
    this.#report();
  }

  /** Returns whether the group's remnants have changed. */
  #store({ config, runner, inRunner, former }: RemnantSource): boolean {
    const group = config.name;
    const stateOf = ({ id }: ResourceConfig) =>
      runner.resources().find((each) => each.id === id)?.state ?? "stopped";
    const stopping = servicesOutside(inRunner, config.resources)
      .filter((each) => stateOf(each) !== "stopped");
    const all = [...former.removed, ...servicesOutside(stopping, former.removed)];
    if (all.length === 0) {
      if (this.#listed.delete(group)) this.#fileOf(group).remove();
      return this.#remnants.delete(group);
    }
    const isStuck = former.isStuck || stopping.some((each) => stateOf(each) === "unclean");
    const remnant = isStuck ? "stuck" : "stopping";
    const next: Remnants = { group, resources: serviceDigests(all), remnant };
    if (JSON.stringify(next) === JSON.stringify(this.#remnants.get(group))) return false;
    this.#remnants.set(group, next);
    this.#listed.add(group);
    this.#fileOf(group).write(all, UNCONFIGURED);
    return true;
  }

  #report(): void {
    this.#event({ type: "remnants", config: this.#hash, groups: [...this.#remnants.values()] });
  }

  #fileOf(group: string): RunningResources {
    return new RunningResources(this.#directory, group, FILE);
  }
}
