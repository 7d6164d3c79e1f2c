/** The parts of a snapshot that cannot be read, which make a backup *incomplete*. */
import { count, ENTRIES_MAX, object } from "../wire/shape.ts";
import { BackupError } from "./patch.ts";

/** A failed read is repeated in pieces of these sizes. Halving would meet a slow error more often. */
const PIECES = [64 << 10, 4096];
/** The limits on unreadable blocks, with and without salvage. Each may take seconds to fail. */
const MOST_BLOCKS = { salvaged: 16_384, named: 16 };

/** Validates a {@linkcode Span}. */
export const spanShape = object({ offset: count, length: count }, "drop");
/** Consecutive bytes of a volume. */
export type Span = ReturnType<typeof spanShape>;

/** Whether any of the spans includes one of these bytes. */
export function touches(
  spans: readonly Span[] | undefined,
  offset: number,
  length: number,
): boolean {
  return (spans ?? []).some((span) =>
    span.offset < offset + length && offset < span.offset + span.length
  );
}

/** Names the first and the last byte. */
export function spanText({ offset, length }: Span): string {
  return `${offset} to ${offset + length - 1}`;
}

/** Names the bytes that a backup lacks. */
export function incompleteText(id: number, lost: readonly Span[]): string {
  return `backup ${id} is INCOMPLETE, because these bytes of the volume were unreadable: ` +
    lost.map(spanText).join(", ");
}

/** Resolves to null if the disk cannot read some of these bytes, and rejects for any other cause. */
export type Attempt = (offset: number, length: number) => Promise<Uint8Array | null>;

/** Narrows read errors down to single blocks. Calls may overlap. */
export class LossFinder {
  readonly #attempt: Attempt;
  readonly #volume: string;
  readonly #salvages: boolean;
  #lost: Span[] = [];
  #blocks = 0;

  constructor(attempt: Attempt, volume: string, salvages: boolean) {
    this.#attempt = attempt;
    this.#volume = volume;
    this.#salvages = salvages;
  }

  /** The unreadable bytes that were found so far, in order. */
  get lost(): readonly Span[] {
    return this.#lost;
  }

  /** A salvage returns zeroes for unreadable blocks. Otherwise the error names them. */
  async read(offset: number, length: number): Promise<Uint8Array> {
    const data = await this.#narrow(offset, length);
    if (!this.#salvages && this.#blocks > 0) throw this.#failure();
    return data;
  }

  async #narrow(offset: number, length: number): Promise<Uint8Array> {
    const whole = await this.#attempt(offset, length);
    if (whole !== null) return whole;
    const [data, piece] = [new Uint8Array(length), PIECES.find((size) => size < length)];
    if (piece === undefined) this.#add({ offset, length });
    for (let at = 0; piece !== undefined && at < length; at += piece) {
      data.set(await this.#narrow(offset + at, Math.min(piece, length - at)), at);
    }
    return data;
  }

  #add(block: Span): void {
    const spans = [...this.#lost, block].sort((one, other) => one.offset - other.offset);
    this.#lost = [];
    for (const span of spans) {
      const last = this.#lost.at(-1);
      const first = last && span.offset <= last.offset + last.length ? this.#lost.pop()! : span;
      const length = Math.max(first.length, span.offset + span.length - first.offset);
      this.#lost.push({ offset: first.offset, length });
    }
    const most = this.#salvages ? MOST_BLOCKS.salvaged : MOST_BLOCKS.named;
    if (++this.#blocks > most || this.#lost.length > ENTRIES_MAX) throw this.#failure();
  }

  #failure(): BackupError {
    const named = this.#lost.slice(0, MOST_BLOCKS.named).map(spanText).join(", ");
    const advice = this.#salvages
      ? "The disk has too many bad sectors for a backup. Copy it with a tool such as ddrescue"
      : `"bascule health" shows the cause, which can also be a wrong checksum. To back up the ` +
        `rest, run "bascule backup run ${this.#volume} --salvage"`;
    return new BackupError(
      `no copy was made, because at least these bytes of the volume are unreadable: ${named}. ` +
        advice,
    );
  }
}
