/** The damage to single blocks of a simulated disk. A write to a block ends its damage. */
import { intended } from "./block_values.ts";

/** A block that cannot be read. */
export interface BadSector {
  /** The milliseconds for which the disk tries to read it. */
  delay: number;
}

/** Lies between the values that were written to a disk and those that its reads return. */
export class Surface {
  readonly bad = new Map<number, BadSector>();
  /** The rotten value that each of these blocks returns. */
  readonly rot = new Map<number, number>();
  /** When each block was last damaged. */
  readonly harmedAt = new Map<number, number>();

  isIntact(block: number): boolean {
    return !this.bad.has(block) && !this.rot.has(block);
  }

  /** The first bad sector among these blocks. */
  badAmong(first: number, blocks: number): BadSector | undefined {
    for (const [block, sector] of this.bad) {
      if (first <= block && block < first + blocks) return sector;
    }
    return undefined;
  }

  /** Takes a write, which may be a copy of a rotten block. Returns the intended value. */
  store(block: number, value: number): number {
    if (this.bad.size > 0) this.bad.delete(block);
    if (intended(value) !== value) this.rot.set(block, value);
    else if (this.rot.size > 0) this.rot.delete(block);
    return intended(value);
  }
}
