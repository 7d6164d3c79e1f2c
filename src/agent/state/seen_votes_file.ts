/**
 * Stores how far the other voters had progressed when this node last saw them (see
 * `cluster/voters/seen_votes.ts`). No decision waits for this file. If it is out of date, a voter
 * that was restored from a backup is only less likely to be detected.
 *
 * @module
 */
import type { SeenVotes } from "../../protocol/messages.ts";
import { count, map, object, optional, ShapeError, text } from "../../wire/shape.ts";
import { LazyFile } from "./lazy_file.ts";

const FILE = "seen-votes.json";
const shape = map(
  text(1, 255),
  object({
    voterId: text(1, 128),
    run: count,
    votes: count,
    era: optional(count),
    filled: optional(object({ votersVersion: count, registers: count }, "drop")),
  }, "drop"),
);

/** The file, written behind the agent's back. */
export class SeenVotesFile {
  readonly #path: string;
  readonly #file: LazyFile;

  /** In this state directory. */
  constructor(directory: string) {
    this.#path = `${directory}/${FILE}`;
    this.#file = new LazyFile(this.#path);
  }

  /** What earlier runs have seen; nothing where that cannot be read. */
  read(): Readonly<Record<string, SeenVotes>> {
    try {
      return shape(JSON.parse(Deno.readTextFileSync(this.#path)), FILE);
    } catch (error) {
      const isOld = error instanceof SyntaxError || error instanceof ShapeError;
      if (isOld || error instanceof Deno.errors.NotFound) return {};
      throw error;
    }
  }

  /** Writes it when the last one is written; only the newest counts. */
  keep(seen: Readonly<Record<string, SeenVotes>>): void {
    this.#file.keep(JSON.stringify(seen));
  }

  /** Before the agent ends: its next run is to find a voter that was restored meanwhile. */
  close(): Promise<void> {
    return this.#file.written();
  }
}
