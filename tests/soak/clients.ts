/** The clients of the soak test. They find their server without asking the cluster. */
import { Buffer } from "node:buffer";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { BLOCK, dataOf, imageAfter, offsetOf, SLOTS, writeAt } from "./history.ts";
import { within } from "./waiting.ts";

/** After this many milliseconds without an answer, a client connects again. */
const TIMEOUT_MS = 3000;

/** A Unix socket or a TCP address. */
export type Place = string | Deno.ConnectOptions;

/** A client of a group. */
export interface Client {
  readonly name: string;
  readonly group: string;
  /** When the newest successful request began. */
  readonly servedAt: number;
  /** Makes one request. */
  step(): Promise<void>;
}

/** Returns the whole response to an HTTP request, or an empty string if there is none. */
export function get(hostname: string, port: number, path = "/"): Promise<string> {
  return exchange(hostname, port, `GET ${path} HTTP/1.0\r\nHost: ${hostname}\r\n\r\n`);
}

/** Sends a request, and returns the whole answer, or an empty string if there is none. */
export async function exchange(hostname: string, port: number, request: string): Promise<string> {
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const connection = await Deno.connect({ hostname, port, signal });
    await connection.write(new TextEncoder().encode(request));
    const text = connection.readable.pipeThrough(new TextDecoderStream(), { signal });
    return (await Array.fromAsync(text)).join("");
  } catch {
    return "";
  }
}

/** Connects to an export, or returns undefined. */
export async function connect(place: Place, name: string): Promise<NbdConnection | undefined> {
  const opening = NbdConnection.open(place, name);
  const nbd = await within(TIMEOUT_MS, opening);
  if (nbd === undefined) opening.then((late) => late.close(), () => {});
  return nbd;
}

/** Uses an export through a connection of its own. Returns undefined if that fails. */
export async function withExport<T>(
  place: Place,
  name: string,
  work: (nbd: NbdConnection) => Promise<T>,
): Promise<T | undefined> {
  const nbd = await connect(place, name);
  const result = nbd && await within(10 * TIMEOUT_MS, work(nbd));
  await nbd?.close();
  return result;
}

/** Requests the page of a service through its virtual IP address. */
export class Visitor implements Client {
  readonly name: string;
  servedAt = 0;
  /** The node and the revision of the service that answered last. */
  answer = "";

  constructor(readonly group: string, readonly address: string, readonly port: number) {
    this.name = `the page of ${group}`;
  }

  /** Requests the page once. */
  async step(): Promise<void> {
    const begun = Date.now();
    const [, body] = (await get(this.address, this.port)).split("\r\n\r\n");
    if (body) [this.answer, this.servedAt] = [body, begun];
    await sleep(500);
  }
}

/** Writes to Redis. Write N sets character N of one value, which is read back with every write. */
export class DatabaseClient implements Client {
  readonly name = "the database";
  servedAt = 0;
  /** The number of acknowledged writes. */
  commits = 0;
  /** Descriptions of wrong answers that no checker has collected yet. */
  readonly losses: string[] = [];
  /** The acknowledged writes, except for those whose loss has been reported. */
  readonly #expected = new Set<number>();

  constructor(readonly group: string, readonly address: string) {}

  /** Sets one character. Returns the whole value, or undefined if there is no acknowledgement. */
  async mark(index: number, character: string): Promise<string | undefined> {
    const request = `SETRANGE ledger ${index} ${character}\r\nGET ledger\r\nQUIT\r\n`;
    const answer = await exchange(this.address, 6379, request);
    return /^:\d+\r\n\$\d+\r\n(.*)\r\n/.exec(answer)?.[1];
  }

  /** Attempts the next write. */
  async step(): Promise<void> {
    const begun = Date.now();
    const value = await this.mark(this.commits, "x");
    if (value === undefined) return;
    this.#expected.add(this.commits++);
    this.servedAt = begun;
    const lost = [...this.#expected].filter((write) => value[write] !== "x");
    if (lost.length === 0) return;
    for (const write of lost) this.#expected.delete(write);
    this.losses.push(
      `${this.name} has lost ${lost.length} acknowledged writes, from ${lost[0]} to ${lost.at(-1)}`,
    );
  }
}

/** Writes to a volume. It reads each block before overwriting it, so every write is checked. */
export class Writer implements Client {
  readonly name: string;
  servedAt = 0;
  /** Descriptions of wrong reads that no checker has collected yet. */
  readonly losses: string[] = [];
  /** Images from before this time cannot be judged, because the volume was rewritten. */
  validSince = 0;
  readonly #times: number[] = [];
  #nbd: NbdConnection | undefined;
  #attempts = 0;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(readonly group: string, readonly volume: string, readonly places: readonly Place[]) {
    this.name = `volume ${volume}`;
  }

  /** The number of writes that were acknowledged before a time. One more may have been sent. */
  acknowledged(before = Infinity): number {
    return this.#times.findLastIndex((time) => time < before) + 1;
  }

  /** Runs `work` between two writes. */
  exclusively<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(work);
    this.#queue = result.catch(() => {});
    return result;
  }

  /** Attempts the next write. */
  step(): Promise<void> {
    return this.exclusively(async () => {
      const begun = Date.now();
      this.#nbd ??= await connect(this.places[this.#attempts++ % this.places.length]!, this.volume);
      if (this.#nbd && await within(TIMEOUT_MS, this.#write(this.#nbd))) {
        this.#times.push(Date.now());
        this.servedAt = begun;
        // A shared volume is served in several places, which must all show the same data.
        if (this.#times.length % 50 !== 0) return;
      }
      await this.#nbd?.close();
      this.#nbd = undefined;
    });
  }

  /** Restores the expected content after a loss, and returns whether that succeeded. */
  rewrite(): Promise<boolean> {
    return this.exclusively(async () => {
      const writing = this.#nbd?.write(0, imageAfter(this.acknowledged())).then(() => true);
      const isDone = writing && await within(10 * TIMEOUT_MS, writing);
      this.validSince = Date.now();
      this.losses.length = 0;
      return isDone === true;
    });
  }

  async #write(nbd: NbdConnection): Promise<true> {
    const next = this.acknowledged() + 1;
    await Promise.all([this.#expect(nbd, [next - 1]), this.#expect(nbd, [next, next - SLOTS])]);
    await nbd.write(offsetOf(next), dataOf(next), { fua: next % 20 === 0 });
    return true;
  }

  async #expect(nbd: NbdConnection, writes: readonly number[]): Promise<void> {
    const found = await nbd.read(offsetOf(writes[0]!), BLOCK);
    if (writes.some((write) => Buffer.compare(found, dataOf(write)) === 0)) return;
    this.losses.push(`${this.name} returned write ${writeAt(found)} instead of ${writes.at(-1)}`);
  }
}
