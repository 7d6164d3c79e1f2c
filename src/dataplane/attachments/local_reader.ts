/** Carries out the reads of a relay from the page cache of the replica on its own node. */
import type { RelayRequest } from "../../attachment/backlog.ts";
import type { LocalReplica } from "../../attachment/read_permit.ts";
import { CachedReader } from "../../os/io/cached_read.ts";
import type { Lease } from "../control/lease_cell.ts";
import { LocalReadCell, type LocalReadMemory } from "../control/local_read_cell.ts";
import type { BufferPool } from "../memory/buffers.ts";

/** Longer reads are forwarded, so that copying them does not delay the relay's other work. */
const MAX_BYTES = 1 << 20;

export class LocalReader implements LocalReplica {
  readonly #cell: LocalReadCell;
  readonly #pool: BufferPool;
  readonly #reader = new CachedReader();

  constructor(memory: LocalReadMemory, pool: BufferPool) {
    this.#cell = new LocalReadCell(memory);
    this.#pool = pool;
  }

  /** See `RelayIo.readLocally`. */
  read(request: RelayRequest, epoch: number, now: number): boolean {
    return request.length <= MAX_BYTES && this.#cell.permit.read(request, epoch, now, this);
  }

  lease(): Lease {
    return this.#cell.lease.read();
  }

  copy({ offset, length, buffer }: RelayRequest): boolean {
    const address = this.#pool.slab.at(this.#pool.offset(buffer), length);
    // If the descriptor has just been closed or reused, the revoked permit discards the result.
    return this.#reader.read(this.#cell.fd, this.#cell.readahead, address, length, offset) &&
      !this.#cell.hasLostWrites();
  }

  free(): void {
    this.#reader.free();
  }
}
