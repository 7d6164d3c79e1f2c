/**
 * The demo's client. It writes numbered records to the service continuously, retries each write
 * until it is acknowledged, and later reads back every acknowledged record.
 *
 * It runs as a separate process in the client's network namespace. It reads commands (`load`,
 * `pause`, `mark`, `verify`) from standard input, and writes reports to standard output as JSON
 * lines.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { sleep } from "../os/process/timers.ts";
import { writeAll, writeAllSync } from "../os/write_all.ts";
import { firstConnection } from "./first_connection.ts";
import {
  ANSWER_HEADER,
  Operation,
  readFull,
  RECORD_SIZE,
  recordContent,
  REQUEST_HEADER,
} from "./record_protocol.ts";

/** A request that takes longer is abandoned and retried on a new connection. */
const REQUEST_TIMEOUT_MS = 250;
/** The delay after a failed attempt, in milliseconds. */
const RETRY = 10;

/** A report from the client process. Times are in milliseconds. */
export type LoadReport =
  | { readonly type: "progress"; readonly acknowledged: number }
  /** Sent for the first acknowledgement after a gap that exceeds the request timeout. */
  | { readonly type: "answered"; readonly afterMs: number }
  | { readonly type: "paused"; readonly acknowledged: number }
  /** Reports the longest time between two acknowledgements since the previous `mark`. */
  | { readonly type: "mark"; readonly longestGapMs: number }
  | {
    readonly type: "verified";
    readonly records: number;
    readonly bytes: number;
    readonly lost: number;
  };

/** Runs the client against the service at one of `hosts`, with at most `capacity` different records. */
export async function runLoadClient(
  hosts: readonly string[],
  port: number,
  capacity: number,
): Promise<void> {
  const client = new LoadClient(hosts, port, capacity);
  const lines = Deno.stdin.readable.pipeThrough(new TextDecoderStream());
  let rest = "";
  for await (const chunk of lines) {
    const parts = (rest + chunk).split("\n");
    rest = parts.pop() ?? "";
    for (const order of parts) await client.order(order.trim());
  }
}

class LoadClient {
  readonly #hosts: readonly string[];
  readonly #port: number;
  readonly #capacity: number;
  /**
   * Maps each record's index to the number of times it was written and the hash of its acknowledged
   * content.
   */
  readonly #acknowledged = new Map<number, { generation: number; hash: string }>();
  #conn: Deno.TcpConn | null = null;
  #next = 0;
  #loading: Promise<void> | null = null;
  #wanted = false;
  #lastAck = 0;
  #longestGap = 0;
  #count = 0;

  constructor(hosts: readonly string[], port: number, capacity: number) {
    this.#hosts = hosts;
    this.#port = port;
    this.#capacity = capacity;
  }

  async order(order: string): Promise<void> {
    if (order === "load" && !this.#wanted) {
      this.#wanted = true;
      this.#lastAck = performance.now();
      this.#loading = this.#load();
    } else if (order === "pause") {
      this.#wanted = false;
      await this.#loading;
      emit({ type: "paused", acknowledged: this.#count });
    } else if (order === "mark") {
      const gap = Math.max(this.#longestGap, performance.now() - this.#lastAck);
      emit({ type: "mark", longestGapMs: gap });
      this.#longestGap = 0;
    } else if (order === "verify") {
      await this.#verify();
    }
  }

  async #load(): Promise<void> {
    let reported = performance.now();
    while (this.#wanted) {
      const index = this.#next % this.#capacity;
      const generation = Math.floor(this.#next / this.#capacity);
      const content = recordContent(index, generation);
      await this.#requestWithRetry(Operation.write, index, content);
      this.#next++;
      this.#count++;
      this.#acknowledged.set(index, { generation, hash: recordHash(content) });
      const now = performance.now();
      const gap = now - this.#lastAck;
      this.#lastAck = now;
      this.#longestGap = Math.max(this.#longestGap, gap);
      if (gap > REQUEST_TIMEOUT_MS) emit({ type: "answered", afterMs: gap });
      if (now - reported > 100) {
        emit({ type: "progress", acknowledged: this.#count });
        reported = now;
      }
    }
  }

  async #verify(): Promise<void> {
    let lost = 0;
    for (const [index, { hash }] of this.#acknowledged) {
      const content = await this.#requestWithRetry(Operation.read, index);
      if (recordHash(content) !== hash) lost++;
    }
    const records = this.#acknowledged.size;
    emit({ type: "verified", records, bytes: records * RECORD_SIZE, lost });
  }

  /** Retries a request until it succeeds. */
  async #requestWithRetry(
    operation: number,
    index: number,
    content?: Uint8Array,
  ): Promise<Uint8Array> {
    while (true) {
      try {
        return await this.#exchange(operation, index, content);
      } catch {
        this.#drop();
        await sleep(RETRY);
      }
    }
  }

  async #exchange(operation: number, index: number, content?: Uint8Array): Promise<Uint8Array> {
    const conn = this.#conn ??= await firstConnection(this.#hosts, this.#port);
    const timer = setTimeout(() => this.#drop(), REQUEST_TIMEOUT_MS);
    try {
      const request = new Uint8Array(REQUEST_HEADER + (content?.length ?? 0));
      const view = new DataView(request.buffer);
      view.setUint32(0, operation);
      view.setUint32(4, index);
      if (content) request.set(content, REQUEST_HEADER);
      await writeAll(conn, request);
      const answer = new Uint8Array(ANSWER_HEADER + (content ? 0 : RECORD_SIZE));
      if (!await readFull(conn, answer)) throw new Deno.errors.UnexpectedEof("no answer");
      return answer.subarray(ANSWER_HEADER);
    } finally {
      clearTimeout(timer);
    }
  }

  #drop(): void {
    try {
      this.#conn?.close();
    } catch {
      // The connection is already closed.
    }
    this.#conn = null;
  }
}

/** Returns the SHA-256 of a record in hexadecimal. */
export function recordHash(content: Uint8Array): string {
  return createHash("sha256").update(content).digest("hex");
}

function emit(report: LoadReport): void {
  const line = new TextEncoder().encode(`${JSON.stringify(report)}\n`);
  writeAllSync(Deno.stdout, line);
}
