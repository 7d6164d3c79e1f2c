/**
 * Writes numbered files in a guest and syncs each one. It records the files that were synced,
 * because these must still exist after a failure.
 *
 * @module
 */
import type { Guest } from "./guest.ts";
import type { Lab } from "./lab.ts";

/** Files in /srv. */
export class SyncedFiles {
  /** Files 1 to this one were synced. */
  count = 0;
  /** Part of every name and content: those that other tests left are not taken for these. */
  readonly #series = crypto.randomUUID().slice(0, 8);

  /** Goes on writing on `guest` until one cannot be written there. */
  async writeUntilItFails(guest: Guest): Promise<void> {
    while (await this.writeOne(guest));
  }

  /** Writes the next file; whether the guest said that it was synced. */
  async writeOne(guest: Guest): Promise<boolean> {
    const file = `${this.#series}-${this.count + 1}`;
    try {
      const { code } = await guest.run(
        `cd /srv && [ -d lost+found ] && ${content(file)} >${file} && sync ${file}`,
      );
      if (code === 0) this.count++;
      return code === 0;
    } catch {
      // Its power was cut.
      return false;
    }
  }

  /** Fails unless `guest` has every file that was synced, whole. */
  async verify(guest: Guest): Promise<void> {
    const compare = `cmp <(${content("$file")}) "/srv/$file" || exit`;
    await guest.must(`for file in ${this.#series}-{1..${this.count}}; do ${compare}; done`);
  }
}

/** Writes some files on server a and goes on; `ended` resolves when that is not possible any more. */
export async function keepWriting(lab: Lab, files: SyncedFiles): Promise<{ ended: Promise<void> }> {
  const ended = files.writeUntilItFails(lab.a);
  await lab.until("some files are synced", () => Promise.resolve(files.count >= 5));
  return { ended };
}

/** A command whose output says to which file it belongs, everywhere in it. */
function content(file: string): string {
  return `(yes "${file}" | head -c 50000)`;
}
