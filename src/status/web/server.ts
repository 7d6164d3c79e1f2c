/**
 * A small HTTP server for untrusted clients. Each connection carries one request and is limited in
 * size and duration. The number of connections is limited too.
 *
 * @module
 */

import { inNetwork, parseIp } from "../../config/values/address.ts";
import type { IpNetwork } from "../../config/types.ts";
import { sleep } from "../../os/process/timers.ts";
import { writeAll } from "../../os/write_all.ts";
import { parseHead, type Refusal, type RequestHead } from "./request.ts";

/** The maximum size of a request in bytes. */
const MAX_HEAD = 8 * 1024;
/** The maximum length of the reason phrase in the status line. */
const MAX_REASON = 200;
/**
 * The connection limits, in total and per client. The oldest connections are closed to admit new
 * ones.
 */
const MAX_CONNECTIONS = 64;
const MAX_PER_CLIENT = 16;
/** The maximum lifetime of a connection. */
const CONNECTION_TIMEOUT_MS = 10_000;
/** The delay after a failed accept, which may be caused by a lack of file descriptors. */
const ACCEPT_RETRY_MS = 200;

/** An HTTP response. */
export interface Reply {
  readonly status: number;
  /** The value of the Content-Type header. */
  readonly type: string;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** The reason phrase of the status line, which load balancers log. The default is "OK". */
  readonly reason?: string;
}

export interface ServerSettings {
  readonly host: string;
  readonly port: number;
  /** Returns the networks from which clients may connect. An empty list allows all clients. */
  allowed(): readonly IpNetwork[];
  /** Handles a request from the client address `from`. */
  answer(request: RequestHead, from: string): Promise<Reply>;
  /** Called for each connection from an address outside the allowed networks. */
  refused(from: string): void;
  /** The maximum lifetime of a connection. The default is 10 s. */
  readonly timeoutMs?: number;
}

/** These headers prevent caching, content sniffing, and use of the responses by other sites. */
const HEADERS: Readonly<Record<string, string>> = {
  "cache-control": "no-store",
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "no-referrer",
  "x-content-type-options": "nosniff",
  connection: "close",
};

/** Creates a one-line text response. The text is also used as the reason phrase. */
export function plain(status: number, text: string): Reply {
  const line = text.replace(/\s+/g, " ");
  const reason = line.replace(/[^ -~]/g, "?").slice(0, MAX_REASON);
  return { status, type: "text/plain; charset=utf-8", body: `${line}\n`, reason };
}

export class HttpServer {
  readonly #settings: ServerSettings;
  readonly #listener: Deno.TcpListener;
  /** The client address of each open connection. */
  readonly #clients = new Map<Deno.TcpConn, string>();
  readonly #ended: Promise<void>;
  #closed = false;

  /** Starts listening. Throws the system's error if the port cannot be bound. */
  constructor(settings: ServerSettings) {
    this.#settings = settings;
    this.#listener = Deno.listen({ hostname: settings.host, port: settings.port });
    this.#ended = this.#accept();
  }

  /** Closes the port and every connection. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#listener.close();
    for (const connection of this.#clients.keys()) closeQuietly(connection);
    await this.#ended;
  }

  async #accept(): Promise<void> {
    const open = new Set<Promise<void>>();
    while (!this.#closed) {
      try {
        const connection = await this.#listener.accept();
        const from = plainAddress(connection.remoteAddr.hostname);
        if (!this.#admits(from)) {
          closeQuietly(connection);
          continue;
        }
        this.#makeRoom(from);
        this.#clients.set(connection, from);
        const served = this.#serve(connection, from).finally(() => {
          this.#clients.delete(connection);
          open.delete(served);
        });
        open.add(served);
      } catch {
        // The client has already disconnected, or no file descriptor is available.
        if (!this.#closed) await sleep(ACCEPT_RETRY_MS);
      }
    }
    await Promise.all(open);
  }

  #admits(from: string): boolean {
    const allow = this.#settings.allowed();
    const bytes = parseIp(from)?.bytes ?? [];
    if (allow.length > 0 && !allow.some((network) => inNetwork(bytes, network))) {
      this.#settings.refused(from);
      return false;
    }
    return true;
  }

  /**
   * At a limit, closes the oldest connection of the client that has the most, so that idle
   * connections cannot lock other clients out.
   */
  #makeRoom(from: string): void {
    const clients = Map.groupBy(this.#clients.keys(), (one) => this.#clients.get(one)!);
    let most = clients.get(from) ?? [];
    if (most.length < MAX_PER_CLIENT) {
      if (this.#clients.size < MAX_CONNECTIONS) return;
      for (const connections of clients.values()) {
        if (connections.length > most.length) most = connections;
      }
    }
    const [oldest] = most;
    if (oldest === undefined) return;
    this.#clients.delete(oldest);
    closeQuietly(oldest);
  }

  async #serve(connection: Deno.TcpConn, from: string): Promise<void> {
    const timer = setTimeout(
      () => closeQuietly(connection),
      this.#settings.timeoutMs ?? CONNECTION_TIMEOUT_MS,
    );
    try {
      const head = await readHead(connection);
      if (head === null) return;
      const reply = "status" in head
        ? plain(head.status, head.text)
        : await this.#settings.answer(head, from);
      await writeAll(connection, encode(reply, "method" in head && head.method === "HEAD"));
      await connection.closeWrite();
      // Drain the input, because closing a socket with unread data makes the kernel discard the
      // response.
      const rest = new Uint8Array(1024);
      for (let size = 0; size < MAX_HEAD; size += rest.length) {
        if (await connection.read(rest) === null) break;
      }
    } catch {
      // The client has disconnected or timed out.
    } finally {
      clearTimeout(timer);
      closeQuietly(connection);
    }
  }
}

/** Returns null if the client closes the connection before its request is complete. */
async function readHead(connection: Deno.TcpConn): Promise<RequestHead | Refusal | null> {
  const bytes = new Uint8Array(MAX_HEAD);
  const decoder = new TextDecoder("latin1");
  for (let size = 0; size < bytes.length;) {
    const count = await connection.read(bytes.subarray(size));
    if (count === null) return null;
    size += count;
    // Empty lines before the request line are ignored (RFC 9112, 2.2).
    const text = decoder.decode(bytes.subarray(0, size)).replace(/^(\r?\n)+/, "");
    const end = /\r?\n\r?\n/.exec(text);
    if (end !== null) return parseHead(text.slice(0, end.index));
  }
  return { status: 431, text: `the request exceeds the limit of ${MAX_HEAD} bytes` };
}

function encode({ status, type, body, headers, reason }: Reply, headOnly: boolean): Uint8Array {
  const encoder = new TextEncoder();
  const content = encoder.encode(body);
  const all = { ...HEADERS, ...headers, "content-type": type, "content-length": content.length };
  const head = encoder.encode([
    `HTTP/1.1 ${status} ${reason ?? "OK"}`,
    ...Object.entries(all).map(([name, value]) => `${name}: ${value}`),
    "\r\n",
  ].join("\r\n"));
  if (headOnly) return head;
  const bytes = new Uint8Array(head.length + content.length);
  bytes.set(head);
  bytes.set(content, head.length);
  return bytes;
}

/** Converts the IPv4-mapped address that a dual-stack socket reports to a plain IPv4 address. */
function plainAddress(host: string): string {
  const { family, bytes = [] } = parseIp(host) ?? {};
  const mapped = family === 6 && bytes.slice(0, 12).join() === "0,0,0,0,0,0,0,0,0,0,255,255";
  return mapped ? bytes.slice(12).join(".") : host;
}

function closeQuietly(connection: Deno.TcpConn): void {
  try {
    connection.close();
  } catch {
    // The connection is already closed.
  }
}
