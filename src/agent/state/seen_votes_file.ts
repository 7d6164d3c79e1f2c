/**
 * Stores how far the other voters had progressed when this node last saw them (see
 * `cluster/voters/restored_voters.ts`). No decision waits for this file. If it is out of date, a voter
 * that was restored from a backup is only less likely to be detected.
 *
 * @module
 */
import { type StatePath, statePath } from "../../base/state_entries.ts";
import { readStateStrictly } from "../../os/disk/read_state.ts";
import type { SeenVotes } from "../../protocol/messages.ts";
import { count, map, object, optional, text } from "../../wire/shape.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";

/** Every vote changes the file. One write covers all votes of a switchover, after its outage. */
const DELAY_MS = 200;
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

/** Reads the file of seen votes, and writes it in the background. */
export class SeenVotesFile {
  readonly #path: StatePath;
  readonly #file: LazyFile;

  /** @param directory the agent's state directory */
  constructor(directory: string) {
    this.#path = statePath(directory, "seen-votes.json");
    this.#file = new LazyFile(this.#path, DELAY_MS);
  }

  /**
   * Returns what previous agent processes have stored. The result is empty if the file is missing
   * or invalid.
   */
  read(): Readonly<Record<string, SeenVotes>> {
    return readStateStrictly(this.#path, shape) ?? {};
  }

  /** Stores `seen` after any write in progress. Only the newest queued value is written. */
  keep(seen: Readonly<Record<string, SeenVotes>>): void {
    this.#file.keep(JSON.stringify(seen));
  }

  /**
   * Waits for the last write, so that the next agent process can detect a voter that was restored
   * in the meantime.
   */
  close(): Promise<void> {
    return this.#file.written();
  }
}
