/** Reads one HTTP/1.1 response from a connection (RFC 9112). */
import { Buffer } from "node:buffer";

/** The limits of a head. It is parsed on the thread that renews the leases. */
const MAX_HEAD = { lineBytes: 32_768, lines: 500 } as const;
const READ_BYTES = 16_384;
const INVALID = "the server did not send a valid HTTP response";
const TRUNCATED = "the connection was closed before the response was complete";

/** A response whose body has not been read yet. */
export interface HttpResponse extends Pick<Response, "ok" | "status" | "headers"> {
  readonly body: AsyncIterable<Uint8Array> | null;
}

type Source = Pick<Deno.Conn, "read">;

/** Resolves when the head of the final response has arrived. */
export async function readResponse(source: Source): Promise<HttpResponse> {
  const input = new Input(source);
  let [status, headers] = [0, new Headers()];
  for (let lines = 0; lines < MAX_HEAD.lines; lines++) {
    const line = await input.line();
    if (status === 0) {
      status = Number(/^HTTP\/1\.[01] ([1-9]\d\d)( |$)/.exec(line)?.[1]);
      if (Number.isNaN(status)) break;
    } else if (line !== "") {
      const [, name, value] = /^([\w-]+):([^\0\r]*)$/.exec(line) ?? [];
      if (name !== undefined) headers.append(name, value!);
    } else if (status < 200) [status, headers] = [0, new Headers()];
    else {
      const body = status === 204 || status === 304 ? null : bodyOf(input, headers);
      return { ok: status < 300, status, headers, body };
    }
  }
  throw new Error(INVALID);
}

async function* bodyOf(input: Input, headers: Headers): AsyncGenerator<Uint8Array> {
  if (!/chunked$/i.test(headers.get("transfer-encoding") ?? "")) {
    const length = headers.get("content-length");
    if (length !== null && !/^\d{1,15}$/.test(length)) throw new Error(INVALID);
    return yield* input.bytes(Number(length ?? Infinity));
  }
  do {
    const size = parseInt(/^[\da-f]{1,12}\b/i.exec(await input.line())?.[0] ?? "", 16);
    if (size === 0) return;
    if (Number.isNaN(size)) break;
    yield* input.bytes(size);
  } while (await input.line() === "");
  throw new Error(INVALID);
}

class Input {
  readonly #source: Source;
  #unread = Buffer.alloc(0);

  constructor(source: Source) {
    this.#source = source;
  }

  async line(): Promise<string> {
    while (!this.#unread.includes("\n")) {
      if (this.#unread.length > MAX_HEAD.lineBytes) throw new Error(INVALID);
      if (!await this.#fill()) throw new Error(TRUNCATED);
    }
    return this.#take(this.#unread.indexOf("\n") + 1).toString("latin1").replace(/\r?\n$/, "");
  }

  /** With a `count` of Infinity, it reads until the connection is closed. */
  async *bytes(count: number): AsyncGenerator<Uint8Array> {
    while (count > 0 && (this.#unread.length > 0 || await this.#fill())) {
      const piece = this.#take(Math.min(count, this.#unread.length));
      count -= piece.length;
      yield piece;
    }
    if (count > 0 && count < Infinity) throw new Error(TRUNCATED);
  }

  #take(count: number): Buffer {
    const taken = this.#unread.subarray(0, count);
    this.#unread = this.#unread.subarray(count);
    return taken;
  }

  async #fill(): Promise<boolean> {
    const more = new Uint8Array(READ_BYTES);
    const count = await this.#source.read(more);
    this.#unread = Buffer.concat([this.#unread, more.subarray(0, count ?? 0)]);
    return count !== null;
  }
}
