/** A test driver that describes the effects of a runner as text. */

import assert from "node:assert/strict";
import { Runner } from "../../src/resource/runner/runner.ts";
import type {
  RunnerEffect,
  RunnerEvent,
  RunnerResource,
} from "../../src/resource/runner/runner_types.ts";

const BASE = {
  startTimeout: 1000,
  stopTimeout: 500,
  monitorInterval: 0,
  monitorTimeout: 300,
  restarts: 2,
  restartWindow: 60_000,
} as const;

export function resource(
  kind: RunnerResource["kind"],
  id: string,
  change: Partial<RunnerResource> = {},
): RunnerResource {
  return {
    ...BASE,
    kind,
    id,
    suspends: kind === "ip",
    ...change,
  };
}

export const VOLUME = resource("volume", "volume");
export const WEB = resource("process", "web");
export const IP = resource("ip", "ip");

/** Passes events to a runner, and returns its effects as one word each. */
export class Script {
  readonly #runner: Runner;
  readonly #ids: readonly string[];
  readonly #open = new Map<string, number>();
  /** The stops that the runner wants to force if their service is idle. */
  readonly #watched = new Set<number>();
  #now = 1000;

  constructor(...resources: readonly RunnerResource[]) {
    this.#runner = new Runner(resources);
    this.#ids = resources.map(({ id }) => id);
  }

  event(event: RunnerEvent): string {
    return this.#runner.step(this.#now, event).map((effect) => this.#word(effect)).filter((word) =>
      word !== ""
    ).join(" ");
  }

  /**
   * Finishes an operation such as `web:start`, optionally with a failure. `unclean` marks a stop
   * that may have lost data.
   */
  ends(what: string, failure?: string, unclean = false): string {
    const operation = this.#open.get(what);
    assert.ok(operation !== undefined, `${what} is not under way`);
    return this.event({
      type: "finished",
      operation,
      unclean,
      ...(failure !== undefined && { failure }),
    });
  }

  /** The service of a stop such as `web:stop` does no work, which is reported if the runner has asked. */
  idles(what: string): string {
    const operation = this.#open.get(what)!;
    return this.#watched.has(operation) ? this.event({ type: "idle", operation }) : "";
  }

  died(id: string): string {
    return this.event({ type: "died", resource: this.#ids.indexOf(id), reason: "exited with 1" });
  }

  /** Advances the clock, and delivers ticks only at the times that the runner requested. */
  pass(milliseconds: number): string {
    const end = this.#now + milliseconds;
    const words: string[] = [];
    for (let turn = 0; this.#runner.wakeAt() <= end; turn++) {
      assert.ok(turn < 100, "the runner keeps requesting ticks");
      this.#now = Math.max(this.#now, this.#runner.wakeAt());
      words.push(this.event({ type: "tick" }));
    }
    this.#now = end;
    return words.filter((word) => word !== "").join(" ");
  }

  /** Starts all resources successfully. */
  up(): this {
    let words = this.event({ type: "start" });
    for (const id of this.#ids) words = this.ends(`${id}:start`);
    assert.match(words, /started$/);
    return this;
  }

  status(id: string) {
    return this.#runner.status(this.#ids.indexOf(id));
  }

  states(): string {
    return this.#runner.states().join(" ");
  }

  #word(effect: RunnerEffect): string {
    switch (effect.type) {
      case "run": {
        const word = `${this.#ids[effect.resource]}:${effect.action}`;
        this.#open.set(word, effect.operation);
        if (effect.ifIdle === "forcedStop") this.#watched.add(effect.operation);
        return word;
      }
      case "abort": {
        const [word] = [...this.#open].find(([, id]) => id === effect.operation) ?? ["?"];
        return `abort(${word})`;
      }
      case "suspend":
      case "resume":
        return `${effect.type}(${this.#ids[effect.resource]})`;
      case "stopped":
        return effect.clean ? "stopped" : "stopped-unclean";
      case "failed":
      case "startFailed":
      case "started":
      case "replaced":
        return effect.type;
      case "note":
        return "";
    }
  }
}

export const START: RunnerEvent = { type: "start" };
export const STOP: RunnerEvent = { type: "stop", forced: false };
export const FORCE: RunnerEvent = { type: "stop", forced: true };

/** Runs the action of each row, and asserts that it returns the expected text. */
export function table(...rows: readonly (readonly [() => string, string])[]): void {
  rows.forEach(([act, wanted], row) => assert.equal(act(), wanted, `row ${row + 1}`));
}
