/**
 * TLS for exports over TCP. A separate Worker terminates TLS, so that neither heartbeats nor
 * volumes wait for cryptography. It relays the plain data through a socket pair, whose other end
 * the volume's Worker serves like any client. It starts when the first volume with TLS is opened.
 *
 * In that Worker, `tls_relay_worker.ts` is the event loop, `tls_relay_connection.ts` handles one
 * client, and `tls_credentials.ts` loads the certificates and keys.
 *
 * @module
 */
import { startWorker } from "../../os/process/scheduling.ts";
import { CommandPipe } from "../../dataplane/control/command_pipe.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { TlsConfig } from "../../config/types.ts";
import { closeQuietly } from "../../os/libc.ts";
import {
  TLS_RELAY,
  type TlsRelayInit,
  type TlsRelayMessage,
  type TlsRelayOrder,
} from "./tls_relay_messages.ts";
import type { Rule } from "../../explanations/rules.ts";

/** Logs an event of the TLS relay. */
export type RelayNote = (level: LogEvent["level"], rule: Rule, text: string) => void;

/** Milliseconds after which a Worker that was told to exit is terminated. */
const CLOSE_TIMEOUT_MS = 2000;

/** The running Worker, and the pipe that carries its orders. */
interface Running {
  readonly worker: Worker;
  readonly pipe: CommandPipe<TlsRelayOrder>;
  /** Whether the Worker has been given its end of the pipe. */
  connected: boolean;
  readonly loaded: PromiseWithResolvers<void>;
  readonly ended: PromiseWithResolvers<void>;
}

/** Controls the TLS Worker from the main thread. */
export class TlsRelay {
  readonly #note: RelayNote;
  readonly #moduleUrl: string;
  #running: Running | null = null;

  /** @param moduleUrl the module that the Worker loads */
  constructor(note: RelayNote, moduleUrl = Deno.mainModule) {
    this.#note = note;
    this.#moduleUrl = moduleUrl;
  }

  /** Starts the Worker if necessary, and resolves when it is running. */
  start(): Promise<void> {
    return this.#run().loaded.promise;
  }

  /**
   * Starts TLS on the connection `fd`, and relays the plain data to and from `plain`. Takes
   * ownership of both descriptors.
   */
  begin(fd: number, plain: number, tls: TlsConfig): void {
    this.#run().pipe.send({ type: "begin", fd, plain, tls });
  }

  /** Stops the Worker, which closes all connections. */
  async close(): Promise<void> {
    const running = this.#running;
    if (running === null) return;
    running.pipe.close();
    const timer = setTimeout(running.ended.resolve, CLOSE_TIMEOUT_MS);
    await running.ended.promise;
    clearTimeout(timer);
    this.#end(running);
  }

  #run(): Running {
    if (this.#running !== null) return this.#running;
    const running: Running = {
      worker: startWorker(this.#moduleUrl, TLS_RELAY),
      pipe: new CommandPipe((reason) => this.#broken(running, reason)),
      connected: false,
      loaded: Promise.withResolvers(),
      ended: Promise.withResolvers(),
    };
    running.worker.onmessage = (event) =>
      this.#handleMessage(running, event.data as TlsRelayMessage);
    running.worker.onerror = (event) => {
      event.preventDefault();
      this.#broken(running, event.message);
    };
    this.#running = running;
    return running;
  }

  #handleMessage(running: Running, message: TlsRelayMessage): void {
    const { worker, pipe, loaded, ended } = running;
    switch (message.type) {
      case "loaded": {
        const init: TlsRelayInit = { orders: pipe.workerEnd };
        worker.postMessage(init);
        running.connected = true;
        return loaded.resolve();
      }
      case "note":
        return this.#note(message.level, message.rule, message.text);
      case "ended":
        return ended.resolve();
    }
  }

  /** Handles a crash of the Worker. A new one is started for the next client. */
  #broken(running: Running, reason: string): void {
    this.#note(
      "error",
      "tls-relay",
      `the TLS thread crashed and will restart for the next client: ${reason}`,
    );
    running.ended.resolve();
    this.#end(running);
  }

  #end(running: Running): void {
    running.worker.terminate();
    running.pipe.close();
    if (!running.connected) closeQuietly(running.pipe.workerEnd);
    if (this.#running === running) this.#running = null;
  }
}
