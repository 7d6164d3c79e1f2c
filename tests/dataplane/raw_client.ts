/** A byte-level NBD client, for sending what a normal client would not. */
import { encodeRequest, REQUEST_BYTES } from "../../src/nbd/mod.ts";
import { option, text } from "../nbd/fixtures.ts";
import type { Replica } from "./fixtures.ts";

/** A replica's own socket, or a TCP port. */
type Where = Pick<Replica, "socket"> | Deno.ConnectOptions;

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

  /** Connects and exchanges the greeting, so that the server expects an option next. */
  static async greeted(where: Where): Promise<RawClient> {
    const client = await RawClient.connect(where);
    await client.read(18);
    await client.write(Uint8Array.of(0, 0, 0, 3));
    return client;
  }

  /** Connects and completes the handshake with structured replies. */
  static async chunked(where: Where): Promise<RawClient> {
    const client = await RawClient.greeted(where);
    await client.write(option(8));
    await client.read(20);
    return await client.#enter();
  }

  /** Connects and completes the shortest handshake, which uses EXPORT_NAME. */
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

  /**
   * Discards input until the server closes the connection. Throws after the timeout in
   * milliseconds.
   */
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
    throw new Error("the server keeps sending instead of closing the connection");
  }

  /** Half-closes the connection, so that replies can still be read. */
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

/** Encodes the header of a request. */
export function request(type: number, offset: number, length: number, cookie = 1): Uint8Array {
  const bytes = new Uint8Array(REQUEST_BYTES);
  const fields = { type, flags: 0, cookieHi: 0, cookieLo: cookie, offset, length };
  encodeRequest(new DataView(bytes.buffer), 0, fields);
  return bytes;
}
