/** Checks that the retries of failed groups neither loop nor interrupt a repair. */
import { Violation } from "../ground/violation.ts";
import { groupRecordOf } from "./contact.ts";
import type { Watched } from "./required_groups.ts";

/** A group loops if it is taken more often than this within `LOOKS`, whatever the faults are. */
const MOST_TAKES = 10;
/** The number of looks at the cluster in one deadtime. */
const LOOKS = 8;
/** The deadtimes after a failure, or after the beginning of a repair, in which the group may still leave. */
const GRACE = 3;

export class RetryWatch {
  readonly #world: Watched;
  /** For each group, its epochs at the latest looks. */
  readonly #epochs = new Map<string, number[]>();
  /** The turns that are known to have ended. */
  readonly #ended = new Set<string>();

  constructor(world: Watched) {
    this.#world = world;
  }

  look(): void {
    for (const name of this.#world.groupNames) this.#checkTakes(name);
    this.#checkRepairs();
  }

  #checkTakes(name: string): void {
    const epoch = groupRecordOf(this.#world, name)?.epoch;
    if (epoch === undefined) return;
    const seen = [...this.#epochs.get(name) ?? [], epoch].slice(-LOOKS);
    this.#epochs.set(name, seen);
    // A new era skips epochs, but only once.
    const takes = seen.slice(1).map((each, at) => Math.min(each - seen[at]!, MOST_TAKES / 2));
    if (takes.reduce((sum, each) => sum + Math.max(0, each), 0) <= MOST_TAKES) return;
    const at = this.#world.now.toFixed(0);
    throw new Violation("flapping", `${name} is taken and released in a loop at ${at} ms`);
  }

  /** A node begins to rest when it ends its turn. */
  #checkRepairs(): void {
    const { machines, now, options: { deadtime } } = this.#world;
    for (const machine of machines) {
      for (const [name, since] of machine.sensors.inUse) {
        const group = machine.agent?.state.groups.get(name);
        const ban = group?.failures.ban;
        if (ban?.restsUntil === undefined || ban.lastTurn !== group!.epoch) continue;
        const key = `${machine.name} ${name} ${ban.lastTurn}`;
        if (this.#ended.has(key)) continue;
        this.#ended.add(key);
        // A rest that is older than the repair is first seen when the repair begins.
        if (Math.min(now - since, machine.now - ban.at) < GRACE * deadtime) continue;
        const text = `${machine.name} ends its turn at ${now.toFixed(0)} ms, during a repair of`;
        throw new Violation("repair", `${text} ${name}`);
      }
    }
  }
}
