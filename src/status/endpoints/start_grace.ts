/** Keeps the failures from before the start of a service from being blamed on the started service. */
import type { Judgement } from "./observer.ts";

/** The milliseconds in which a request is made, recorded, published and judged. */
const REPORTED_WITHIN = 4000;

/** Follows the starts of one group. */
export class StartGrace {
  #interruptedAt = -Infinity;

  /** Returns the judgement, with the state `unknown` if its failures may precede the last start. */
  apply(judgement: Judgement, isServing: boolean, now: number, keepalive: number): Judgement {
    if (!isServing) this.#interruptedAt = now;
    const isEarly = isServing && now - this.#interruptedAt < REPORTED_WITHIN + keepalive;
    if (!isEarly || judgement.state !== "down") return judgement;
    const { failure: _, ...rest } = judgement;
    return { ...rest, state: "unknown", observers: [] };
  }
}
