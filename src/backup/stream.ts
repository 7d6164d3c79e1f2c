/**
 * The messages between a backup command and its receiver. Each has the length of its JSON (4 bytes,
 * big-endian), the length of its data (4 bytes), the JSON and the data.
 */
import { Buffer } from "node:buffer";
import { afterRunning } from "../os/process/running_time.ts";
import { encode, uint32 } from "../wire/link_messages.ts";
import { BackupError } from "./patch.ts";

/** The receiver's first output. A login script may print other text before it. */
export const GREETING = "\0bascule backup protocol 1\n";
const MAX_JSON = 16 << 20;
/** The maximum size of a message's data, which is enough for the manifest of the largest volume. */
const MAX_DATA = 600 << 20;

/** A request or its reply. */
export interface Message {
  readonly json: unknown;
  readonly data: Uint8Array;
}

/** Returns the bytes of a message. */
export function encodeMessage({ json, data }: Message): Uint8Array<ArrayBuffer> {
  const text = encode(JSON.stringify(json));
  return Buffer.concat([uint32(text.length), uint32(data.length), text, data]);
}

/** Splits a stream into messages. Its methods must be called one at a time. */
export class MessageReader {
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;
  readonly #timeoutMs: number | undefined;
  #rest: Uint8Array = new Uint8Array(0);

  /** If `timeoutMs` is set, a read rejects when no data arrives within that time. */
  constructor(stream: ReadableStream<Uint8Array>, timeoutMs?: number) {
    this.#timeoutMs = timeoutMs;
    this.#reader = stream.getReader();
  }

  /** Skips everything up to the end of the greeting, or of the stream. */
  async skipGreeting(): Promise<void> {
    for (let seen = ""; seen !== GREETING;) {
      const byte = await this.#take(1);
      if (byte === null) return;
      seen = (seen + String.fromCharCode(byte[0]!)).slice(-GREETING.length);
    }
  }

  /** Resolves to null if the stream ends before a message is complete. */
  async next(): Promise<Message | null> {
    const header = await this.#take(8);
    if (header === null) return null;
    const view = new DataView(header.buffer);
    const [text, data] = [view.getUint32(0), view.getUint32(4)];
    if (text > MAX_JSON || data > MAX_DATA) {
      throw new BackupError("the input is not a backup stream");
    }
    const bytes = await this.#take(text + data);
    if (bytes === null) return null;
    const json = JSON.parse(new TextDecoder().decode(bytes.subarray(0, text)));
    return { json, data: bytes.subarray(text) };
  }

  /** Stops reading. */
  cancel(): Promise<void> {
    return this.#reader.cancel();
  }

  async #read(): Promise<Uint8Array | undefined> {
    const timeoutMs = this.#timeoutMs;
    if (timeoutMs === undefined) return (await this.#reader.read()).value;
    const { promise, reject } = Promise.withResolvers<never>();
    const giveUp = () => reject(new BackupError(`the sender was silent for ${timeoutMs / 1000} s`));
    const cancel = afterRunning(timeoutMs, giveUp);
    return (await Promise.race([this.#reader.read(), promise]).finally(cancel)).value;
  }

  async #take(length: number): Promise<Uint8Array | null> {
    const bytes = new Uint8Array(length);
    for (let at = 0; at < length;) {
      const more = this.#rest.length > 0 ? this.#rest : await this.#read();
      if (more === undefined) return null;
      bytes.set(more.subarray(0, length - at), at);
      this.#rest = more.subarray(length - at);
      at += more.length;
    }
    return bytes;
  }
}
