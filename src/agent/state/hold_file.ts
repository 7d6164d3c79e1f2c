/**
 * Records that this voter has granted a hold longer than deadtime. This is a separate file because
 * older versions must still be able to read the voter's log.
 */
import { HOLD } from "../../cluster/register/windows.ts";

/** Name in the state directory. */
const FILE = "hold";

/** Milliseconds for which an earlier run may still have to refuse takes; 0: no longer than deadtime. */
export function readHold(directory: string): number {
  try {
    return Math.max(HOLD, Number(Deno.readTextFileSync(`${directory}/${FILE}`)) || 0);
  } catch (error) {
    return error instanceof Deno.errors.NotFound ? 0 : HOLD;
  }
}

/** Writes and removes it in the order of asking, beside the main thread. */
export class HoldFile {
  readonly #directory: string;
  readonly #kept: (durable: boolean) => void;
  #work = Promise.resolve();

  /** @param kept told how each write has ended */
  constructor(directory: string, kept: (durable: boolean) => void) {
    this.#directory = directory;
    this.#kept = kept;
  }

  /** 0 removes it; one that stays only makes the next run wait. */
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
