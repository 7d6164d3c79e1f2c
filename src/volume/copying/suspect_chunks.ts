/**
 * Keeps a resync from copying data that a seal has not vouched for. A batch with such a chunk is given
 * up, and the healer examines the chunk while the peer still has its own copy. The blocks stay dirty,
 * so the next pass copies them.
 */
import type { Runs } from "../../wire/block_frames.ts";
import type { VolumeContext } from "../context.ts";
import { CHUNK_BLOCKS, type Doubts, piecesOf } from "../disk/seals.ts";
import { recordMismatch } from "../history/differences.ts";
import type { Healer } from "../integrity/healer.ts";

/** The chunks of one resync. */
export class SuspectChunks {
  readonly #context: VolumeContext;
  readonly #healer: Healer;
  readonly #onExamined: () => void;
  readonly #pending = new Set<number>();
  /** A batch of this pass may have read these chunks before their repair. */
  readonly #examinedNow = new Set<number>();
  readonly #examinedBefore = new Set<number>();

  constructor(context: VolumeContext, healer: Healer, onExamined: () => void) {
    this.#context = context;
    this.#healer = healer;
    this.#onExamined = onExamined;
  }

  get isExamining(): boolean {
    return this.#pending.size > 0;
  }

  /** Must be called between two passes, while no batch is in progress. */
  nextPass(): void {
    for (const chunk of this.#examinedNow) this.#examinedBefore.add(chunk);
    this.#examinedNow.clear();
  }

  /** Whether the healer has seen one of these blocks. It has seen the medium, not the page cache. */
  wasExamined(runs: Runs): boolean {
    return this.#examinedBefore.size > 0 &&
      piecesOf(runs, CHUNK_BLOCKS).some(({ unit }) => this.#examinedBefore.has(unit));
  }

  /** Whether a batch may be copied. A chunk that is still wrong is first entered in the damage list. */
  admits({ wrong, partial }: Doubts): boolean {
    if (![...wrong, ...partial].every((chunk) => this.#examinedBefore.has(chunk))) return false;
    for (const chunk of wrong) recordMismatch(this.#context, chunk);
    if (wrong.length > 0) this.#context.damage.commit();
    return true;
  }

  /** Passes the chunks of a batch that has been given up to the healer. */
  examine({ wrong, partial }: Doubts): void {
    const known = [this.#pending, this.#examinedNow, this.#examinedBefore];
    const chunks = [...new Set([...wrong, ...partial])]
      .filter((chunk) => !known.some((set) => set.has(chunk)));
    for (const chunk of chunks) this.#pending.add(chunk);
    for (const chunk of chunks) {
      this.#healer.examine(chunk * CHUNK_BLOCKS, chunk * CHUNK_BLOCKS + 1, (rulings) => {
        this.#pending.delete(chunk);
        if (rulings === null) return;
        this.#examinedNow.add(chunk);
        this.#onExamined();
      });
    }
  }
}
