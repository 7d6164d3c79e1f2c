/**
 * Tracks missing prerequisites of a start that may appear without intervention, such as a network
 * interface, and polls until they do.
 */

import { FaultError } from "../../base/causes.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { ResourceKind } from "../kind.ts";
import { isAbsence } from "./program.ts";

/**
 * The error of a start that is missing a prerequisite, such as an interface, a device or an answer
 * from the name service.
 */
export class MissingPrerequisite extends FaultError {
  override readonly name = "MissingPrerequisite";
}

/**
 * The polling intervals in milliseconds: `first` for the initial number of polls, and `later`
 * indefinitely after that.
 */
const PAUSES = { first: 1_000, polls: 60, later: 10_000 } as const;
/** The timeout of one check, in milliseconds. */
const TIMEOUT_MS = 5_000;

/** Tracks the resources of a group whose last start failed because of a missing prerequisite. */
export class PrerequisiteWatch {
  readonly #lacking = new Set<ResourceKind>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #watch = 0;

  /** Records the result of a start. `error` is null on success. */
  started(resource: ResourceKind, error: unknown): void {
    const lacks = error instanceof MissingPrerequisite || isAbsence(error);
    if (lacks && resource.ready !== undefined) this.#lacking.add(resource);
    else this.#lacking.delete(resource);
  }

  /**
   * Called when the group has failed. Returns false if no prerequisite was missing. Otherwise it
   * polls, and calls `onReady` once when all prerequisites are present, unless `forget` is called
   * first.
   *
   * @param mayCheck whether the group has stopped or is being retried, so that its resources can be checked
   */
  watch(mayCheck: () => boolean, onReady: () => void): boolean {
    if (this.#lacking.size === 0) return false;
    this.#stopWatch();
    const watch = this.#watch;
    const poll = async (nth: number) => {
      const isPresent = mayCheck() && await this.#isPresent();
      if (watch !== this.#watch) return;
      if (isPresent) return onReady();
      const wait = nth < PAUSES.polls ? PAUSES.first : PAUSES.later;
      this.#timer = setTimeout(() => void poll(nth + 1), wait);
    };
    this.#timer = setTimeout(() => void poll(1), PAUSES.first);
    return true;
  }

  /** Stops polling, because the group is starting again or the agent is exiting. */
  forget(): void {
    this.#lacking.clear();
    this.#stopWatch();
  }

  #stopWatch(): void {
    this.#watch++;
    clearTimeout(this.#timer);
  }

  async #isPresent(): Promise<boolean> {
    try {
      for (const resource of this.#lacking) {
        await withTimeout(TIMEOUT_MS, (signal) => resource.ready!(signal));
      }
      return true;
    } catch {
      // The failed start has reported the reason, and the next poll tries again.
      return false;
    }
  }
}
