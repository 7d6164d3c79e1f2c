/**
 * The facilities that are available to every part of a simulated world.
 *
 * This folder does not depend on machines. `schedule.ts` provides time and `seeded_random.ts` provides
 * randomness. `options.ts` and `configuration.ts` define the world that a seed produces.
 *
 * @module
 */
import type { Note } from "../../protocol/messages.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import type { SeededRandom } from "./seeded_random.ts";
import type { Options } from "./options.ts";
import type { Schedule } from "./schedule.ts";

/** Time, chance, what kind of world it is, and its timeline. A part that needs more extends it. */
export interface Environment {
  readonly schedule: Schedule;
  /** Milliseconds since the beginning. */
  readonly now: number;
  /** Draws of network, disks and other latencies. */
  readonly chance: SeededRandom;
  readonly options: Options;
  readonly config: Config;
  /** The configuration, and others that an operator may put in its place. */
  readonly variants: readonly Config[];
  /** All nodes that some variant names: those of `config` first. */
  readonly nodes: readonly NodeConfig[];
  /** A line of the timeline. `text` is made only if somebody reads it. */
  say(who: string, text: () => string): void;
  /** A note of a core or a volume as a line of the timeline. */
  note(who: string, note: Note): void;
}
