/** The payload buffers of a simulated thread. A payload is one number for each block. */
import type { VolumeIo } from "../../volume/types.ts";
import { BLOCK_BYTES } from "../../volume/disk/layout.ts";
import { carriesData, type DataHeader, NO_HEAD } from "../../wire/replication.ts";
import type { DataFrame } from "../hardware/stream.ts";

/** Hands out handles, and throws if one is used after its release. */
export class Buffers {
  readonly #buffers: (Int32Array | null)[] = [];
  readonly #free: number[] = [];

  /** Returns a handle for these values. */
  hold(values: Int32Array): number {
    const buffer = this.#free.pop() ?? this.#buffers.length;
    this.#buffers[buffer] = values;
    return buffer;
  }

  /** The values of a handle. */
  held(buffer: number): Int32Array {
    const values = this.#buffers[buffer];
    if (!values) throw new Error(`buffer ${buffer} is not held`);
    return values;
  }

  /** Frees a handle. */
  readonly release = (buffer: number): void => {
    this.held(buffer);
    this.#buffers[buffer] = null;
    this.#free.push(buffer);
  };

  /** See `VolumeIo.copy`. */
  readonly copy: VolumeIo["copy"] = (from, fromOffset, to, toOffset, length) => {
    this.held(to).set(this.#slice(from, fromOffset, length), toOffset / BLOCK_BYTES);
  };

  /** A frame with a copy of its data, which begin at byte `at` of the buffer. */
  frame(header: DataHeader, buffer: number, at = 0, head = NO_HEAD): DataFrame {
    const values = carriesData(header.kind) ? this.#slice(buffer, at, header.length) : null;
    return { ...header, values, head };
  }

  /** A handle for the data of a frame, or -1 if it has none. */
  receive({ values }: DataFrame): number {
    return values === null ? -1 : this.hold(values);
  }

  #slice(buffer: number, at: number, length: number): Int32Array {
    return this.held(buffer).slice(at / BLOCK_BYTES, (at + length) / BLOCK_BYTES);
  }
}
