/** Exports an attached backup to NBD clients, including the kernel. */
import {
  encodeReadHeader,
  encodeReply,
  exportTable,
  MAX_PAYLOAD,
  NBD_CMD,
  NBD_ERROR,
  type NbdError,
  type NbdNegotiated,
  NbdRequest,
  NbdSession,
  type NbdSink,
  type NbdTarget,
  REPLY_BYTES,
} from "../../nbd/mod.ts";
import type { BackupView } from "./view.ts";

const MAX_CLIENTS = 16;
const LIMITS = { optionBytes: 8192, options: 256 };
const RECEIVE_BYTES = 256 << 10;
const EXPORT = {
  name: "",
  description: "",
  readOnly: false,
  rotational: false,
  flush: true,
  fua: false,
  trim: false,
  writeZeroes: false,
  fastZero: false,
  cache: false,
  multiConn: false,
  minimumBlock: 1,
  preferredBlock: 4096,
  maximumPayload: MAX_PAYLOAD,
  contexts: [],
} as const;

/** Serves the default export until the listener is closed, and then disconnects all clients. */
export async function serveNbd(listener: Deno.Listener, view: BackupView): Promise<void> {
  const clients = new Set<Deno.Conn>();
  const close = (client: Deno.Conn) => clients.delete(client) && client.close();
  for await (const client of listener) {
    if (clients.add(client).size > MAX_CLIENTS) close(client);
    // A broken connection concerns only its own client.
    else new Connection(client, view).run().catch(() => {}).finally(() => close(client));
  }
  clients.forEach(close);
}

/** One request is served at a time, which bounds the memory of a client. */
class Connection implements NbdSink {
  readonly #socket: Deno.Conn;
  readonly #view: BackupView;
  readonly #session: NbdSession;
  readonly #steps: (() => Promise<void>)[] = [];
  #arriving = { request: new NbdRequest(), data: new Uint8Array() };

  constructor(socket: Deno.Conn, view: BackupView) {
    this.#socket = socket;
    this.#view = view;
    this.#session = new NbdSession(exportTable([{ ...EXPORT, size: view.size }]), LIMITS, this);
  }

  async run(): Promise<void> {
    const [session, input] = [this.#session, new Uint8Array(RECEIVE_BYTES)];
    session.start();
    for (let at = 0, end: number | null = 0; end !== null;) {
      if (!session.closed && session.resume() && at < end) at = session.consume(input, at, end);
      if (this.#steps.length > 0) await this.#steps.shift()!();
      else if (session.closed) return;
      else if (at === end) [at, end] = [0, await this.#socket.read(input)];
    }
  }

  send(bytes: Uint8Array): void {
    this.#steps.push(() => this.#transmit(bytes));
  }

  established(_negotiated: NbdNegotiated, reply: Uint8Array): boolean {
    this.send(reply);
    return true;
  }

  request(request: NbdRequest): boolean {
    return this.reject(request, NBD_ERROR.OK);
  }

  reject(request: NbdRequest, error: NbdError): boolean {
    if (this.#steps.length > 0) return false;
    const copy = Object.assign(new NbdRequest(), request);
    this.#steps.push(() => this.#answer(copy, error));
    return true;
  }

  write(request: NbdRequest, target: NbdTarget): boolean {
    if (this.#steps.length > 0) return false;
    const data = new Uint8Array(request.length);
    this.#arriving = { request: Object.assign(new NbdRequest(), request), data };
    Object.assign(target, { slot: 0, buffer: data, at: 0 });
    return true;
  }

  writeReady(): void {
    this.request(this.#arriving.request);
  }

  // The session itself refuses TLS, and `run` notices when the session has ended.
  readonly startTls = ignore;
  readonly writeOn = ignore;
  readonly finish = ignore;
  readonly drop = ignore;

  async #answer(request: NbdRequest, error: NbdError): Promise<void> {
    const { type, offset, length } = request;
    let data: Uint8Array | undefined;
    if (error === NBD_ERROR.OK && length > 0) {
      try {
        if (type === NBD_CMD.READ) data = await this.#view.read(offset, length);
        if (type === NBD_CMD.WRITE) await this.#view.write(offset, this.#arriving.data);
      } catch {
        error = NBD_ERROR.EIO;
      }
    }
    const { style } = this.#session.negotiated!;
    const header = new DataView(new ArrayBuffer(REPLY_BYTES));
    const bytes = data === undefined
      ? encodeReply(header, 0, request, error, style)
      : encodeReadHeader(header, 0, request, style);
    await this.#transmit(new Uint8Array(header.buffer, 0, bytes));
    if (data !== undefined) await this.#transmit(data);
  }

  async #transmit(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) at += await this.#socket.write(bytes.subarray(at));
  }
}

function ignore(): false {
  return false;
}
