/**
 * Fetches a block of a snapshot from the other replica, when the local disk cannot read a chunk that
 * must be preserved. The healer cannot help then: it would wait for the write that is being held,
 * and the other replica may already have applied that write.
 */
import type { ControlMessage } from "../wire/link_frames.ts";
import { CHUNK_BYTES, PAGE_BYTES } from "./format.ts";
import type { SnapshotReader } from "./reader.ts";
import type { Store, StoreHost } from "./store.ts";

type Host = Pick<StoreHost, "io" | "port"> & {
  readonly store: Store;
  readonly reader: SnapshotReader;
};

/** Both directions of the exchange on one replica. */
export class Lending {
  readonly #host: Host;
  readonly #asked = new Map<number, (data: Uint8Array | null) => void>();
  #seq = 0;

  constructor(host: Host) {
    this.#host = host;
  }

  /** Asks for the block at this offset. All the snapshots with these ids must share it. */
  borrow(ids: readonly string[], offset: number, done: (data: Uint8Array | null) => void): void {
    if (!this.#host.port.peerLends()) return done(null);
    this.#asked.set(++this.#seq, done);
    this.#host.io.send({ type: "BORROW", seq: this.#seq, ids, offset });
  }

  /** Fails the requests of a lost connection. It must not be called from within the volume. */
  review(): void {
    if (this.#asked.size === 0 || this.#host.port.peerLends()) return;
    for (const seq of [...this.#asked.keys()]) this.#answered(seq, null);
  }

  /** Returns whether the message belongs to this exchange. */
  receive(message: ControlMessage): boolean {
    if (message.type === "LENT") this.#answered(message.seq, message.data);
    if (message.type !== "BORROW") return message.type === "LENT";
    const [{ io, store, reader }, { seq, ids, offset }] = [this.#host, message];
    const at = offset % CHUNK_BYTES;
    const reply = (chunk: Uint8Array | null) =>
      io.send({ type: "LENT", seq, data: chunk && chunk.slice(at, at + PAGE_BYTES).toHex() });
    const label = store.report.snapshots
      .find(({ id, size, suspect }) => ids.includes(id) && offset < size && !suspect);
    if (label === undefined) reply(null);
    else reader.read(label.id, (offset - at) / CHUNK_BYTES, reply, offset, offset + 1, false);
    return true;
  }

  #answered(seq: number, hex: string | null): void {
    const done = this.#asked.get(seq);
    this.#asked.delete(seq);
    done?.(hex !== null && /^[\da-f]+$/.test(hex) ? Uint8Array.fromHex(hex) : null);
  }
}
