/** Starts the Workers of the data plane, and holds messages back until a Worker can receive them. */
import { startWorker } from "../../os/process/scheduling.ts";
import { closeQuietly } from "../../os/libc.ts";
import { LOADED, type WorkerInit, type WorkerMessage } from "./messages.ts";

/** The message that stands for an uncaught error in a Worker. */
export type Crash = Extract<WorkerMessage, { type: "fatal" }>;

/** One Worker, which receives `Command`s and posts `Message`s. */
export class Thread<Command, Message> {
  onMessage: (message: Message | Crash) => void = () => {};
  readonly #worker: Worker;
  #unsent: Command[] | null = [];

  /** The module must call `serveDataPlane` in a Worker. */
  constructor(name: string, moduleUrl = Deno.mainModule) {
    this.#worker = startWorker(moduleUrl, name);
    this.#worker.onmessage = ({ data }) => {
      if (data !== LOADED) return this.onMessage(data);
      for (const command of this.#unsent!) this.#worker.postMessage(command);
      this.#unsent = null;
    };
    this.#worker.onerror = (event) => {
      event.preventDefault();
      const reason = `the I/O thread crashed: ${event.message}`;
      this.onMessage({ type: "fatal", reason, cause: "bug" });
    };
  }

  /** Whether the Worker has loaded its modules. */
  get isLoaded(): boolean {
    return this.#unsent === null;
  }

  /** Sends a command, now or as soon as the Worker is loaded. */
  post(command: Command): void {
    if (this.#unsent === null) this.#worker.postMessage(command);
    else this.#unsent.push(command);
  }

  /** Ends the Worker. Returns the commands that were never sent to it. */
  end(): Command[] {
    this.#worker.terminate();
    return this.#unsent?.splice(0) ?? [];
  }
}

/** Runs a volume in a Worker of its own. Returns the function that ends the Worker. */
export function startOwnThread(
  init: WorkerInit,
  hear: (message: WorkerMessage) => void,
  moduleUrl?: string,
): () => void {
  const thread = new Thread<WorkerInit, WorkerMessage>(`volume ${init.volume}`, moduleUrl);
  thread.onMessage = hear;
  thread.post(init);
  return () => thread.end().forEach(({ orders }) => closeQuietly(orders));
}
