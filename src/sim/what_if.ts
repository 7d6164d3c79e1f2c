/**
 * Simulates a user's own configuration with the faults that the user requests, and produces a
 * timeline of the decisions and their reasons.
 */
import { formatSeconds } from "../base/format.ts";
import type { LogEvent } from "../protocol/messages.ts";
import type { Config, GroupConfig } from "../config/types.ts";
import { healthProblem, ownerOf } from "./checks/health.ts";
import type { TimedFault } from "./faults/faults.ts";
import { Injector } from "./faults/injector.ts";
import { SeededRandom } from "./ground/seeded_random.ts";
import { DEFAULT_OPTIONS, type Options } from "./ground/options.ts";
import { Violation } from "./ground/violation.ts";
import { buildClients, buildWorld } from "./simulation.ts";
import type { World } from "./world.ts";
import { clientInterfaces } from "./ground/client_networks.ts";
import type { Machine } from "./machine/machine.ts";

/** The maximum size of a simulated volume, in 4 KiB blocks. */
export const MAX_BLOCKS = 2048;
/** The time that a new cluster may take to become healthy, as a multiple of `initdead`. */
const BOOT_INITDEADS = 3;

/** One line of a timeline. */
export interface Entry {
  /** The milliseconds since the cluster first became healthy. */
  readonly at: number;
  /**
   * A node's name, `you` for a fault that the user requested, or `clients` for a change in
   * availability.
   */
  readonly who: string;
  /** The rule name of a logged event, or an empty string for other lines. */
  readonly rule: string;
  readonly text: string;
  readonly level: LogEvent["level"];
  /** The facts on which the decision was based. */
  readonly known: LogEvent["known"];
}

/** A period in which clients could not reach a group. */
export interface Outage {
  readonly group: string;
  readonly from: number;
  /** Infinity if the group was still unavailable when the simulation ended. */
  readonly to: number;
  /** The active nodes before and after the outage, or an empty string if there was none. */
  readonly before: string;
  readonly after: string;
}

/** The state of the cluster at the end of the simulation. */
export interface EndState {
  readonly outages: readonly Outage[];
  /** Human-readable states of the nodes, groups and volumes. */
  readonly nodes: readonly { readonly name: string; readonly state: string }[];
  readonly groups: readonly { readonly name: string; readonly state: string }[];
  readonly volumes: readonly { readonly name: string; readonly state: string }[];
  /** The description of the violated guarantee, or null if all guarantees held. */
  readonly violation: string | null;
}

/** The scenario that the user wants to simulate. */
export interface Script {
  /** The faults, with times relative to the moment at which the cluster first became healthy. */
  readonly happenings: readonly TimedFault[];
  /** The length of the simulation in milliseconds. */
  readonly until: number;
  /** The seed affects only details such as latencies, and not the faults. */
  readonly seed: number;
}

/** Simulates a script, and calls `tell` with each entry of the timeline in order. */
export function whatIf(config: Config, script: Script, tell: (entry: Entry) => void): EndState {
  const small = shrunkVolumes(config);
  const world = buildWorld(optionsFor(small, script), small, null);
  const watch = new Watch(world, config.groups, tell);
  let violation: string | null = null;
  try {
    boot(world);
    watch.begin();
    const injector = new Injector(world);
    for (const { at, ...fault } of script.happenings) {
      world.schedule.after(at, () => injector.inject(fault as TimedFault));
    }
    world.schedule.run(world.now + script.until, () => watch.look());
    for (const history of world.histories.values()) history.check();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    violation = error.message;
  }
  return { ...endState(world), outages: watch.outages(), violation };
}

/**
 * Limits the sizes of the volumes, which affect only the duration of a resync and not the cluster's
 * decisions.
 */
function shrunkVolumes(config: Config): Config {
  const volumes = config.volumes.map((volume) => ({
    ...volume,
    size: Math.min(volume.size, MAX_BLOCKS * 4096),
  }));
  return { ...config, volumes };
}

function optionsFor({ cluster, nodes, volumes }: Config, { seed }: Script): Options {
  const { keepalive, deadtime } = cluster;
  return {
    ...DEFAULT_OPTIONS,
    seed,
    mode: cluster.quorum,
    keepalive,
    deadtime,
    runners: nodes.filter(({ witness }) => !witness).length,
    witnesses: nodes.filter(({ witness }) => witness).length,
    links: Math.max(...nodes.map(({ links }) => links.length)),
    volumes: volumes.length,
    power: "many",
    clients: 1,
    think: Math.max(20, keepalive / 4),
  };
}

/** Starts all agents and clients, and waits until the cluster is healthy. */
function boot(world: World): void {
  const { schedule, machines, config: { cluster } } = world;
  const random = SeededRandom.named(world.options.seed, "start");
  for (const machine of machines) {
    schedule.after(random.between(0, cluster.keepalive), () => machine.start());
  }
  for (const { clients } of buildClients(world)) for (const client of clients) client.start();
  const limit = BOOT_INITDEADS * cluster.initdead;
  while (healthProblem(world) !== null) {
    if (world.now > limit) {
      throw new Violation("P4", `the cluster does not become healthy: ${healthProblem(world)}`);
    }
    schedule.run(world.now + cluster.keepalive / 4);
  }
}

/** Builds the timeline, and tracks on which nodes each group is available. */
class Watch {
  readonly #world: World;
  readonly #groups: readonly GroupConfig[];
  readonly #tell: (entry: Entry) => void;
  #zero = 0;
  /** The nodes on which each group is currently available. */
  readonly #where = new Map<string, string>();
  readonly #unavailable = new Map<string, { from: number; before: string }>();
  readonly #outages: Outage[] = [];

  constructor(world: World, groups: readonly GroupConfig[], tell: (entry: Entry) => void) {
    this.#world = world;
    this.#groups = groups;
    this.#tell = tell;
  }

  begin(): void {
    const world = this.#world;
    this.#zero = world.now;
    for (const { name } of this.#groups) this.#where.set(name, ownerOf(world, name)?.name ?? "");
    world.onNote = (who, note) => this.#note(who, note);
    world.onSaid = (who, text) => this.#said(who, text);
  }

  /**
   * Updates the availability of all groups. It returns false so that the schedule keeps running.
   */
  look(): boolean {
    for (const { name } of this.#groups) this.#lookAt(name);
    return false;
  }

  outages(): Outage[] {
    const open = [...this.#unavailable].map(([group, { from, before }]) => ({
      group,
      from,
      to: Infinity,
      before,
      after: "",
    }));
    return [...this.#outages, ...open];
  }

  #lookAt(group: string): void {
    const where = this.#world.machines.filter((each) =>
      each.runs(group) && this.#isReached(each, group)
    )
      .map(({ name }) => name).join(" and ");
    const before = this.#where.get(group)!;
    if (where === before) return;
    const at = this.#world.now - this.#zero;
    this.#where.set(group, where);
    const dark = this.#unavailable.get(group);
    if (where === "") {
      this.#unavailable.set(group, { from: at, before });
      this.#line("clients", "", `${group} is unavailable`);
      return;
    }
    this.#unavailable.delete(group);
    const from = dark?.from ?? at;
    if (dark !== undefined) {
      this.#outages.push({ group, from, to: at, before: dark.before, after: where });
    }
    const after = dark === undefined ? "" : ` after ${formatSeconds(at - from, 3)}`;
    this.#line("clients", "", `${group} is available on ${where}${after}`);
  }

  /** Clients are on the side of a cut that has the other machines, if that has at least two. */
  #isReached(machine: Machine, group: string): boolean {
    const { config, options, machines, network } = this.#world;
    if (network.isIntact && !machine.sensors.readings.unplugged) return true;
    const others = machines.filter((each) => each !== machine);
    const reaches = (from: Machine, link: number) =>
      others.some((to) => to !== from && network.isOpen(from, to, link));
    return clientInterfaces(config, machine.name, options)
      .filter(({ groups }) => groups.includes(group)).every(({ links }) =>
        !machine.sensors.readings.unplugged &&
        links.every((link) => reaches(machine, link) || !others.some((it) => reaches(it, link)))
      );
  }

  #note(who: string, { rule, text, group, level, known }: LogEvent): void {
    const about = group === undefined || text.includes(group) ? "" : `${group}: `;
    this.#line(who, rule, `${about}${text}`, level, known);
  }

  /**
   * Adds the lines about faults and agent processes to the timeline, and omits those about client
   * requests.
   */
  #said(who: string, text: string): void {
    const [, mark, rest] = /^(\.\.\.|---) (.*)$/.exec(text) ?? [];
    if (mark !== undefined) this.#line(who === "sim" ? "you" : who, "", rest!);
  }

  #line(
    who: string,
    rule: string,
    text: string,
    level: LogEvent["level"] = "info",
    known: LogEvent["known"] = {},
  ): void {
    this.#tell({ at: this.#world.now - this.#zero, who, rule, text, level, known });
  }
}

function endState(world: World): Omit<EndState, "outages" | "violation"> {
  const { machines, config } = world;
  const nodes = machines.map(({ name, agent, witness, main }) => ({
    name,
    state: agent === null
      ? "agent not running"
      : main.heldUntil > world.now
      ? "paused"
      : witness
      ? "running (witness)"
      : "running",
  }));
  const groups = config.groups.map(({ name }) => {
    const owner = ownerOf(world, name);
    if (owner !== null) return { name, state: `running on ${owner.name}` };
    const why = machines.flatMap(({ agent, name: node }) => {
      const group = agent?.state.groups.get(name);
      return group === undefined ? [] : [`${node}: ${group.placement.decision.why.text}`];
    });
    return { name, state: ["not running", ...why].join("; ") };
  });
  const volumes = config.volumes.map(({ name, replicas }) => ({
    name,
    state: replicas.map(({ node }) => {
      const plane = world.machine(node).agent?.volumes.get(name)?.plane;
      if (!plane) return `${node}: not open`;
      const { role, disk, peers } = plane.state;
      const link = peers[0] === undefined ? "" : `, ${peers[0].connection}`;
      return `${node}: ${role}, ${disk}${link}`;
    }).join("; "),
  }));
  return { nodes, groups, volumes };
}
