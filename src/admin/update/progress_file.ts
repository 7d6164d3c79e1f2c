/** Stores how far a rolling update has come, so that it can continue after a failure or a reboot. */
import { type StatePath, statePath } from "../../base/state_entries.ts";
import { readState } from "../../os/disk/read_state.ts";
import { writeFileAtomically } from "../../os/disk/durable_file.ts";
import { CommandError } from "../../base/exit.ts";
import { reasonOf, statIfExists } from "../../os/disk/file_errors.ts";
import { list, name, object, oneOf, optional, orNull, type Shape, text } from "../../wire/shape.ts";

/** The steps for one node, in order. */
export const STEPS = ["standby", "run", "reboot", "rejoin"] as const;

/** The node that is being updated. */
export interface Current {
  readonly node: string;
  /** The step that has not been completed yet. */
  readonly step: (typeof STEPS)[number];
  /** The node's boot id before the reboot. A different id shows that the node has rebooted. */
  readonly bootId?: string;
}

/** How far an update has come. */
export interface Progress {
  /** When the update began, in ISO 8601 format. */
  readonly began: string;
  readonly done: readonly string[];
  readonly current: Current | null;
}

const string = text(0, Infinity);
const shape: Shape<Progress> = object({
  began: string,
  done: list(name),
  current: orNull(object({ node: name, step: oneOf(...STEPS), bootId: optional(string) }, "drop")),
}, "drop");

/** The file `update.json` in the state directory. Only one command at a time can have it open. */
export class ProgressFile implements Disposable {
  readonly #path: StatePath;
  readonly #lock: Deno.FsFile;

  constructor(directory: string) {
    this.#path = statePath(directory, "update.json");
    try {
      this.#lock = Deno.openSync(statePath(directory, "update.lock"), {
        create: true,
        write: true,
        mode: 0o600,
      });
    } catch (error) {
      throw new CommandError(
        `cannot write to ${directory}: ${reasonOf(error)}. Run this command as root`,
      );
    }
    if (this.#lock.tryLockSync(true)) return;
    this.#lock.close();
    throw new CommandError(
      'another "bascule update" is running on this node. Wait for it to finish',
    );
  }

  /** Returns the progress of an unfinished update, or null. */
  read(): Progress | null {
    if (statIfExists(this.#path) === undefined) return null;
    const progress = readState(this.#path, shape);
    if (progress !== null) return progress;
    throw new CommandError(`${this.#path} is damaged. Repeat the command with --start-over`);
  }

  /** Replaces the file durably. */
  write(progress: Progress): void {
    writeFileAtomically(this.#path, new TextEncoder().encode(`${JSON.stringify(progress)}\n`));
  }

  /** Deletes the progress file when the update is complete. */
  remove(): void {
    if (statIfExists(this.#path) !== undefined) Deno.removeSync(this.#path);
  }

  [Symbol.dispose](): void {
    this.#lock.close();
  }
}
