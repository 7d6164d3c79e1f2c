/** Stores how far a rolling update has come, so that it can continue after a failure or a reboot. */
import { writeFileAtomically } from "../../os/disk/durable_file.ts";
import { CommandError } from "../../base/exit.ts";
import { reasonOf, statIfExists } from "../../os/disk/file_errors.ts";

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

/** The file `update.json` in the state directory. Only one command at a time can have it open. */
export class ProgressFile implements Disposable {
  readonly #path: string;
  readonly #lock: Deno.FsFile;

  constructor(directory: string) {
    this.#path = `${directory}/update.json`;
    try {
      this.#lock = Deno.openSync(`${directory}/update.lock`, {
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
    try {
      const { began, done, current } = JSON.parse(Deno.readTextFileSync(this.#path)) as Progress;
      if (Array.isArray(done) && (current === null || STEPS.includes(current.step))) {
        return { began, done, current };
      }
    } catch {
      // The error below covers a file that is not JSON, too.
    }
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
