/**
 * One NBD client of a snapshot, or a restore. Its requests are served one at a time, which bounds its
 * memory and its share of the thread that also serves the volume.
 */
import {
  encodeReadHeader,
  encodeReply,
  type ExportTable,
  NBD_CMD,
  NBD_ERROR,
  type NbdError,
  type NbdNegotiated,
  NbdRequest,
  NbdSession,
  type NbdSink,
  type NbdTarget,
} from "../../../nbd/mod.ts";
import { Slab } from "../../../os/memory.ts";
import { CHUNK_BYTES } from "../../../snapshot/format.ts";
import type { SnapshotLayer } from "../../../snapshot/layer.ts";
import { RequestKind } from "../../../volume/types.ts";
import { changeReplies } from "./changes.ts";
import type { PlaneParts } from "./store_io.ts";

/** The longest read. The memory for it is used only as far as the client's requests reach. */
export const MAX_READ = 32 << 20;
const LIMITS = { optionBytes: 8192, options: 256 };
/** The slab holds the received bytes, then the header of a reply, and then its data. */
const HEADER_AT = 256 << 10;
const DATA_AT = HEADER_AT + 4096;

/** Exactly one receive, send or read of the snapshot is in progress until the connection ends. */
export class SnapshotConnection implements NbdSink {
  readonly #fd: number;
  readonly #plane: PlaneParts;
  readonly #layer: SnapshotLayer;
  readonly #onEnd: () => void;
  readonly #session: NbdSession;
  readonly #slab = Slab.allocate(DATA_AT + MAX_READ);
  readonly #output: Uint8Array[] = [];
  #input = { at: 0, end: 0 };
  #current: { readonly request: NbdRequest; error: NbdError } | null = null;
  /** A write whose payload is still arriving. */
  #arriving: NbdRequest | null = null;
  #isInKernel = false;
  #isClosed = false;

  /** The description of each export must be the id of its snapshot or of its restore. */
  constructor(
    fd: number,
    plane: PlaneParts,
    layer: SnapshotLayer,
    exports: ExportTable,
    onEnd: () => void,
  ) {
    this.#fd = fd;
    this.#plane = plane;
    this.#layer = layer;
    this.#onEnd = onEnd;
    this.#session = new NbdSession(exports, LIMITS, this);
    this.#session.start();
    this.#advance();
  }

  /** Ends the connection. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#plane.engine.close(this.#fd);
    if (!this.#isInKernel) this.#slab.free();
    this.#onEnd();
  }

  send(bytes: Uint8Array): void {
    this.#output.push(bytes);
  }

  established(_negotiated: NbdNegotiated, reply: Uint8Array): boolean {
    this.send(reply);
    return true;
  }

  request(request: NbdRequest): boolean {
    return this.reject(request, NBD_ERROR.OK);
  }

  reject(request: NbdRequest, error: NbdError): boolean {
    if (this.#current !== null) return false;
    this.#current = { request: Object.assign(new NbdRequest(), request), error };
    return true;
  }

  write(request: NbdRequest, target: NbdTarget): boolean {
    if (this.#current !== null || this.#output.length > 0) return false;
    this.#arriving = Object.assign(new NbdRequest(), request);
    Object.assign(target, { slot: 0, buffer: this.#slab.bytes, at: DATA_AT });
    return true;
  }

  writeReady(): void {
    this.request(this.#arriving!);
  }

  // The session itself refuses TLS, and `#advance` notices when the session has ended.
  readonly startTls = ignore;
  readonly writeOn = ignore;
  readonly finish = ignore;
  readonly drop = ignore;

  #advance(): void {
    const [session, slab, input] = [this.#session, this.#slab, this.#input];
    const { engine } = this.#plane;
    if (!session.closed && session.resume() && input.at < input.end) {
      input.at = session.consume(slab.bytes, input.at, input.end);
    }
    const bytes = this.#output.shift();
    if (bytes !== undefined) {
      slab.bytes.set(bytes, DATA_AT);
      engine.send(this.#fd, slab, DATA_AT, bytes.length, this.#tag(ignore));
    } else if (this.#current !== null) this.#serve();
    else if (session.closed) this.close();
    else {
      const tag = this.#tag((end) => this.#input = { at: 0, end });
      engine.recv(this.#fd, slab, 0, HEADER_AT, tag);
    }
  }

  #serve(): void {
    const current = this.#current!;
    const { type, offset, length } = current.request;
    const { readOnly, description } = this.#session.negotiated!.export;
    if (!readOnly && current.error === NBD_ERROR.OK && (length > 0 || type === NBD_CMD.FLUSH)) {
      return this.#serveRestore(description);
    }
    if (type === NBD_CMD.BLOCK_STATUS && current.error === NBD_ERROR.OK) {
      this.#output.push(...changeReplies(this.#layer, this.#session.negotiated!, current.request));
      if (this.#output.length === 0) return this.#reply();
      this.#current = null;
      return this.#advance();
    }
    if (type !== NBD_CMD.READ || current.error !== NBD_ERROR.OK || length === 0) {
      return this.#reply();
    }
    const first = Math.floor(offset / CHUNK_BYTES);
    const end = Math.ceil((offset + length) / CHUNK_BYTES);
    let left = end - first;
    for (let chunk = first; chunk < end; chunk++) {
      const receive = (data: Uint8Array | null) => {
        if (this.#isClosed) return;
        const at = chunk * CHUNK_BYTES - offset;
        const part = data?.subarray(Math.max(0, -at), length - at);
        if (part === undefined) current.error = NBD_ERROR.EIO;
        else this.#slab.bytes.set(part, DATA_AT + Math.max(0, at));
        if (--left === 0) this.#reply();
      };
      this.#layer.readChunk(description, chunk, receive, offset, offset + length);
    }
  }

  #serveRestore(grant: string): void {
    const current = this.#current!;
    const { type, offset, length } = current.request;
    const { pool } = this.#plane;
    const writes = type === NBD_CMD.WRITE;
    this.#layer.restore({
      grant,
      kind: writes ? RequestKind.Write : length > 0 ? RequestKind.Read : RequestKind.Flush,
      offset,
      length,
      transfer: (buffer, at, bytes) => {
        if (this.#isClosed) return false;
        const own = this.#slab.bytes.subarray(DATA_AT + at, DATA_AT + at + bytes);
        const pooled = pool.slab.bytes.subarray(pool.offset(buffer), pool.offset(buffer) + bytes);
        if (writes) pooled.set(own);
        else own.set(pooled);
        return true;
      },
      done: (errno) => {
        if (errno !== 0) current.error = errno === NBD_ERROR.EPERM ? errno : NBD_ERROR.EIO;
        if (!this.#isClosed) this.#reply();
      },
    });
  }

  #reply(): void {
    const { request, error } = this.#current!;
    const { style } = this.#session.negotiated!;
    const slab = this.#slab;
    const view = new DataView(slab.bytes.buffer, slab.bytes.byteOffset + HEADER_AT);
    const bytes = request.type === NBD_CMD.READ && error === NBD_ERROR.OK ? request.length : 0;
    const header = bytes > 0
      ? encodeReadHeader(view, 0, request, style)
      : encodeReply(view, 0, request, error, style);
    slab.bytes.copyWithin(DATA_AT - header, HEADER_AT, HEADER_AT + header);
    const tag = this.#tag(() => this.#current = null);
    this.#plane.engine.send(this.#fd, slab, DATA_AT - header, header + bytes, tag);
  }

  #tag(transferred: (bytes: number) => void): number {
    this.#isInKernel = true;
    return this.#plane.operations.begin({
      completed: (_what, result) => {
        this.#isInKernel = false;
        if (this.#isClosed) return this.#slab.free();
        if (result <= 0) return this.close();
        transferred(result);
        this.#advance();
      },
    }, 0);
  }
}

function ignore(): false {
  return false;
}
