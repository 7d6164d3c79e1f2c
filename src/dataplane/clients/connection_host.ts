/** The interface between a client connection and its export server. */
import type { BufferPool } from "../memory/buffers.ts";
import type { IoStats } from "../memory/io_stats.ts";
import type { Operations } from "../memory/operations.ts";
import type { ExportTable, NbdError, NbdExport, NbdLimits, NbdNegotiated } from "../../nbd/mod.ts";
import type { Engine } from "../../os/io/engine.ts";
import type { ClientMemory } from "./client_memory.ts";
import type { RequestOwner, RequestSlot } from "./requests.ts";

/** The resources for sending and receiving on a client's socket. */
export interface SocketHost {
  readonly engine: Engine;
  readonly operations: Operations;
  readonly pool: BufferPool;
  readonly stats: IoStats;
  /** Scratch space for building one BLOCK_STATUS reply. */
  readonly extents: Uint32Array<ArrayBuffer>;
  /**
   * Fills `extents` with up to `most` pairs of a length and flags for an NBD metadata context.
   * Returns the number of pairs.
   */
  status(
    context: string,
    offset: number,
    length: number,
    extents: Uint32Array,
    most: number,
  ): number;
}

/** The interface that the export server provides to its connections. */
export interface ConnectionHost extends SocketHost {
  /** The exports that this socket currently offers, including those of other volumes. */
  readonly exports: ExportTable;
  readonly limits: NbdLimits;
  readonly memory: ClientMemory;
  /** Whether clients must start TLS before any other option. */
  readonly tls: boolean;
  /**
   * The error for all requests once the volume has been frozen for `freeze_limit`, and otherwise
   * OK.
   */
  readonly refusal: NbdError;
  /** Whether writes are waiting for free space on the disk. */
  readonly full: boolean;
  /**
   * The size of the short read that checks whether the replica may answer a request that does not
   * read its range, such as BLOCK_STATUS.
   */
  readonly gateBytes: number;
  /** Whether the export belongs to this volume, and not to another one on the same socket. */
  serves(entry: NbdExport): boolean;
  /** Schedules a call of the connection's `turn` at the end of this iteration of the event loop. */
  schedule(connection: RequestOwner): void;
  /** Passes a request to the volume. */
  submit(slot: RequestSlot, offset: number, length: number, fua: boolean): void;
  /**
   * Takes over a request that has timed out. The volume still executes it, but its result is
   * discarded.
   */
  overdue(slot: RequestSlot): void;
  /** See `ExportHost.sendfileSource`. */
  sendfileSource(offset: number, length: number): number;
  /** See `ExportHost.zeroesFast`. */
  zeroesFast(offset: number, length: number, keepAllocated: boolean): boolean;
  /** Starts TLS on `fd`. Returns the descriptor that carries the plaintext. */
  beginTls(fd: number): number;
  /** Hands a client over to the Worker of the volume that it has selected. */
  pass(fd: number, negotiated: NbdNegotiated, reply: Uint8Array, rest: Uint8Array): void;
  /** Logs why a misbehaving client is being disconnected. */
  dropped(connection: RequestOwner, reason: string): void;
  /** Called when a closed connection has released all its resources. */
  removed(connection: RequestOwner): void;
}
