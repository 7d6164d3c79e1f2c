/**
 * The status port: the read-only HTTP service that an agent offers if `[status]` is configured.
 *
 * Untrusted clients may reach the port, and they must not delay heartbeats, so a separate Worker
 * serves it. `server.ts` accepts connections, `request.ts` parses requests, and `routes.ts` builds
 * the responses from `health.ts`, `page.ts` and the metrics. This file is the main thread's side.
 * It sends the Worker a snapshot on demand, at most ten times per second.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import { startWorker } from "../../os/process/scheduling.ts";
import type { MergedLog } from "../timeline/types.ts";
import type { StatusDocument } from "../types.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import {
  type FromStatusPort,
  type PortSettings,
  type Snapshot,
  STATUS_PORT,
  type ToStatusPort,
} from "./messages.ts";
import type { Rule } from "../../explanations/rules.ts";

/** How long the Worker may take to shut down before it is terminated. */
const CLOSE_TIMEOUT_MS = 2000;
/** The delay before a failed Worker is restarted, in milliseconds. */
const RESTART_PAUSE = 10_000;

/** The interface through which the status port queries the agent. */
export interface PortProvider {
  /** Returns the current status. */
  status(): StatusDocument;
  /** The events and reports of all nodes. */
  readonly exchange: {
    merged(cursor: string | null): MergedLog;
    reports(document: StatusDocument): Snapshot["reports"];
  };
  /** Writes an event to the agent's log and to the event log. */
  note(level: LogEvent["level"], rule: Rule, text: string): void;
}

interface Running {
  readonly worker: Worker;
  readonly ended: PromiseWithResolvers<void>;
  /** Identifies the events that the Worker already has. */
  cursor: string | null;
}

/** The main thread's side of the status port. */
export class StatusPort {
  readonly #provider: PortProvider;
  readonly #moduleUrl: string;
  #settings: PortSettings | null = null;
  #running: Running | null = null;
  #restart: ReturnType<typeof setTimeout> | undefined;

  /** @param moduleUrl the module that the Worker loads, by default the main module */
  constructor(provider: PortProvider, moduleUrl = Deno.mainModule) {
    this.#provider = provider;
    this.#moduleUrl = moduleUrl;
  }

  /** Opens, reconfigures or closes the port to match a configuration. */
  follow({ status, nodes, volumes }: Pick<Config, "status" | "nodes" | "volumes">): void {
    const settings = status === undefined ? null : {
      status,
      nodes: nodes.map(({ name }) => name.toLowerCase()),
      hasVolumes: volumes.length > 0,
    };
    if (JSON.stringify(settings) === JSON.stringify(this.#settings)) return;
    this.#settings = settings;
    if (settings === null) void this.close();
    else if (this.#running === null) this.#start();
    else send(this.#running, { type: "settings", settings });
  }

  /** Closes the port and ends the Worker. */
  async close(): Promise<void> {
    clearTimeout(this.#restart);
    this.#settings = null;
    const running = this.#running;
    if (running === null) return;
    this.#running = null;
    send(running, { type: "settings", settings: null });
    const timer = setTimeout(running.ended.resolve, CLOSE_TIMEOUT_MS);
    await running.ended.promise;
    clearTimeout(timer);
    running.worker.terminate();
  }

  #start(): void {
    clearTimeout(this.#restart);
    const worker = startWorker(this.#moduleUrl, STATUS_PORT);
    const running: Running = { worker, ended: Promise.withResolvers(), cursor: null };
    worker.onmessage = ({ data }) => this.#handleMessage(running, data as FromStatusPort);
    worker.onerror = (event) => {
      event.preventDefault();
      this.#handleFailure(running, event.message);
    };
    this.#running = running;
  }

  #handleMessage(running: Running, message: FromStatusPort): void {
    switch (message.type) {
      case "loaded":
        return send(running, { type: "settings", settings: this.#settings });
      case "ask":
        return this.#sendSnapshot(running);
      case "note":
        return this.#provider.note(message.level, message.rule, message.text);
      case "ended":
        return running.ended.resolve();
    }
  }

  /** Sends a snapshot to the Worker. An error while building it must not terminate the agent. */
  #sendSnapshot(running: Running): void {
    const { exchange } = this.#provider;
    try {
      const document = this.#provider.status();
      const log = exchange.merged(running.cursor);
      running.cursor = log.cursor;
      const snapshot: Snapshot = { document, log, reports: exchange.reports(document) };
      send(running, { type: "snapshot", json: JSON.stringify(snapshot) });
    } catch (error) {
      this.#handleFailure(running, errorMessage(error));
    }
  }

  #handleFailure(running: Running, reason: string): void {
    running.ended.resolve();
    running.worker.terminate();
    if (this.#running !== running) return;
    this.#running = null;
    this.#provider.note(
      "error",
      "status-port",
      `The status port failed and will be restarted in ${RESTART_PAUSE / 1000} s: ${reason}`,
    );
    this.#restart = setTimeout(() => this.#start(), RESTART_PAUSE);
  }
}

function send({ worker }: Running, message: ToStatusPort): void {
  worker.postMessage(message);
}
