/**
 * Compares the chunks that are copied to a store with their seals. No write waits for the result,
 * because the checksums lie on a disk that may be slow. The reads of a copy do wait for it.
 */
import type { Fault } from "../base/causes.ts";
import type { LayerPort } from "../volume/layer_types.ts";
import { CHUNK_BYTES } from "./format.ts";
import type { Step } from "./medium.ts";
import { isCopyKind } from "./names.ts";
import type { SnapshotLabel } from "../wire/snapshot_frames.ts";

interface Reader {
  label: SnapshotLabel;
  readonly state: string;
}

/** A chunk that has been read for the store, and has not been overwritten yet. */
export interface Preserved<Snapshot> {
  readonly chunk: number;
  /** The snapshots that will read the copy. */
  readonly readers: readonly Snapshot[];
  /** The checksums of its blocks. */
  crcs(): Uint32Array;
  /** The mask of its blocks that have been written since. */
  written(): number;
}

/** What the checks need from the store. */
export interface CheckHost<Snapshot> {
  port(): LayerPort;
  isOpen(): boolean;
  drop(snapshots: readonly Snapshot[], why: Fault): void;
  /** Reports and stores the changed labels. */
  relabelled(): void;
}

/** The checks of one store. */
export class ChunkChecks<Snapshot extends Reader> {
  readonly #host: CheckHost<Snapshot>;
  readonly #running = new Set<{ readonly chunk: number; readonly waiters: (() => void)[] }>();

  constructor(host: CheckHost<Snapshot>) {
    this.#host = host;
  }

  begin({ chunk, readers, crcs, written }: Preserved<Snapshot>): void {
    const [port, offset] = [this.#host.port(), chunk * CHUNK_BYTES];
    if (port.damageIn(offset, CHUNK_BYTES) === "mismatched") return this.#distrust(readers, offset);
    if (port.sealOf(chunk) !== "confirmed") return;
    const check = { chunk, waiters: [] as (() => void)[] };
    this.#running.add(check);
    port.check(chunk, crcs(), (isWrong) => {
      if (isWrong && this.#host.isOpen() && !port.history().clean) {
        this.#distrust(readers, offset);
        port.preservedWrong(chunk, written());
      }
      this.#running.delete(check);
      for (const waiter of check.waiters) waiter();
    });
  }

  /** Waits until all copies of a chunk have been checked. */
  finished(chunk: number): Step {
    return (next) => {
      const check = [...this.#running].find((each) => each.chunk === chunk);
      if (check === undefined) next();
      else check.waiters.push(() => this.finished(chunk)(next));
    };
  }

  /** Keeps a wrong chunk out of rollbacks and copies. The other data can still be read. */
  #distrust(all: readonly Snapshot[], offset: number): void {
    const text = `its data at offset ${offset} did not match the checksum`;
    const readers = all.filter(({ label }) => offset < label.size);
    const copies = readers.filter(({ label }) => isCopyKind(label.kind));
    if (copies.length > 0) this.#host.drop(copies, { cause: "disk-io", text });
    const fresh = readers.filter(({ state, label }) => state !== "deleted" && !label.suspect);
    for (const snapshot of fresh) {
      const { name } = snapshot.label = { ...snapshot.label, suspect: true };
      const what = `snapshot ${name} is damaged, because ${text}`;
      this.#host.port().note("warning", "snapshot-incomplete", what, { snapshot: name, offset });
    }
    if (fresh.length > 0) this.#host.relabelled();
  }
}
