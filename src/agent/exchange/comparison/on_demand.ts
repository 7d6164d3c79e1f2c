/** Loads the comparison only if a group has something to compare, or a profile to exchange. */
import { errorMessage } from "../../../base/errors.ts";
import type { ReadonlyPeer } from "../../../cluster/queries.ts";
import { runningMs } from "../../../os/process/running_time.ts";
import { type Subject, subjectsOf } from "../../../resource/comparison/subjects.ts";
import type { StatusDocument } from "../../../status/types.ts";
import type { Fragment } from "../../../wire/exchange.ts";
import type { ExchangeParts } from "../envelope.ts";
import type { Comparison } from "./comparison.ts";

/** Milliseconds for which the first scan leaves the processor to the starting groups. */
const START_DELAY = 10_000;

/** An error in the comparison becomes a problem, and affects nothing else. */
export class ComparisonOnDemand {
  readonly #parts: ExchangeParts;
  readonly #dueAt = performance.now() + START_DELAY;
  #config: unknown;
  #profiles: unknown;
  #subjects: readonly Subject[] = [];
  #comparison: Comparison | undefined;
  #loading: Promise<void> | undefined;
  #failure: string | undefined;

  constructor(parts: ExchangeParts) {
    this.#parts = parts;
  }

  /** The part of the status document. */
  get status(): Pick<StatusDocument, "comparison"> {
    if (this.#subjects.length === 0) return {};
    if (this.#failure === undefined) return { comparison: this.#comparison?.status ?? [] };
    const gaps = [{ node: this.#parts.state.self.node, reason: this.#failure }];
    return {
      comparison: this.#subjects.map(({ group }) => ({ group, nodes: [], differences: [], gaps })),
    };
  }

  /** Advances the comparison. */
  tick(): void {
    this.#guarded(() => {
      const { state: { config }, profiles } = this.#parts;
      const isStale = config !== this.#config || profiles?.current !== this.#profiles;
      if (isStale && performance.now() >= this.#dueAt) {
        [this.#config, this.#profiles] = [config, profiles?.current];
        this.#subjects = subjectsOf(config, (group) => profiles?.of(group));
        this.#comparison?.follow(this.#subjects);
      }
      if (this.#comparison !== undefined) return this.#comparison.tick();
      if (this.#subjects.length > 0 || Object.keys(profiles?.current ?? {}).length > 0) {
        this.#need();
      }
    });
  }

  /** A fragment that arrives too early is dropped, and its sender repeats it. */
  receive(peer: ReadonlyPeer, fragment: Fragment): void {
    this.#guarded(() => this.#comparison ? this.#comparison.receive(peer, fragment) : this.#need());
  }

  /** Ends the comparison because of an error. */
  stop(error: unknown): void {
    this.#failure = `the comparison has stopped until "bascule restart": ${errorMessage(error)}`;
    this.close();
  }

  /** Ends a running scan. */
  close(): void {
    this.#comparison?.close();
  }

  #need(): void {
    this.#loading ??= this.#load().catch((error) => this.stop(error));
  }

  async #load(): Promise<void> {
    const { Comparison } = await import("./comparison.ts");
    this.#comparison = new Comparison(this.#parts, runningMs);
    this.#comparison.follow(this.#subjects);
  }

  #guarded(work: () => void): void {
    try {
      if (this.#failure === undefined) work();
    } catch (error) {
      this.stop(error);
    }
  }
}
