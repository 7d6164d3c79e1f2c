/**
 * Sends HTTP requests with a limited rate and a timeout for silence. `fetch` can do neither for a body
 * of a declared length, which S3 requires.
 */
import { Buffer } from "node:buffer";
import http from "node:http";
import https from "node:https";
import { afterRunning } from "../../os/process/running_time.ts";
import { sleep } from "../../os/process/timers.ts";

/** The most bytes that are written at once, so that progress shows on a slow line. */
const STEP_BYTES = 128 << 10;
/** Uploads wait this many times longer, as they appear silent while the socket's buffer drains. */
const UPLOAD_TIMEOUT_FACTOR = 6;

/** A complete response. */
export interface HttpReply {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Uint8Array;
}

/** The limits of a connection. */
export interface HttpLimits {
  /** The most bytes per second that all requests together send. */
  readonly rate: number;
  /** Milliseconds without progress after which a request fails. */
  readonly timeoutMs: number;
}

/** The persistent connections to one server. Redirects are not followed. */
export class HttpConnection implements Disposable {
  readonly #protocol: typeof http | typeof https;
  readonly #agent: http.Agent;
  readonly #limits: HttpLimits;
  #nextWriteAt = 0;

  constructor(server: URL, certificates: string | undefined, limits: HttpLimits) {
    this.#protocol = server.protocol === "https:" ? https : http;
    this.#agent = new this.#protocol.Agent({ keepAlive: true, ca: certificates });
    this.#limits = limits;
  }

  [Symbol.dispose](): void {
    this.#agent.destroy();
  }

  /** Rejects unless the whole response arrives. */
  async send(method: string, url: URL, headers: Headers, body: Uint8Array): Promise<HttpReply> {
    const { promise, resolve, reject } = Promise.withResolvers<HttpReply>();
    const timeoutMs = this.#limits.timeoutMs * (body.length > 0 ? UPLOAD_TIMEOUT_FACTOR : 1);
    let [cancel, isSent, isOver] = [() => {}, false, false];
    const progressed = () => {
      cancel();
      if (isOver) return;
      const giveUp = () => reject(new Error(`the server was silent for ${timeoutMs / 1000} s`));
      cancel = afterRunning(timeoutMs, giveUp);
    };
    const request = this.#protocol.request(url, {
      method,
      agent: this.#agent,
      headers: { ...Object.fromEntries(headers), "content-length": body.length },
    }, (response) => {
      const { statusCode: status = 0, headers } = response;
      const parts: Uint8Array[] = [];
      response.on("data", (part) => parts.push(part)).on("data", progressed).on("error", reject)
        .on("end", () => resolve({ status, headers, body: Buffer.concat(parts) }));
    }).on("error", reject);
    // If a reused connection breaks, Deno would repeat the request without its body, and then stall.
    request.on("socket", () => request.reusedSocket = false);
    progressed();
    this.#write(request, body, progressed).then(() => isSent = true, reject);
    try {
      const reply = await promise;
      // A server may refuse a request before it has read the body.
      if (!isSent) request.destroy();
      return reply;
    } catch (error) {
      request.destroy();
      throw error;
    } finally {
      isOver = true;
      cancel();
    }
  }

  async #write(
    request: http.ClientRequest,
    body: Uint8Array,
    progressed: () => void,
  ): Promise<void> {
    const { rate } = this.#limits;
    const step = Math.min(STEP_BYTES, Math.ceil(rate / 20));
    for (let at = 0; at < body.length && !request.destroyed; at += step) {
      const [part, now] = [body.subarray(at, at + step), performance.now()];
      const delay = Math.max(0, this.#nextWriteAt - now);
      this.#nextWriteAt = now + delay + 1000 * part.length / rate;
      if (delay > 0) await sleep(delay);
      await new Promise((written) => request.write(part, written));
      progressed();
    }
    request.end();
  }
}
