/** Delays the first stop of a switchover while the resources flush their cached data. */
import { withElapsed } from "../../base/phrases.ts";
import type { EffectCollector } from "./effect_collector.ts";
import type { RunnerEvent, Slot } from "./runner_types.ts";

/** The longest delay, in milliseconds. The stops then flush the rest, under their own timeouts. */
export const MAX_STOP_DELAY_MS = 5_000;

/** After these events, there is nothing left to flush or no service left to keep up. */
const ENDS: readonly RunnerEvent["type"][] = ["flushed", "stop", "suspend", "died", "lost"];

/** The part of the pure runner that decides how long the delay lasts. */
export class StopDelay {
  /** When the delay ends at the latest, or Infinity if there is none. */
  deadline = Infinity;
  readonly #out: EffectCollector;

  constructor(out: EffectCollector) {
    this.#out = out;
  }

  /** Begins the delay, provided that all resources are serving. */
  begin(now: number, slots: readonly Slot[]): void {
    const serves = ({ state, operation, failures }: Slot) =>
      state === "running" && operation === null && failures === 0;
    if (!slots.every(serves)) return;
    this.deadline = now + MAX_STOP_DELAY_MS;
    this.#out.add({ type: "flush", on: true });
  }

  /** Must see each event before the runner handles it. */
  review(now: number, { type }: RunnerEvent): void {
    if (this.deadline === Infinity || now < this.deadline && !ENDS.includes(type)) return;
    const elapsed = now - this.deadline + MAX_STOP_DELAY_MS;
    this.deadline = Infinity;
    this.#out.add({ type: "flush", on: false });
    const what = type === "flushed" ? "Cached data was flushed" : "Cached data was partly flushed";
    this.#out.note("info", "stop-flushed", 0, withElapsed(`${what} before the stop`, elapsed));
  }
}
