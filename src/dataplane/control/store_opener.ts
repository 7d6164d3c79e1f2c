/** Opens the snapshot store for a Worker, and notices when a missing store has been created. */
import type { Cause } from "../../base/causes.ts";
import { closeInBackground, openInBackground } from "../../os/disk/background_open.ts";
import type { WorkerCommand } from "./messages.ts";

/** The kernel may still hold the lock of the store for an agent that was killed. */
const RETRIES = 100;
/** The failures that `bascule volume create --store` fixes. */
const NOT_CREATED: readonly Cause[] = ["disk-missing", "store-not-created"];

/** The main thread's part in the store of one replica. */
export class StoreOpener {
  /** The failure of the store according to the last report. */
  failure: Cause | undefined;
  readonly #send: (command: WorkerCommand) => boolean;
  /** The store's time of modification before it was opened, and at the last check. */
  #file: { readonly path: string; readonly opened: number; seen: number } | null = null;
  #isChecking = false;

  /** @param send returns false if the Worker takes no more commands */
  constructor(send: (command: WorkerCommand) => boolean) {
    this.#send = send;
  }

  /** Answers the Worker's request for its store. */
  async open(path: string, serial: number): Promise<void> {
    this.#file = null;
    const opened = await modifiedAt(path);
    const store = await openInBackground(path, RETRIES);
    this.#file = { path, opened, seen: opened };
    if (!this.#send({ type: "store", serial, store }) && "fd" in store) {
      await closeInBackground(store.fd);
    }
  }

  /** Called periodically. A store that is still being written is left alone. */
  async check(): Promise<void> {
    const file = this.#file;
    if (file === null || this.#isChecking || !NOT_CREATED.includes(this.failure ?? "unknown")) {
      return;
    }
    this.#isChecking = true;
    const before = file.seen;
    file.seen = await modifiedAt(file.path);
    this.#isChecking = false;
    if (file !== this.#file || file.seen === file.opened || file.seen !== before) return;
    this.#file = null;
    this.#send({ type: "reopenStore" });
  }
}

function modifiedAt(path: string): Promise<number> {
  return Deno.stat(path).then(({ mtime }) => mtime?.getTime() ?? 0, () => 0);
}
