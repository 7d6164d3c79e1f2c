/** Tells the core of a simulated agent which removed resources have not stopped yet. */
import type { Remnants } from "../../protocol/config_hints.ts";
import type { Core } from "./host.ts";

interface Reporter extends Core {
  readonly groups: ReadonlyMap<string, { readonly remnants: readonly Remnants[] }>;
}

/** The reports of one agent. */
export class RemnantReports {
  readonly #agent: Reporter;
  #hash = "";
  /** The last report, unless it was empty. */
  #last: string | null = null;

  constructor(agent: Reporter) {
    this.#agent = agent;
  }

  /** Makes one report after `apply` has given a new configuration to all groups. */
  follow(hash: string, apply: () => void): void {
    [this.#hash, this.#last] = [hash, null];
    apply();
    this.#report();
  }

  /** Makes a report if remnants have stopped. */
  update(): void {
    if (this.#last !== null) this.#report();
  }

  #report(): void {
    const groups = [...this.#agent.groups.values()].flatMap(({ remnants }) => remnants);
    if (JSON.stringify(groups) === this.#last) return;
    this.#last = groups.length === 0 ? null : JSON.stringify(groups);
    this.#agent.dispatch({ type: "remnants", config: this.#hash, groups });
  }
}
