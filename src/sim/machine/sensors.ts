/**
 * The conditions that an agent detects outside its core: ping targets, the watchdog, missing
 * programs and the record of a self-fence. As in the daemon, they are reported again to each new
 * agent process.
 */
import type { ClusterEffect, ClusterEvent, PastFailure } from "../../protocol/events.ts";
import { PING_MISSES } from "../../protocol/client_network.ts";
import { pingTargets } from "../ground/configuration.ts";
import type { Host } from "./host.ts";
import { resultKey } from "../../config/constraints/check_results.ts";
import { clientInterfaces } from "../ground/client_networks.ts";

/** The faults of a machine, other than those of its disks and services. */
export interface Readings {
  /** How many ping targets do not answer. */
  readonly unreachable: number;
  /** The named checks that fail. */
  readonly failing: readonly string[];
  /** The interfaces with virtual IP addresses have lost their carrier. */
  readonly unplugged: boolean;
  /** The path to the clients, the ping targets and the other replica is cut. */
  readonly severed: boolean;
  /** The node may run no group, as with a required watchdog that cannot be armed. */
  readonly unfit: boolean;
  /** A program of its groups is missing. That is reported and decides nothing. */
  readonly unready: boolean;
}

/** The readings of a healthy machine. */
export const GOOD_READINGS: Readings = {
  unreachable: 0,
  failing: [],
  unplugged: false,
  severed: false,
  unfit: false,
  unready: false,
};

export class Sensors {
  readonly #machine: Host;
  readings = GOOD_READINGS;
  /** For the next run: the failure for which the machine reset itself. */
  barred: PastFailure | null = null;
  /** The agent whose checks have had their first results. */
  #checked: Host["agent"] = null;
  /** The groups in whose mounts an administrator is working, each with the time at which that began. */
  readonly inUse = new Map<string, number>();
  /** The time from which the pinger has missed enough replies to report a severed path. */
  #pingsFailAt = 0;

  constructor(machine: Host) {
    this.#machine = machine;
  }

  /** Reports the current readings to a newly started agent. */
  begin(): void {
    const { barred } = this;
    this.barred = null;
    if (barred !== null) this.#machine.agent?.dispatch({ type: "failedBefore", ...barred });
    this.#tell({ ...GOOD_READINGS, unreachable: -1 });
    const { agent, world: { schedule, options } } = this.#machine;
    if (!agent?.state.config.groups.some(({ checks }) => checks)) return;
    // Every second agent has slow checks.
    const isSlow = options.checks && agent.state.self.incarnation % 2 === 0;
    schedule.after(isSlow ? 1.5 * options.deadtime : 1, () => {
      if (this.#machine.agent !== agent) return;
      this.#checked = agent;
      this.#machine.onMain(() => this.#tellResults());
    });
  }

  /** Changes some readings and reports them to the agent. */
  set(change: Partial<Readings>): void {
    const before = this.readings;
    this.readings = { ...before, ...change };
    this.#machine.onMain(() => this.#tell(before));
    if (this.readings.severed === before.severed) return;
    const { schedule, config: { cluster: { pingInterval } } } = this.#machine.world;
    const delay = (before.severed ? 1 : PING_MISSES + 0.5) * pingInterval;
    this.#pingsFailAt = schedule.now + delay;
    schedule.after(delay, () => this.#machine.onMain(() => this.#tellResults()));
  }

  /** Answers an effect that precedes a planned move. */
  answerTo(
    effect: Extract<
      ClusterEffect,
      { type: "prepareHandover" | "flush" | "testTarget" | "findUsers" }
    >,
  ): ClusterEvent {
    if (effect.type === "findUsers") {
      return { ...effect, type: "usersFound", isUsed: this.inUse.has(effect.group) };
    }
    if (effect.type === "flush") return { ...effect, type: "flushed" };
    if (effect.type === "prepareHandover") return { ...effect, type: "handoverPrepared" };
    return {
      type: "targetTested",
      id: effect.id,
      reason: this.readings.unready ? "a program is missing" : null,
    };
  }

  #tellResults(): void {
    const { agent, world: { options, schedule } } = this.#machine;
    const { severed, failing } = this.readings;
    const isCut = severed && schedule.now >= this.#pingsFailAt;
    const unreachable = isCut ? options.ping : this.readings.unreachable;
    if (agent === null) return;
    const groups = agent === this.#checked ? agent.state.config.groups : [];
    const results = [
      ...pingTargets(options).map((target, index) => [target, index >= unreachable]),
      ...groups.flatMap(({ checks = [] }) => checks).map((
        { name },
      ) => [resultKey(name), !failing.includes(name)]),
    ];
    agent.dispatch({ type: "reach", targets: Object.fromEntries(results) });
  }

  #tell(before: Readings): void {
    const { agent, world: { options } } = this.#machine;
    const { unreachable, failing, unplugged, unfit, unready } = this.readings;
    if (agent === null) return;
    if (options.ping > 0 && unreachable !== before.unreachable || failing !== before.failing) {
      this.#tellResults();
    }
    if (unplugged !== before.unplugged) agent.dispatch({ type: "carrier", present: !unplugged });
    const { config, self } = agent.state;
    const groups = config.groups.filter(({ onNetworkLoss }) => onNetworkLoss !== "ignore");
    const interfaces = clientInterfaces({ ...config, groups }, self.node, options)
      .filter(({ groups }) => groups.length > 0).map((each) => ({
        ...each,
        hasCarrier: !unplugged,
      }));
    if (unplugged !== before.unplugged || interfaces.some(({ links }) => links.length > 0)) {
      agent.dispatch({ type: "interfaces", interfaces });
    }
    if (unfit !== before.unfit) {
      agent.dispatch({ type: "unfit", reason: unfit ? "the watchdog cannot be armed" : null });
    }
    if (unready !== before.unready) {
      const lacks = [...agent.state.groups.keys()].map((group) => [group, "a program is missing"]);
      agent.dispatch({ type: "unready", groups: Object.fromEntries(unready ? lacks : []) });
    }
  }
}
