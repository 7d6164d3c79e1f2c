/**
 * Records that this voter has granted a hold longer than deadtime. This is a separate file because
 * older versions must still be able to read the voter's log.
 */
import { HOLD } from "../../cluster/queries.ts";

/** The name of the file in the state directory. */
const FILE = "hold";

/**
 * Returns the length in milliseconds of a hold that the previous agent process may have granted,
 * during which takes must be refused. Returns 0 if no hold exceeded deadtime.
 */
export function readHold(directory: string): number {
  try {
    return Math.max(HOLD, Number(Deno.readTextFileSync(`${directory}/${FILE}`)) || 0);
  } catch (error) {
    return error instanceof Deno.errors.NotFound ? 0 : HOLD;
  }
}

/** Writes and removes the hold file in the background, in the order of the requests. */
export class HoldFile {
  readonly #directory: string;
  readonly #kept: (durable: boolean) => void;
  #work = Promise.resolve();

  /** @param kept called after each write, with whether it became durable */
  constructor(directory: string, kept: (durable: boolean) => void) {
    this.#directory = directory;
    this.#kept = kept;
  }

  /**
   * Stores the length of a hold, or removes the file if it is 0. A failed removal only makes the
   * next agent process wait.
   */
  keep(length: number): void {
    const path = `${this.#directory}/${FILE}`;
    const remove = () => Deno.remove(path).catch(() => {});
    const write = () => this.#write(path, length).then(() => true, () => false).then(this.#kept);
    this.#work = this.#work.then(length === 0 ? remove : write);
  }

  async #write(path: string, length: number): Promise<void> {
    await Deno.writeTextFile(path, `${length}\n`, { mode: 0o600 });
    for (const each of [path, this.#directory]) {
      using file = await Deno.open(each);
      await file.sync();
    }
  }
}
