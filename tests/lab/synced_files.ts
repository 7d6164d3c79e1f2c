/**
 * Writes numbered files in a guest and syncs each one. It records the files that were synced,
 * because these must still exist after a failure.
 *
 * @module
 */
import type { Guest } from "./guest.ts";
import type { Lab } from "./lab.ts";

/** GFS2 has no lost+found. The test for it is a builtin, and saves the start of a program. */
const IS_MOUNTED = "{ [ -d lost+found ] || mountpoint -q .; }";

/** A series of numbered files in /srv. */
export class SyncedFiles {
  /** The number of the last file that was synced. Numbering starts at 1. */
  count = 0;
  /**
   * A random id in every name and content, which distinguishes these files from those of other
   * tests.
   */
  readonly #series = crypto.randomUUID().slice(0, 8);

  /** Keeps writing files on `guest` until a write fails. */
  async writeUntilItFails(guest: Guest): Promise<void> {
    while (await this.writeOne(guest));
  }

  /** Writes the next file, and returns whether the guest confirmed the sync. */
  async writeOne(guest: Guest): Promise<boolean> {
    const file = `${this.#series}-${this.count + 1}`;
    try {
      const { code } = await guest.run(
        `cd /srv && ${IS_MOUNTED} && ${content(file)} >${file} && sync ${file}`,
      );
      if (code === 0) this.count++;
      return code === 0;
    } catch {
      // The guest's power was cut.
      return false;
    }
  }

  /** Asserts that `guest` has the complete content of every synced file. */
  async verify(guest: Guest): Promise<void> {
    const compare = `cmp <(${content("$file")}) "/srv/$file" || exit`;
    await guest.must(`for file in ${this.#series}-{1..${this.count}}; do ${compare}; done`);
  }
}

/**
 * Starts writing files on server a, and waits for the first few. `ended` resolves when a write
 * fails.
 */
export async function keepWriting(lab: Lab, files: SyncedFiles): Promise<{ ended: Promise<void> }> {
  const ended = files.writeUntilItFails(lab.a);
  await lab.until("some files are synced", () => Promise.resolve(files.count >= 5));
  return { ended };
}

/** Returns a command that generates a file's content, which repeats the file's name throughout. */
function content(file: string): string {
  return `(yes "${file}" | head -c 50000)`;
}
