/**
 * The process that serves the status port. See `port.ts`. It binds the port with the agent's user,
 * and drops its privileges before it reads the first request.
 *
 * @module
 */

import { errorMessage } from "../../base/errors.ts";
import { trimHeaps } from "../../os/process/heap.ts";
import { every } from "../../os/process/periodic.ts";
import { dropPrivileges } from "../../os/process/privileges.ts";
import { sendLine } from "../../resource/process/job_channel.ts";
import type { Dashboard } from "./dashboard/model.ts";
import { SAMPLE_INTERVAL } from "./dashboard/history.ts";
import { Recorder } from "./dashboard/recorder.ts";
import {
  ALIVE_INTERVAL_MS,
  BIND_RETRY_MS,
  type FromStatusPort,
  MAX_SNAPSHOT_AGE_MS,
  type PortSettings,
  type Snapshot,
  type ToStatusPort,
} from "./messages.ts";
import { isAllowedHost, type RequestHead } from "./request.ts";
import { answerTo, answerWithoutAgent } from "./routes.ts";
import { HttpServer, plain, type Reply } from "./server.ts";

/** An agent that sends no snapshot within this time is reported as unresponsive. */
const SNAPSHOT_TIMEOUT_MS = 1000;
/**
 * A predecessor may hold the port for a moment, so the first attempts to bind it follow each other
 * quickly, and their failures are not reported. Both times are in milliseconds.
 */
const HANDOVER = { retry: 2, patience: 1000 } as const;
/** The minimum interval between messages about refused clients. */
const REFUSAL_INTERVAL_MS = 1000;
/** The paths that load balancers and monitoring systems probe. */
const HEALTH_PATH = /^\/health(\/|$)/;

const post: (message: FromStatusPort) => void = sendLine;

/** The entry point of the process. It exits when the agent closes its input or dies. */
export async function serveStatusPort(): Promise<never> {
  const port = new Port();
  trimHeaps();
  post({ type: "loaded" });
  every(ALIVE_INTERVAL_MS, () => post({ type: "alive" }));
  const decoder = new TextDecoder();
  const bytes = new Uint8Array(64 * 1024);
  let rest = "";
  for (let count; (count = await Deno.stdin.read(bytes)) !== null;) {
    const lines = decoder.decode(bytes.subarray(0, count), { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    for (const line of lines) {
      const message: ToStatusPort = JSON.parse(line);
      if (message.type === "snapshot") port.show(message.snapshot);
      else port.configure(message.settings);
    }
  }
  // An exit would free the port later, and a successor may be waiting for it.
  await port.close();
  Deno.exit(0);
}

class Port {
  #settings: PortSettings | null = null;
  #server: HttpServer | null = null;
  #isRoot = false;
  #refusedAt = -REFUSAL_INTERVAL_MS;
  /** The cached responses for the current snapshot, by path. */
  #replies = new Map<string, Reply>();
  readonly #recorder = new Recorder();
  #sampling: ReturnType<typeof setInterval> | undefined;
  #dashboard: Dashboard | null = null;
  #takenAt = -MAX_SNAPSHOT_AGE_MS;
  #awaited: PromiseWithResolvers<Dashboard | null> | null = null;

  /** Applies new settings. The port stays open meanwhile. */
  configure(settings: PortSettings): void {
    const isFirst = this.#settings === null;
    this.#settings = settings;
    clearInterval(this.#sampling);
    if (settings.hasVolumes) this.#sampling = setInterval(() => this.#current(), SAMPLE_INTERVAL);
    if (isFirst) this.#listen(performance.now() + HANDOVER.patience);
    else if (this.#server !== null) post({ type: "listening", isRoot: this.#isRoot });
  }

  async close(): Promise<void> {
    await this.#server?.close();
  }

  /** Handles a new snapshot from the agent. */
  show(snapshot: Snapshot): void {
    const { host, port } = this.#settings?.status ?? {};
    // Links to the other nodes work only if every node listens on all its addresses.
    const shared = host === "0.0.0.0" || host === "::" ? port! : null;
    this.#dashboard = {
      ...this.#recorder.add(snapshot, performance.now()),
      port: shared,
      now: Date.now(),
    };
    this.#takenAt = performance.now();
    this.#replies.clear();
    this.#awaited?.resolve(this.#dashboard);
    this.#awaited = null;
  }

  #listen(patienceEnds: number): void {
    const { host, status: { port } } = this.#settings!;
    try {
      this.#server = new HttpServer({
        host,
        port,
        allowed: () => this.#settings!.status.allow,
        answer: (request) => this.#answer(request),
        refused: (from) => this.#refused(from),
      });
    } catch (error) {
      const isEarly = performance.now() < patienceEnds;
      if (!isEarly) post({ type: "unbound", reason: errorMessage(error).slice(0, 200) });
      setTimeout(() => this.#listen(patienceEnds), isEarly ? HANDOVER.retry : BIND_RETRY_MS);
      return;
    }
    // The server reads no request before this function has returned.
    this.#isRoot = !dropPrivileges();
    post({ type: "listening", isRoot: this.#isRoot });
  }

  async #answer({ method, path, host }: RequestHead): Promise<Reply> {
    const { status, nodes } = this.#settings!;
    const probe = HEALTH_PATH.test(path);
    const ownName = isAllowedHost(host, nodes, status.names);
    if (!ownName && !probe) {
      return plain(
        421,
        `the host name ${host} is not allowed. Add it to status.names in the configuration file`,
      );
    }
    // HAProxy checks with OPTIONS unless its configuration names a method.
    const allow = probe ? ["GET", "HEAD", "OPTIONS"] : ["GET", "HEAD"];
    if (!allow.includes(method)) {
      const methods = allow.join(", ");
      const reply = plain(405, `the status port is read-only. This path accepts only ${methods}`);
      return { ...reply, headers: { allow: methods } };
    }
    const reply = await this.#replyTo(path);
    if (ownName) return reply;
    // A load balancer may send any host name and needs only the status code. The reason is withheld
    // because a foreign web page could read it through DNS rebinding.
    return plain(reply.status, `add ${host} to status.names to see the details of this result`);
  }

  async #replyTo(path: string): Promise<Reply> {
    const dashboard = await this.#current();
    if (dashboard === null) return answerWithoutAgent(path);
    const known = this.#replies.get(path);
    if (known !== undefined) return known;
    const reply = answerTo(path, dashboard);
    // Cache only existing paths, because clients can request any number of unknown ones.
    if (reply.status !== 404) this.#replies.set(path, reply);
    return reply;
  }

  /** Returns the data of a recent snapshot, or null if the agent does not respond in time. */
  async #current(): Promise<Dashboard | null> {
    if (performance.now() - this.#takenAt < MAX_SNAPSHOT_AGE_MS) return this.#dashboard;
    if (this.#awaited === null) {
      this.#awaited = Promise.withResolvers();
      post({ type: "ask" });
    }
    const late = Promise.withResolvers<null>();
    const timer = setTimeout(() => late.resolve(null), SNAPSHOT_TIMEOUT_MS);
    try {
      return await Promise.race([this.#awaited.promise, late.promise]);
    } finally {
      clearTimeout(timer);
    }
  }

  #refused(from: string): void {
    if (performance.now() - this.#refusedAt < REFUSAL_INTERVAL_MS) return;
    this.#refusedAt = performance.now();
    post({ type: "refused", from });
  }
}
