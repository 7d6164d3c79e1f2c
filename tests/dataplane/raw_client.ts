/** NBD byte by byte, for what no good client says. */
import { encodeRequest, REQUEST_BYTES } from "../../src/nbd/mod.ts";
import { option, text } from "../nbd/fixtures.ts";
import type { Replica } from "./fixtures.ts";

/** A replica's own socket, or a TCP port. */
type Where = Pick<Replica, "socket"> | Deno.ConnectOptions;

/** A client that says what it likes. */
export class RawClient {
  readonly #conn: Deno.UnixConn | Deno.TcpConn;

  private constructor(conn: Deno.UnixConn | Deno.TcpConn) {
    this.#conn = conn;
  }

  static async connect(where: Where): Promise<RawClient> {
    return new RawClient(
      "socket" in where
        ? await Deno.connect({ transport: "unix", path: where.socket })
        : await Deno.connect(where),
    );
  }

  /** In the midst of the handshake: the next word is an option. */
  static async greeted(where: Where): Promise<RawClient> {
    const client = await RawClient.connect(where);
    await client.read(18);
    await client.write(Uint8Array.of(0, 0, 0, 3));
    return client;
  }

  /** A client behind its handshake, with structured replies. */
  static async chunked(where: Where): Promise<RawClient> {
    const client = await RawClient.greeted(where);
    await client.write(option(8));
    await client.read(20);
    return await client.#enter();
  }

  /** Through the handshake by EXPORT_NAME, which is the shortest. */
  static async established(where: Where): Promise<RawClient> {
    const client = await RawClient.greeted(where);
    return await client.#enter();
  }

  async #enter(): Promise<RawClient> {
    await this.write(option(1, text("data")));
    await this.read(10);
    return this;
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) at += await this.#conn.write(bytes.subarray(at));
  }

  async read(length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    for (let got = 0; got < length;) {
      const count = await this.#conn.read(bytes.subarray(got));
      if (count === null) throw new Error(`the server hung up after ${got} of ${length} bytes`);
      got += count;
    }
    return bytes;
  }

  /** Reads until the server hangs up; fails if it does not within so many milliseconds. */
  async ended(patience = 30_000): Promise<void> {
    const sink = new Uint8Array(65536);
    const timer = setTimeout(() => this.close(), patience);
    try {
      for (let count = 0; count < 10_000; count++) {
        if (await this.#conn.read(sink) === null) return;
      }
    } catch (error) {
      if (error instanceof Deno.errors.ConnectionReset) return;
      throw error;
    } finally {
      clearTimeout(timer);
    }
    throw new Error("the server goes on talking");
  }

  /** Says that it will send nothing more; it still listens. */
  endSending(): Promise<void> {
    return this.#conn.closeWrite();
  }

  close(): void {
    try {
      this.#conn.close();
    } catch (error) {
      if (!(error instanceof Deno.errors.BadResource)) throw error;
    }
  }
}

/** The header of a request. */
export function request(type: number, offset: number, length: number, cookie = 1): Uint8Array {
  const bytes = new Uint8Array(REQUEST_BYTES);
  const fields = { type, flags: 0, cookieHi: 0, cookieLo: cookie, offset, length };
  encodeRequest(new DataView(bytes.buffer), 0, fields);
  return bytes;
}
