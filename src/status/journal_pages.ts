/**
 * Reads older pages of the event log. A Worker reads and parses them so that heartbeats are not
 * delayed. The Worker exists only while pages are being requested.
 */
import { errorMessage } from "../base/errors.ts";
import { startWorker } from "../os/process/scheduling.ts";
import { readPage } from "./journal_entries.ts";

/** The Worker's name. */
export const JOURNAL_PAGES = "journal-pages";
/** How long an idle Worker is kept for further requests, in milliseconds. */
const LINGER = 5_000;
/**
 * The free file descriptors that are required to start the Worker, about three times what it uses.
 */
const DESCRIPTORS = 32;

interface PageRequest {
  readonly dir: string;
  readonly after: number;
  readonly most: number;
}

type FromWorker =
  | { readonly type: "loaded" }
  | { readonly type: "page"; readonly json: string }
  | { readonly type: "failed"; readonly reason: string };

interface Waiting extends PromiseWithResolvers<string> {
  readonly question: PageRequest;
}

/** Sends page requests from the main thread to the Worker. */
export class PageReader {
  readonly #dir: string;
  readonly #moduleUrl: string;
  /** The pending requests. The Worker is handling the first one, or will once it has loaded. */
  readonly #waiting: Waiting[] = [];
  #worker: Worker | null = null;
  #idle: ReturnType<typeof setTimeout> | undefined;

  /** @param moduleUrl the module that the Worker loads */
  constructor(dir: string, moduleUrl = Deno.mainModule) {
    this.#dir = dir;
    this.#moduleUrl = moduleUrl;
  }

  /** Returns a JSON array of up to `most` entries whose id is greater than `after`. */
  read(after: number, most: number): Promise<string> {
    const question = { dir: this.#dir, after, most };
    const waiting = { question, ...Promise.withResolvers<string>() };
    const isRunning = this.#worker !== null;
    if (!isRunning && !hasDescriptors()) {
      return Promise.reject(this.#readError("the agent has too many open files"));
    }
    if (!isRunning) this.#start();
    if (this.#waiting.push(waiting) === 1 && isRunning) this.#askNext();
    return waiting.promise;
  }

  /** Terminates the Worker, and rejects all pending requests with `reason`. */
  close(reason = "the agent is shutting down"): void {
    clearTimeout(this.#idle);
    this.#worker?.terminate();
    this.#worker = null;
    for (const { reject } of this.#waiting.splice(0)) reject(this.#readError(reason));
  }

  #start(): void {
    const worker = startWorker(this.#moduleUrl, JOURNAL_PAGES);
    worker.onmessage = ({ data }) => this.#handleMessage(data as FromWorker);
    worker.onerror = (event) => {
      // An error in the Worker must not terminate the agent.
      event.preventDefault();
      this.close(event.message);
    };
    this.#worker = worker;
  }

  #handleMessage(message: FromWorker): void {
    if (message.type === "page") this.#waiting.shift()?.resolve(message.json);
    if (message.type === "failed") this.#waiting.shift()?.reject(this.#readError(message.reason));
    this.#askNext();
  }

  #askNext(): void {
    clearTimeout(this.#idle);
    const [next] = this.#waiting;
    if (next !== undefined) this.#worker?.postMessage(next.question);
    else this.#idle = setTimeout(() => this.close(), LINGER);
  }

  #readError(reason: string): Error {
    return new Error(`cannot read the event log in ${this.#dir}: ${reason}`);
  }
}

/**
 * Whether enough file descriptors are free. Deno aborts the whole process if a new Worker cannot
 * get any.
 */
function hasDescriptors(): boolean {
  const opened: Deno.FsFile[] = [];
  try {
    while (opened.length < DESCRIPTORS) opened.push(Deno.openSync("/dev/null"));
    return true;
  } catch {
    return false;
  } finally {
    for (const file of opened) file.close();
  }
}

/** Serves the requests of a {@linkcode PageReader}. It runs in the Worker. */
export function serveJournalPages(): void {
  const scope = globalThis as unknown as Pick<Worker, "postMessage" | "onmessage">;
  const tell = (message: FromWorker) => scope.postMessage(message);
  scope.onmessage = ({ data }) => {
    const { dir, after, most } = data as PageRequest;
    try {
      tell({ type: "page", json: JSON.stringify(readPage(dir, after, most)) });
    } catch (error) {
      tell({ type: "failed", reason: errorMessage(error) });
    }
  };
  tell({ type: "loaded" });
}
