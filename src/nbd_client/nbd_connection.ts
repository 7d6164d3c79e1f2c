/** A promise-based NBD client for a Unix socket or TCP. */
import { errorMessage } from "../base/errors.ts";
import {
  NBD_CMD,
  NBD_CMD_FLAG,
  NbdClient,
  type NbdClientOptions,
  nbdErrorName,
  type NbdExportInfo,
  type NbdExtent,
  type NbdPending,
  type NbdSubmission,
} from "../nbd/mod.ts";
import { writeAll } from "../os/write_all.ts";

/** The server answered a request with an error. */
export class NbdRequestError extends Error {
  override readonly name = "NbdRequestError";
  /** The `NBD_ERROR` code that the server sent. */
  readonly error: number;

  constructor(request: NbdPending) {
    const command = COMMAND_NAMES.get(request.type) ?? `command ${request.type}`;
    const words = request.message === "" ? "" : `: ${request.message}`;
    super(
      `NBD ${command} at ${request.offset}, ${request.length} bytes: ` +
        `${nbdErrorName(request.error)}${words}`,
    );
    this.error = request.error;
  }
}

/**
 * The connection was lost or could not be established. Requests in flight may or may not have been
 * executed.
 */
export class NbdConnectionError extends Error {
  override readonly name = "NbdConnectionError";
}

const COMMAND_NAMES = new Map<number, string>(
  Object.entries(NBD_CMD).map(([name, value]) => [value, name]),
);

const RECEIVE_BYTES = 256 * 1024;

/** The options of the negotiation, and a signal that closes the connection at any later time. */
export type OpenOptions = Omit<NbdClientOptions, "exportName"> & { readonly signal?: AbortSignal };

interface Waiter {
  resolve(request: NbdPending): void;
  reject(error: Error): void;
}

/**
 * A connection to one export. Requests can be issued concurrently, and complete in any order.
 * Methods reject with {@link NbdRequestError} if the server reports an error, and with {@link
 * NbdConnectionError} if the connection ends first. A buffer must not be changed until its request
 * has settled.
 */
export class NbdConnection {
  readonly #conn: Deno.Conn;
  readonly #client: NbdClient;
  readonly #waiters = new Map<number, Waiter>();
  readonly #ready = Promise.withResolvers<NbdExportInfo>();
  readonly #queue: Uint8Array[] = [];
  #sending: Promise<void> | undefined;
  readonly #receiving: Promise<void>;
  #ended: NbdConnectionError | undefined;
  #closed = false;
  #idle: PromiseWithResolvers<void> | undefined;
  #info: NbdExportInfo | undefined;

  private constructor(conn: Deno.Conn, options: NbdClientOptions) {
    this.#conn = conn;
    this.#client = new NbdClient(options, {
      send: (bytes) => this.#send(bytes),
      ready: (info) => {
        this.#info = info;
        this.#ready.resolve(info);
      },
      done: (request) => this.#done(request),
      failed: (reason) => {
        this.#settle(reason);
        // After a failed handshake, `open` closes the socket, because an ABORT may have to be sent
        // first.
        if (this.#info !== undefined) this.#shut();
      },
    });
    this.#receiving = this.#receive();
  }

  /** Connects to a Unix socket or a TCP address and performs the handshake. */
  static async open(
    where: string | Deno.ConnectOptions,
    exportName = "",
    options: OpenOptions = {},
  ): Promise<NbdConnection> {
    const conn = await connect(where).catch((error) => {
      const place = typeof where === "string" ? where : `${where.hostname}:${where.port}`;
      throw new NbdConnectionError(`cannot connect to ${place}: ${errorMessage(error)}`);
    });
    return await NbdConnection.over(conn, exportName, options);
  }

  /** Performs the handshake on an established connection, and takes ownership of it. */
  static async over(
    conn: Deno.Conn,
    exportName: string,
    { signal, ...options }: OpenOptions = {},
  ): Promise<NbdConnection> {
    const connection = new NbdConnection(conn, { exportName, ...options });
    if (signal !== undefined) connection.#closeOnAbort(signal);
    try {
      await connection.#ready.promise;
    } catch (error) {
      await connection.#sending;
      await connection.close();
      throw error;
    }
    return connection;
  }

  /** Size, flags and block sizes of the export. */
  get info(): NbdExportInfo {
    return this.#info!;
  }

  /** Read `length` bytes, into `into` if it is given. */
  async read(
    offset: number,
    length: number,
    into: Uint8Array = new Uint8Array(length),
  ): Promise<Uint8Array> {
    const data = into.subarray(0, length);
    return (await this.#submit({ type: NBD_CMD.READ, offset, length, data })).data;
  }

  /** With `fua`, the data is on stable storage when the promise resolves. */
  async write(offset: number, data: Uint8Array, { fua = false } = {}): Promise<void> {
    await this.#submit({ type: NBD_CMD.WRITE, flags: flagIf(fua, NBD_CMD_FLAG.FUA), offset, data });
  }

  /** Makes all writes durable that were acknowledged before this call. */
  async flush(): Promise<void> {
    await this.#submit({ type: NBD_CMD.FLUSH });
  }

  /** Tells the server that the range is no longer needed. */
  async trim(offset: number, length: number, { fua = false } = {}): Promise<void> {
    await this.#submit({
      type: NBD_CMD.TRIM,
      flags: flagIf(fua, NBD_CMD_FLAG.FUA),
      offset,
      length,
    });
  }

  /**
   * Zeroes the range. `noHole` keeps it allocated. With `fastZero`, the request fails with ENOTSUP
   * if it would be slow.
   */
  async writeZeroes(
    offset: number,
    length: number,
    { fua = false, noHole = false, fastZero = false } = {},
  ): Promise<void> {
    const flags = flagIf(fua, NBD_CMD_FLAG.FUA) | flagIf(noHole, NBD_CMD_FLAG.NO_HOLE) |
      flagIf(fastZero, NBD_CMD_FLAG.FAST_ZERO);
    await this.#submit({ type: NBD_CMD.WRITE_ZEROES, flags, offset, length });
  }

  /** Tells the server that the range will be read soon. */
  async cache(offset: number, length: number): Promise<void> {
    await this.#submit({ type: NBD_CMD.CACHE, offset, length });
  }

  /**
   * Returns the extents of the range, at least one for each metadata context that `open` selected.
   */
  async blockStatus(
    offset: number,
    length: number,
    { one = false } = {},
  ): Promise<readonly NbdExtent[]> {
    const flags = flagIf(one, NBD_CMD_FLAG.REQ_ONE);
    return (await this.#submit({ type: NBD_CMD.BLOCK_STATUS, flags, offset, length })).extents;
  }

  /** Waits for the requests in flight, sends DISC and closes the connection. */
  async disconnect(): Promise<void> {
    if (this.#waiters.size > 0) {
      this.#idle ??= Promise.withResolvers();
      await this.#idle.promise;
    }
    this.#client.disconnect();
    await this.#sending;
    await this.close();
  }

  /** Closes the connection immediately. Requests in flight are rejected. */
  async close(): Promise<void> {
    this.#end("closed by the client");
    await this.#receiving;
    await this.#sending;
  }

  #closeOnAbort(signal: AbortSignal): void {
    const abort = () => this.#end(String(signal.reason));
    if (signal.aborted) return abort();
    signal.addEventListener("abort", abort);
    void this.#receiving.then(() => signal.removeEventListener("abort", abort));
  }

  #submit(submission: NbdSubmission): Promise<NbdPending> {
    if (this.#ended !== undefined) return Promise.reject(this.#ended);
    return new Promise((resolve, reject) => {
      const request = this.#client.submit(submission);
      this.#waiters.set(request.cookie, { resolve, reject });
    });
  }

  #done(request: NbdPending): void {
    const waiter = this.#waiters.get(request.cookie)!;
    this.#waiters.delete(request.cookie);
    if (request.error === 0) waiter.resolve(request);
    else waiter.reject(new NbdRequestError(request));
    if (this.#waiters.size === 0) this.#idle?.resolve();
  }

  #send(bytes: Uint8Array): void {
    this.#queue.push(bytes);
    this.#sending ??= this.#drainQueue();
  }

  async #drainQueue(): Promise<void> {
    try {
      for (let head = this.#queue.shift(); head !== undefined; head = this.#queue.shift()) {
        await writeAll(this.#conn, head);
      }
    } catch (error) {
      this.#end(errorMessage(error));
    } finally {
      this.#sending = undefined;
    }
  }

  async #receive(): Promise<void> {
    const buffer = new Uint8Array(RECEIVE_BYTES);
    try {
      for (;;) {
        const count = await this.#conn.read(buffer);
        if (count === null) return this.#end("the server closed the connection");
        this.#client.consume(buffer.subarray(0, count));
      }
    } catch (error) {
      this.#end(errorMessage(error));
    }
  }

  #end(reason: string): void {
    this.#settle(reason);
    this.#shut();
  }

  #shut(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#queue.length = 0;
    this.#conn.close();
  }

  /**
   * Marks the connection as ended and rejects all pending promises. Only the first reason is kept.
   */
  #settle(reason: string): void {
    if (this.#ended !== undefined) return;
    const error = new NbdConnectionError(`NBD connection: ${reason}`);
    this.#ended = error;
    // Avoid an unhandled rejection if nothing awaits this promise.
    this.#ready.promise.catch(() => {});
    this.#ready.reject(error);
    for (const waiter of this.#waiters.values()) waiter.reject(error);
    this.#waiters.clear();
    this.#idle?.resolve();
  }
}

async function connect(where: string | Deno.ConnectOptions): Promise<Deno.Conn> {
  if (typeof where === "string") return await Deno.connect({ transport: "unix", path: where });
  const conn = await Deno.connect(where);
  conn.setNoDelay(true);
  return conn;
}

function flagIf(condition: boolean, flag: number): number {
  return condition ? flag : 0;
}
