/**
 * The conditions that an agent detects outside its core: ping targets, the watchdog, missing
 * programs and the record of a self-fence. As in the daemon, they are reported again to each new
 * agent process.
 */
import type { PastFailure } from "../../cluster/protocol/events.ts";
import { pingTargets } from "../ground/configuration.ts";
import type { Host } from "./host.ts";

/** What is wrong with a machine, beside its disks and services. */
export interface Readings {
  /** How many ping targets do not answer. */
  readonly unreachable: number;
  /** An interface with a virtual IP address has lost its carrier. */
  readonly unplugged: boolean;
  /** It may run no group, as with a required watchdog that cannot be armed. */
  readonly unfit: boolean;
  /** A program of its groups is missing. That is reported and decides nothing. */
  readonly unready: boolean;
}

/** Nothing is wrong. */
export const GOOD_READINGS: Readings = {
  unreachable: 0,
  unplugged: false,
  unfit: false,
  unready: false,
};

/** One for a machine. */
export class Sensors {
  readonly #machine: Host;
  readings = GOOD_READINGS;
  /** For the next run: the failure for which the machine reset itself. */
  barred: PastFailure | null = null;

  constructor(machine: Host) {
    this.#machine = machine;
  }

  /** A run begins. */
  begin(): void {
    const { barred } = this;
    this.barred = null;
    if (barred !== null) this.#machine.agent?.dispatch({ type: "failedBefore", ...barred });
    this.#tell({ ...GOOD_READINGS, unreachable: -1 });
  }

  /** Some readings change. */
  set(change: Partial<Readings>): void {
    const before = this.readings;
    this.readings = { ...before, ...change };
    this.#machine.onMain(() => this.#tell(before));
  }

  #tell(before: Readings): void {
    const { agent, world: { options } } = this.#machine;
    const { unreachable, unplugged, unfit, unready } = this.readings;
    if (agent === null) return;
    if (options.ping > 0 && unreachable !== before.unreachable) {
      const targets = pingTargets(options).map((target, index) => [target, index >= unreachable]);
      agent.dispatch({ type: "reach", targets: Object.fromEntries(targets) });
    }
    if (unplugged !== before.unplugged) agent.dispatch({ type: "carrier", present: !unplugged });
    if (unfit !== before.unfit) {
      agent.dispatch({ type: "unfit", reason: unfit ? "the watchdog cannot be armed" : null });
    }
    if (unready !== before.unready) {
      const lacks = [...agent.state.groups.keys()].map((group) => [group, "a program is missing"]);
      agent.dispatch({ type: "unready", groups: Object.fromEntries(unready ? lacks : []) });
    }
  }
}
