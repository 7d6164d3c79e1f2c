/** Mutations of the rules for the flush that is sent ahead of a client's FLUSH. */
import type { Mutation } from "./mutation.ts";

const EARLY = "src/volume/requests/early_flush.ts";
const FORECAST = "src/volume/requests/flush_forecast.ts";
const FLUSH = "src/volume/requests/flush.ts";

const IN_WORLDS = { seeds: 40, theme: "commits" } as const;
/** For rules that other rules back up in random worlds, or on which only the speed depends. */
const IN_STORIES = { seeds: 1, test: "tests/volume/early_flush_test.ts" } as const;

const REDUNDANT = {
  ...IN_STORIES,
  harmless: "a replica loses its cache only between sessions, and the session is checked too",
} as const;

type Finder = Pick<Mutation, "seeds" | "theme" | "test" | "harmless">;

const TABLE:
  readonly (readonly [name: string, Finder, file: string, before: string, after: string])[] = [
    [
      "early-flush-covers-later-write",
      IN_WORLDS,
      EARLY,
      "this.#isCurrent = false;\n    this.#dueAt",
      "this.#dueAt",
    ],
    [
      "early-flush-overtakes-local-write",
      IN_WORLDS,
      EARLY,
      "this.#table.isWritingLocally",
      "false",
    ],
    ["early-flush-only-on-peer", IN_WORLDS, FLUSH, "isNeeded && context.failure === null", "false"],
    [
      "early-flush-not-awaited",
      IN_WORLDS,
      EARLY,
      "if (this.#op !== null) this.#waiting",
      "if (false) this.#waiting",
    ],
    ["lost-early-flush-counts", IN_WORLDS, EARLY, "peerHas && this.#isSamePeer", "true"],
    ["early-flush-ignores-session", IN_STORIES, EARLY, " && session === this.#session", ""],
    ["early-flush-during-resync", IN_STORIES, EARLY, " || !isPeerInSync", ""],
    ["early-flush-settles-damage", IN_STORIES, EARLY, " || !this.#context.damage.isSettled", ""],
    [
      "flush-waits-for-unfinished-write",
      IN_STORIES,
      EARLY,
      "!this.#isCurrent || this.#awaitsLocalWrites",
      "!this.#isCurrent",
    ],
    ["early-flush-outlasts-role", IN_STORIES, FLUSH, "this.early.abandon();", ""],
    ["early-flush-in-protocol-a", IN_STORIES, EARLY, ' && init.protocol !== "A"', ""],
    ["early-flush-without-lull", IN_STORIES, FORECAST, "now + this.#lull", "now"],
    ["wrong-guess-is-free", IN_STORIES, FORECAST, "this.#budget--;", ""],
    [
      "right-guess-earns-a-flush",
      IN_STORIES,
      FORECAST,
      "Math.min(lead, duration, this.#roundTrip)",
      "duration",
    ],
    ["early-flush-ignores-members", REDUNDANT, EARLY, "return isPeerInSync && ", "return "],
  ];

/** The mutations of early flushes. */
export const EARLY_FLUSH_MUTATIONS: readonly Mutation[] = TABLE.map((
  [name, finder, file, before, after],
  index,
) => ({ number: 1401 + index, name, ...finder, patches: [{ file, before, after }] }));
