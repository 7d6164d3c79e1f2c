/**
 * Measures the downtime of a group during a move, both as a client sees it and as the agent reports
 * it.
 *
 * @module
 */
import { sleep } from "../../os/process/timers.ts";
import type { StatusDocument } from "../../status/types.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { requestEndpoint } from "../../resource/health/request.ts";
import type { EndpointConfig } from "../../config/endpoint_types.ts";
import { protocolOf } from "../../base/service_protocols.ts";
import type { HostPort } from "../../base/ip.ts";

/** The interval between two probes or status requests, in milliseconds. */
const PERIOD = 10;
/** That interval for a server that logs each connection, and often starts a process for it. */
const LOGGED_PERIOD = 250;
/** The timeout of an HTTP request of `--probe`, in milliseconds. */
const HTTP_TIMEOUT_MS = 500;
/**
 * The maximum number of concurrent probes. It lets probing continue while earlier probes wait for
 * an endpoint's connection timeout.
 */
const MAX_PENDING = 100;

/** Sends one request, and resolves to whether the service responded. It never rejects. */
export type Probe = (() => Promise<boolean>) & {
  readonly target?: HostPort;
  readonly period?: number;
};

/**
 * Creates the probe for `--probe`. `tcp://ADDRESS:PORT` must accept a connection, and an HTTP or
 * HTTPS URL must respond with a status below 500. The other protocols are requested as endpoints are.
 *
 * @throws {CommandError} if the text has none of these forms
 */
export function probeOf(text: string): Probe {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const hostname = url?.hostname.replace(/^\[|\]$/g, "") ?? "";
  const port = Number(url?.port || protocolOf(url?.href ?? "")?.port);
  if (url?.protocol === "http:" || url?.protocol === "https:") {
    const target = { host: hostname, port };
    return Object.assign(() => askHttp(url), { target });
  }
  if (url && protocolOf(url.href) && hostname !== "" && port > 0) {
    return endpointProbe({ url: url.href, address: hostname, port });
  }
  throw new CommandError(
    `${
      JSON.stringify(text)
    } is not a valid probe. Use tcp://ADDRESS:PORT, or a URL such as http://ADDRESS/`,
    EXIT.usage,
  );
}

/** Returns a probe that makes the same request as the agents. */
export function endpointProbe(endpoint: EndpointConfig): Probe {
  const target = { host: endpoint.address, port: endpoint.port };
  const period = protocolOf(endpoint.url)?.isLogged ? LOGGED_PERIOD : PERIOD;
  return Object.assign(async () => await requestEndpoint(endpoint) === null, { target, period });
}

/**
 * Unlike an endpoint, an HTTP `--probe` acts as a complete client: it follows redirects, verifies
 * certificates, and sends the user and the password of its URL.
 */
async function askHttp(url: URL): Promise<boolean> {
  // Use a new client for each request, because the move would break a persistent connection.
  using client = Deno.createHttpClient({ poolMaxIdlePerHost: 0 });
  try {
    const response = await fetch(url, { client, signal: AbortSignal.timeout(HTTP_TIMEOUT_MS) });
    await response.body?.cancel();
    return response.status < 500;
  } catch {
    return false;
  }
}

/** Measures client downtime by probing the service repeatedly until `stop` is called. */
export class ClientWatch {
  /** When the longest time without a response ended. */
  recoveredAt = 0;
  readonly #probe: Probe;
  readonly #pending = new Set<Promise<void>>();
  readonly #timer: ReturnType<typeof setInterval>;
  #lastAnswer = performance.now();
  #longest = 0;
  #missed = 0;

  constructor(probe: Probe) {
    this.#probe = probe;
    this.#timer = setInterval(() => this.#sendProbe(), probe.period ?? PERIOD);
  }

  /** The number of failed probes. It is final once `stop` has resolved. */
  get missed(): number {
    return this.#missed;
  }

  /** Stops probing, and returns the longest time without a response, in milliseconds. */
  async stop(): Promise<number> {
    clearInterval(this.#timer);
    this.#recordResponse();
    const longest = this.#longest;
    await Promise.all(this.#pending);
    return longest;
  }

  /**
   * Records the time of the response, not of the request, because a request can be delayed while
   * the virtual IP address moves.
   */
  #recordResponse(): void {
    const now = performance.now();
    if (now - this.#lastAnswer > this.#longest) this.recoveredAt = now;
    this.#longest = Math.max(this.#longest, now - this.#lastAnswer);
    this.#lastAnswer = now;
  }

  #sendProbe(): void {
    if (this.#pending.size >= MAX_PENDING) return;
    const question = this.#probe().then((answered) => {
      if (answered) this.#recordResponse();
      else this.#missed++;
      this.#pending.delete(question);
    });
    this.#pending.add(question);
  }
}

/** Measures group downtime by polling the agent's status until `stop` is called. */
export class AgentWatch {
  readonly #done: Promise<number>;
  #stopped = false;

  /** Starts watching a group that is about to move from `from` to `to`. */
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

  /**
   * Stops polling. Returns the milliseconds from the last poll before the outage to the first poll
   * after it.
   */
  stop(): Promise<number> {
    this.#stopped = true;
    return this.#done;
  }

  /**
   * A change of the active node between two polls counts as an outage, although neither poll saw
   * the group down.
   */
  async #watch(from: string, runsOn: () => Promise<string | null>): Promise<number> {
    let longest = 0;
    let last = performance.now();
    let before: string | null = from;
    for (let isLast = false; !isLast;) {
      await sleep(PERIOD);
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
