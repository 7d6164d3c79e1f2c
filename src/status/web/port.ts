/**
 * The status port: the read-only HTTP service that an agent offers if `[status]` is configured.
 *
 * Untrusted clients may reach the port. They must neither delay heartbeats nor reach the agent's
 * memory, so a separate process without privileges serves it (`job.ts`). `server.ts` accepts
 * connections, `request.ts` parses requests, and `routes.ts` builds the responses from `health.ts`,
 * `page.ts` and the metrics. This file and `port_process.ts` are the agent's side. They send the
 * process a snapshot of the public status on demand, at most ten times per second.
 *
 * @module
 */
import { demoProperty } from "../../os/demo_machine.ts";
import { spawnConfinedJob } from "../../resource/process/job.ts";
import type { MergedLog } from "../timeline/types.ts";
import type { StatusDocument } from "../types.ts";
import type { Finding } from "../../protocol/config_hints.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import {
  BIND_RETRY_MS,
  type FromStatusPort,
  type PortSettings,
  type Snapshot,
} from "./messages.ts";
import type { Rule } from "../../explanations/rules.ts";
import { PATIENCE, PortProcess } from "./port_process.ts";
import { publicLog, publicStatus } from "./public_status.ts";

/**
 * The delay before a failed process is restarted, in milliseconds. It doubles with each failure,
 * unless the process has been running for `stable`.
 */
const RESTART = { first: 250, most: 10_000, stable: 60_000 } as const;
/** The minimum interval between log entries about refused clients. */
const LOG_INTERVAL_MS = 60_000;
const REMAINS_ROOT = "The status port is served by root, because its process may not change to " +
  "the user nobody. In a container, add the capabilities SETUID, SETGID and KILL";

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
  readonly process: PortProcess;
  readonly since: number;
  /** The messages that may cause an event. Each is accepted once, so the log cannot be flooded. */
  readonly awaited: Set<FromStatusPort["type"]>;
}

/** The agent's side of the status port. */
export class StatusPort {
  readonly #provider: PortProvider;
  readonly #spawn: () => Promise<Deno.ChildProcess>;
  readonly #patience: typeof PATIENCE;
  #settings: PortSettings | null = null;
  /** Why the port has failed, until it is served again. */
  #fault: string | null = null;
  #running: Running | null = null;
  /** The process for the previous address, which serves until its successor has loaded. */
  #previous: PortProcess | null = null;
  /** Resolves when all processes that have been closed are gone. */
  #closed: Promise<void> = Promise.resolve();
  #restart: ReturnType<typeof setTimeout> | undefined;
  #pause: number = RESTART.first;
  #refusedAt = -LOG_INTERVAL_MS;
  #hasWarnedOfRoot = false;

  constructor(
    provider: PortProvider,
    spawn = () => spawnConfinedJob("status"),
    patience = PATIENCE,
  ) {
    this.#provider = provider;
    this.#spawn = spawn;
    this.#patience = patience;
  }

  /** The finding for a port that has failed. */
  get findings(): Finding[] {
    const detail = this.#fault;
    return detail === null ? [] : [{ code: "status-port-failed", name: "", detail }];
  }

  /** Opens, reconfigures or closes the port to match a configuration. */
  follow({ status, nodes, volumes }: Pick<Config, "status" | "nodes" | "volumes">): void {
    const settings = status === undefined ? null : {
      status,
      host: demoProperty("address") ?? status.host,
      nodes: nodes.map(({ name }) => name.toLowerCase()),
      hasVolumes: volumes.length > 0,
    };
    const [before, running] = [this.#settings, this.#running];
    if (JSON.stringify(settings) === JSON.stringify(before)) return;
    this.#settings = settings;
    if (settings === null) return void this.close();
    if (running === null) return this.#start();
    if (running.awaited.has("loaded")) return;
    if (settings.host === before?.host && settings.status.port === before.status.port) {
      return this.#configure(running);
    }
    // The running process no longer has the privilege to bind every port.
    this.#previous = running.process;
    this.#start();
  }

  /** Closes the port and ends its process. */
  async close(): Promise<void> {
    clearTimeout(this.#restart);
    this.#settings = this.#fault = null;
    this.#closeAll();
    await this.#closed;
  }

  /** Frees the port for the next program of a restart in place, even if its process hangs. */
  leave(): void {
    this.#previous?.kill();
    this.#running?.process.kill();
  }

  #start(): void {
    clearTimeout(this.#restart);
    const process = new PortProcess(this.#spawn(), {
      snapshot: (cursor) => this.#snapshot(cursor),
      handle: (message) => this.#running === running && this.#handleMessage(running, message),
      failed: (reason) => this.#running === running && this.#handleFailure(running, reason),
    }, this.#patience);
    const awaited = new Set(["loaded", "unbound"] as const);
    const running: Running = { process, since: performance.now(), awaited };
    this.#running = running;
  }

  #configure({ process, awaited }: Running): void {
    awaited.add("listening");
    process.configure(this.#settings!);
  }

  #closePrevious(): void {
    this.#closed = Promise.all([this.#closed, this.#previous?.close()]).then(() => {});
    this.#previous = null;
  }

  #closeAll(): void {
    this.#closePrevious();
    this.#closed = Promise.all([this.#closed, this.#running?.process.close()]).then(() => {});
    this.#running = null;
  }

  #snapshot(cursor: string | null): Snapshot {
    const { exchange } = this.#provider;
    const document = this.#provider.status();
    return {
      document: publicStatus(document),
      log: publicLog(exchange.merged(cursor)),
      reports: exchange.reports(document),
    };
  }

  #handleMessage(running: Running, message: FromStatusPort): void {
    const { listen } = this.#settings!.status;
    if (message.type === "refused") return this.#noteRefusal(listen, message.from);
    if (!running.awaited.delete(message.type)) return;
    if (message.type === "loaded") {
      this.#closePrevious();
      this.#configure(running);
    } else if (message.type === "unbound") {
      this.#fault = `The status port cannot be opened: ${message.reason}`;
      const text = `The status port cannot listen on ${listen}: ${message.reason}. Retrying ` +
        `every ${BIND_RETRY_MS / 1000} s`;
      this.#provider.note("warning", "status-port", text);
    } else if (message.type === "listening") {
      // From now on, a client may control the process.
      running.awaited.delete("unbound");
      this.#fault = null;
      void this.#noteListening(running, listen, message.isRoot);
    }
  }

  async #noteListening(running: Running, listen: string, isRoot: boolean): Promise<void> {
    // The event also means that the previous address is closed.
    await this.#closed;
    if (this.#running !== running) return;
    this.#provider.note("info", "status-port", `The status port is listening on ${listen}`);
    if (isRoot && !this.#hasWarnedOfRoot) {
      this.#hasWarnedOfRoot = true;
      this.#provider.note("warning", "status-port", REMAINS_ROOT);
    }
  }

  #noteRefusal(listen: string, from: string): void {
    if (performance.now() - this.#refusedAt < LOG_INTERVAL_MS) return;
    this.#refusedAt = performance.now();
    const text =
      `The status port ${listen} refused a connection from ${from}, which is not in a network ` +
      "listed in status.allow";
    this.#provider.note("warning", "status-refused", text);
  }

  #handleFailure({ since }: Running, reason: string): void {
    this.#closeAll();
    this.#fault = `The status port has failed: ${reason}`;
    const pause = performance.now() - since < RESTART.stable ? this.#pause : RESTART.first;
    this.#pause = Math.min(2 * pause, RESTART.most);
    this.#restart = setTimeout(() => this.#start(), pause);
    const text = `The status port failed and will be restarted in ${pause / 1000} s: ${reason}`;
    this.#provider.note("error", "status-port", text);
  }
}
