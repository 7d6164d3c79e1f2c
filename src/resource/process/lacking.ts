/**
 * Tracks missing prerequisites of a start that may appear without intervention, such as a network
 * interface, and polls until they do.
 */

import { withTimeout } from "../../os/process/timers.ts";
import type { ResourceKind } from "../kind.ts";
import { isAbsence } from "./program.ts";

/** A start fails for want of something: an interface, a device, an answer of the name service. */
export class Lacking extends Error {
  override readonly name = "Lacking";
}

/** Pause between two looks, in milliseconds: for the first of them, then for as long as it takes. */
const PAUSES = { first: 1_000, looks: 60, later: 10_000 } as const;
/** How long one look may take, in milliseconds. */
const PATIENCE = 5_000;

/** The resources of a group whose last start lacked something. */
export class Lacks {
  readonly #lacking = new Set<ResourceKind>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #watch = 0;

  /** How a start ended; null: well. */
  started(resource: ResourceKind, error: unknown): void {
    const lacks = error instanceof Lacking || isAbsence(error);
    if (lacks && resource.ready !== undefined) this.#lacking.add(resource);
    else this.#lacking.delete(resource);
  }

  /**
   * The group has failed. False: for other reasons. Else tells once when nothing is lacking any more, unless the
   * group is started, or the agent ends, before.
   *
   * @param mayLook whether the group has stopped, as its resources can be asked then
   */
  watch(mayLook: () => boolean, tell: () => void): boolean {
    if (this.#lacking.size === 0) return false;
    this.#stopWatch();
    const watch = this.#watch;
    const look = async (nth: number) => {
      const isThere = mayLook() && await this.#isThere();
      if (watch !== this.#watch) return;
      if (isThere) return tell();
      const wait = nth < PAUSES.looks ? PAUSES.first : PAUSES.later;
      this.#timer = setTimeout(() => void look(nth + 1), wait);
    };
    this.#timer = setTimeout(() => void look(1), PAUSES.first);
    return true;
  }

  /** The group has these resources now. A replaced one would check an outdated configuration. */
  retain(resources: readonly ResourceKind[]): void {
    for (const each of this.#lacking) if (!resources.includes(each)) this.#lacking.delete(each);
  }

  /** The group is started again, or its agent ends. */
  forget(): void {
    this.#lacking.clear();
    this.#stopWatch();
  }

  #stopWatch(): void {
    this.#watch++;
    clearTimeout(this.#timer);
  }

  async #isThere(): Promise<boolean> {
    try {
      for (const resource of this.#lacking) {
        await withTimeout(PATIENCE, (signal) => resource.ready!(signal));
      }
      return true;
    } catch {
      return false;
    }
  }
}
