/**
 * Measures the downtime of a group during a move, both as a client sees it and as the agent reports
 * it.
 *
 * @module
 */
import type { StatusDocument } from "../../status/types.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { requestEndpoint } from "../../agent/endpoints/request.ts";
import type { EndpointConfig } from "../../config/endpoint_types.ts";

/** Between two questions, in milliseconds. */
const PERIOD = 10;
/** The timeout of an HTTP request of `--probe`, in milliseconds. */
const LIMIT = 500;
/** The most requests in progress. It covers the longer connection timeout of an endpoint. */
const MOST_PENDING = 100;

/** Asks once whether somebody serves. Never rejects. */
export type Probe = () => Promise<boolean>;

/**
 * A probe for `tcp://ADDRESS:PORT`, which has to accept a connection, or a URL of HTTP, which has to be
 * answered with a status below 500.
 *
 * @throws {CommandError} for anything else
 */
export function probeOf(text: string): Probe {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol === "http:" || url?.protocol === "https:") return () => askHttp(url);
  // A URL drops a port only where it is the usual one of its scheme, and tcp has none.
  const hostname = url?.hostname.replace(/^\[|\]$/g, "") ?? "";
  const port = Number(url?.port);
  if (url?.protocol === "tcp:" && hostname !== "" && port > 0) {
    return endpointProbe({ url: url.href, address: hostname, port });
  }
  throw new CommandError(
    `${JSON.stringify(text)} is not a valid probe. Use tcp://ADDRESS:PORT, or an HTTP or HTTPS URL`,
    EXIT.usage,
  );
}

/** Returns a probe that makes the same request as the agents. */
export function endpointProbe(endpoint: EndpointConfig): Probe {
  return async () => await requestEndpoint(endpoint) === null;
}

/**
 * Unlike an endpoint, an HTTP `--probe` acts as a complete client: it follows redirects, verifies
 * certificates, and sends the user and the password of its URL.
 */
async function askHttp(url: URL): Promise<boolean> {
  // Each question is a new client: a connection that is kept would be broken by the move.
  using client = Deno.createHttpClient({ poolMaxIdlePerHost: 0 });
  try {
    const response = await fetch(url, { client, signal: AbortSignal.timeout(LIMIT) });
    await response.body?.cancel();
    return response.status < 500;
  } catch {
    return false;
  }
}

/** Asks again and again until it is stopped. */
export class ClientWatch {
  readonly #probe: Probe;
  readonly #asked = new Set<Promise<void>>();
  readonly #timer: ReturnType<typeof setInterval>;
  #lastAnswer = performance.now();
  #longest = 0;
  #missed = 0;

  constructor(probe: Probe) {
    this.#probe = probe;
    this.#timer = setInterval(() => this.#ask(), PERIOD);
  }

  /** How many questions were not answered; whole when it has ended. */
  get missed(): number {
    return this.#missed;
  }

  /** Ends it; gives the longest time in which no answer came, in milliseconds. */
  async stop(): Promise<number> {
    clearInterval(this.#timer);
    this.#heard();
    const longest = this.#longest;
    await Promise.all(this.#asked);
    return longest;
  }

  /** When the answer came counts: a question may wait while the address moves, and be answered late. */
  #heard(): void {
    const now = performance.now();
    this.#longest = Math.max(this.#longest, now - this.#lastAnswer);
    this.#lastAnswer = now;
  }

  #ask(): void {
    if (this.#asked.size >= MOST_PENDING) return;
    const question = this.#probe().then((answered) => {
      if (answered) this.#heard();
      else this.#missed++;
      this.#asked.delete(question);
    });
    this.#asked.add(question);
  }
}

/** Looks at the agent's status again and again until it is stopped. */
export class AgentWatch {
  readonly #done: Promise<number>;
  #stopped = false;

  /** The group runs on `from` and is to run on `to`. */
  constructor(
    group: string,
    { from, to }: { readonly from: string; readonly to: string },
    status: () => Promise<StatusDocument>,
  ) {
    this.#done = this.#watch(from, async () => {
      const seen = (await status()).groups.find(({ name }) => name === group);
      const runs = seen?.state === "running" && (seen.owner === from || seen.owner === to);
      return runs ? seen.owner : null;
    });
  }

  /** Ends it; gives the time from the last look before it stopped to the first that saw it run again. */
  stop(): Promise<number> {
    this.#stopped = true;
    return this.#done;
  }

  /** A change of owner between two looks is an outage, too, although neither look saw it. */
  async #watch(from: string, runsOn: () => Promise<string | null>): Promise<number> {
    let longest = 0;
    let last = performance.now();
    let before: string | null = from;
    for (let isLast = false; !isLast;) {
      await new Promise((resolve) => setTimeout(resolve, PERIOD));
      isLast = this.#stopped;
      const node = await runsOn().catch(() => null);
      const now = performance.now();
      if (node === null || node !== before) longest = Math.max(longest, now - last);
      if (node !== null) last = now;
      before = node;
    }
    return longest;
  }
}
