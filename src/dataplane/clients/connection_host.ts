/** The interface between a client connection and its export server. */
import type { BufferPool } from "../memory/buffers.ts";
import type { IoStats } from "../memory/io_stats.ts";
import type { Operations } from "../memory/operations.ts";
import type { ExportTable, NbdError, NbdExport, NbdLimits, NbdNegotiated } from "../../nbd/mod.ts";
import type { Engine } from "../../os/io/engine.ts";
import type { ClientMemory } from "./client_memory.ts";
import type { RequestOwner, RequestSlot } from "./requests.ts";

/** What a client's socket is served with. */
export interface SocketHost {
  readonly engine: Engine;
  readonly operations: Operations;
  readonly pool: BufferPool;
  readonly stats: IoStats;
  /** For one BLOCK_STATUS at a time. */
  readonly extents: Uint32Array<ArrayBuffer>;
  /** Extents of a context by its name: pairs of length and flags, at most so many; returns how many. */
  status(
    context: string,
    offset: number,
    length: number,
    extents: Uint32Array,
    most: number,
  ): number;
}

/** The server, as its connections see it. */
export interface ConnectionHost extends SocketHost {
  /** What is served on this socket at the moment of asking, also by the Workers of other volumes. */
  readonly exports: ExportTable;
  readonly limits: NbdLimits;
  readonly memory: ClientMemory;
  /** Must a client begin TLS before all else? */
  readonly tls: boolean;
  /** What requests are answered with because the volume has been frozen for too long; OK: nothing. */
  readonly refusal: NbdError;
  /** Writes wait for room on the disk. */
  readonly full: boolean;
  /** Bytes of the read that precedes what is answered without the data of all of the range. */
  readonly gateBytes: number;
  /** Is it this server that serves the export, and not the Worker of another volume? */
  serves(entry: NbdExport): boolean;
  /** This connection has something to do at the end of the turn. */
  touch(connection: RequestOwner): void;
  /** Hands a request on. */
  submit(slot: RequestSlot, offset: number, length: number, fua: boolean): void;
  /** The volume has had this request for too long. It goes on with it, for nobody. */
  overdue(slot: RequestSlot): void;
  /** See `ExportHost`. */
  lend(offset: number, length: number): number;
  /** See `ExportHost`. */
  zeroesFast(offset: number, length: number, keepAllocated: boolean): boolean;
  /** Has TLS begin on `fd`; returns the descriptor of what is within it. */
  beginTls(fd: number): number;
  /** Gives a client of another volume away. */
  pass(fd: number, negotiated: NbdNegotiated, reply: Uint8Array, rest: Uint8Array): void;
  /** A client broke the rules and is being closed. */
  dropped(connection: RequestOwner, reason: string): void;
  /** Nothing of this connection is left. */
  removed(connection: RequestOwner): void;
}
