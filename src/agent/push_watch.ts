/** Notifies the agent of a pushed configuration that requires a restart. */
import type { ClusterState } from "../cluster/cluster.ts";
import { pushedConfig } from "../cluster/groups/missed_push.ts";
import type { Config } from "../config/types.ts";

/** Looks at the core after each step. */
export class PushWatch {
  readonly #waits: (config: Config) => void;
  #told: Config | null = null;

  /** @param waits told once of a pushed configuration that waits for a restart */
  constructor(waits: (config: Config) => void) {
    this.#waits = waits;
  }

  /** Acts on what has changed since the last look. */
  look(state: ClusterState): void {
    const pushed = pushedConfig(state);
    if (pushed !== null && pushed !== state.pushed && pushed !== this.#told) this.#waits(pushed);
    this.#told = pushed;
  }
}
