/** A client of `file_store.py`, which relies on the agent to flush its files. */
import { type Client, type DatabaseClient, exchange } from "./clients.ts";

/** The port of the service. */
export const FILE_PORT = 8020;
/**
 * The age from which a file must survive. A file ages by one with each later answer, but only if the
 * database on the same file system has also committed. Its age therefore stands still while no flush
 * can succeed, and grows more slowly on a busy machine. Requests are at least 200 ms apart, so this
 * age covers the agent's longest rest of 5 s and ten synchronous writes. Without the agent, the
 * kernel would write a file after 30 s.
 */
export const SAFE_AGE = 35;
/** The number of files that are kept. */
const KEPT = 4 * SAFE_AGE;

/** A file that the service has acknowledged. */
interface StoredFile {
  readonly text: string;
  age: number;
}

/** Stores numbered files, and reads back the recent ones with every new file. */
export class FileClient implements Client {
  readonly name = "the file store";
  readonly group: string;
  servedAt = 0;
  /** The number of acknowledged files. */
  stored = 0;
  /** The ages of the files that were lost, which no checker has collected yet. */
  readonly lostAges: number[] = [];
  readonly #database: DatabaseClient;
  readonly #files = new Map<number, StoredFile>();
  #attempts = 0;
  #commits = 0;

  constructor(database: DatabaseClient) {
    this.group = database.group;
    this.#database = database;
  }

  /** Attempts to store the next file. */
  async step(): Promise<void> {
    const begun = Date.now();
    // An abandoned request may still arrive, so its number is not used again.
    const number = this.#attempts++;
    const text = crypto.randomUUID();
    const { commits } = this.#database;
    const found = await this.#put(number, text);
    if (found === undefined) return;
    for (const [name, file] of this.#files) {
      if (found[name] !== file.text) {
        this.lostAges.push(file.age);
        this.#files.delete(name);
      } else if (commits > this.#commits) file.age++;
    }
    this.#commits = this.#database.commits;
    this.#files.set(number, { text, age: 0 });
    if (this.#files.size > KEPT) this.#files.delete(this.#oldest);
    this.stored++;
    this.servedAt = begun;
  }

  /** Overwrites the youngest file that must survive, and returns whether that succeeded. */
  async damage(): Promise<boolean> {
    const [number] = [...this.#files].findLast(([, { age }]) => age >= SAFE_AGE) ?? [];
    return number !== undefined && await this.#put(number, "damaged") !== undefined;
  }

  get #oldest(): number {
    return this.#files.keys().next().value ?? 0;
  }

  /** Returns the texts of all files by their numbers, or undefined if there is no acknowledgement. */
  async #put(number: number, text: string): Promise<Record<number, string> | undefined> {
    const request = `${this.#oldest} ${number} ${text}\n`;
    const answer = await exchange(this.#database.address, FILE_PORT, request);
    return answer.endsWith("\n") ? JSON.parse(answer) : undefined;
  }
}
