/** Notifies the agent of a pushed configuration that is not in effect yet. */
import { pushedConfig, type ReadonlyState } from "../cluster/queries.ts";
import type { Config } from "../config/types.ts";

/** Reports once that a pushed configuration is not in effect yet. */
export class PushWatch {
  readonly #waits: (config: Config) => void;
  #reported: Config | null = null;

  /** @param waits called once for each pushed configuration that is not in effect yet */
  constructor(waits: (config: Config) => void) {
    this.#waits = waits;
  }

  /** Checks for a newly pushed configuration. Called after each step of the core. */
  observe(state: ReadonlyState): void {
    const pushed = pushedConfig(state);
    if (pushed !== null && pushed !== state.pushed && pushed !== this.#reported) {
      this.#waits(pushed);
    }
    this.#reported = pushed;
  }
}
