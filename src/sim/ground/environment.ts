/**
 * The facilities that are available to every part of a simulated world.
 *
 * This folder does not depend on machines. `schedule.ts` provides time and `seeded_random.ts` provides
 * randomness. `options.ts` and `configuration.ts` define the world that a seed produces.
 *
 * @module
 */
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import type { SeededRandom } from "./seeded_random.ts";
import type { Options } from "./options.ts";
import type { Schedule } from "./schedule.ts";

/**
 * The time, randomness, options and timeline of a world. Components that need more extend this
 * interface.
 */
export interface Environment {
  readonly schedule: Schedule;
  /** The simulated time in milliseconds. */
  readonly now: number;
  /** The shared random stream, which is used for latencies and similar details. */
  readonly random: SeededRandom;
  readonly options: Options;
  readonly config: Config;
  /** The initial configuration, and the alternatives that an administrator may replace it with. */
  readonly variants: readonly Config[];
  /** The nodes of all variants, beginning with those of `config`. */
  readonly nodes: readonly NodeConfig[];
  /** Adds a line to the timeline. `text` is evaluated only if the timeline is being recorded. */
  say(who: string, text: () => string): void;
  /** Adds an event that a core or a volume has logged to the timeline. */
  note(who: string, note: LogEvent): void;
}
