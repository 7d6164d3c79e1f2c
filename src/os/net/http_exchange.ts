/** Runs the runtime's HTTP/1.1 client on a connection that the caller has opened and will close. */
import { Buffer } from "node:buffer";
import type { IncomingMessage, RequestOptions } from "node:http";
import { Duplex } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { hasErrorCode } from "../../base/errors.ts";
import { writeAll } from "../write_all.ts";

/**
 * The lenient mode accepts lines without a carriage return, as `fetch` does. Its risk is to confuse
 * two messages, and a connection carries only one.
 */
const PARSER = { maxHeaderSize: 32_768, insecureHTTPParser: true } as const;
const READ_BYTES = 16_384;

/** A response whose body has not been read yet. */
export interface HttpResponse extends Pick<Response, "ok" | "status" | "headers"> {
  readonly body: AsyncIterable<Uint8Array> | null;
}

type Connection = Pick<Deno.Conn, "read" | "write">;

/** Sends one request, and resolves when the head of the final response has arrived. */
export async function exchange(
  connection: Connection,
  options: Pick<RequestOptions, "method" | "path" | "headers">,
  body?: string,
): Promise<HttpResponse> {
  // The module is loaded on demand, so that an agent that sends no requests does not pay for it.
  const { request } = await import("node:http");
  const stream = streamOf(connection);
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ ...options, ...PARSER, createConnection: () => stream }, resolve)
      .on("connect", resolve).on("upgrade", resolve)
      .on("error", (error) => reject(explained(error))).end(body);
  });
  if (options.method === "CONNECT") stream.destroy();
  const status = response.statusCode!;
  const headers = new Headers(response.headers as Record<string, string>);
  return { ok: status >= 200 && status < 300, status, headers, body: bodyOf(response, stream) };
}

function streamOf(connection: Connection): Duplex {
  return new Duplex({
    async read() {
      // The parser must see the previous bytes first, because TLS cannot take over a tunnel while a
      // read is pending.
      await setImmediate();
      if (this.destroyed) return;
      const bytes = Buffer.alloc(READ_BYTES);
      await connection.read(bytes)
        .then((count) => this.push(count === null ? null : bytes.subarray(0, count)))
        .catch((error) => this.destroy(error));
    },
    write: (bytes, _encoding, done) => void writeAll(connection, bytes).then(() => done(), done),
    // The client removes its own listener from a connection that it has finished with.
  }).on("error", () => {});
}

async function* bodyOf(response: IncomingMessage, stream: Duplex): AsyncGenerator<Uint8Array> {
  try {
    yield* response;
    // The client takes any end of the connection for the end of a body that has no length.
    const { "content-length": length, "transfer-encoding": coding } = response.headers;
    if (stream.errored && !length && !coding) throw stream.errored;
  } catch (error) {
    throw explained(error as Error);
  }
}

function explained(error: Error): Error {
  if ("bytesParsed" in error) return new Error("the server did not send a valid HTTP response");
  return hasErrorCode(error, "ECONNRESET")
    ? new Error("the connection was closed before the response was complete")
    : error;
}
