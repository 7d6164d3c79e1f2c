/**
 * Sends an HTTP request that carries credentials, such as a webhook or a call to a provider. The
 * runtime's `fetch` cannot be given an address together with the name that TLS must verify, so it
 * would bypass the agent's resolver.
 */
import { unlessAborted } from "../process/timers.ts";
import { connectTo } from "./connect.ts";
import { defaultProxy, hostOf, type HttpProxy } from "./http_proxy.ts";
import { exchange, type HttpResponse } from "./http_exchange.ts";
import { resolver } from "./resolver.ts";

/** How a server is reached and verified. */
export interface HttpRoute {
  /** Further certificate authorities, in PEM format. */
  readonly certificates: string | null;
  /** Null selects the proxy of the environment, if there is one. */
  readonly proxy: HttpProxy | null;
}

/** The signal of a request also limits the reading of the response. */
export interface HttpRequest extends Pick<RequestInit, "method" | "headers"> {
  readonly body?: string;
  readonly signal: AbortSignal;
}

/**
 * A client for one request, because a pooled connection may have died silently. Dispose of it after
 * the response has been read.
 */
export class SingleUseClient implements Disposable {
  readonly #proxy: HttpProxy | null;
  readonly #caCerts: string[];
  #open: Disposable | undefined;
  #body: ReadableStream | null = null;

  constructor({ certificates, proxy }: HttpRoute) {
    this.#proxy = proxy;
    this.#caCerts = certificates === null ? [] : [certificates];
  }

  /** Follows no redirect, which could send the credentials to a different host or drop the body. */
  async fetch(target: string | URL, request: HttpRequest): Promise<HttpResponse> {
    const [url, { signal }] = [new URL(target), request];
    const proxy = this.#proxy ?? defaultProxy(url);
    if (proxy === null || proxy.url.startsWith("http:")) {
      signal.addEventListener("abort", () => this[Symbol.dispose](), { once: true });
      return await unlessAborted(this.#exchange(url, request, proxy), signal);
    }
    // Only the runtime can use a proxy with TLS or SOCKS. Its lookups must not pile up in an outage.
    await unlessAborted(resolver.current(hostOf(new URL(proxy.url))), signal);
    const client = this.#open = runtimeClient(this.#caCerts, proxy);
    const response = await fetch(url, { ...request, redirect: "manual", client });
    this.#body = response.body;
    return response;
  }

  [Symbol.dispose](): void {
    this.#body?.cancel().catch(() => {});
    this.#open?.[Symbol.dispose]();
  }

  async #exchange(url: URL, request: HttpRequest, proxy: HttpProxy | null): Promise<HttpResponse> {
    const { signal } = request;
    const next = proxy === null ? url : new URL(proxy.url);
    const tcp = this.#own(await connectTo(hostOf(next), portOf(next), signal), signal);
    tcp.setNoDelay(true);
    const path = url.pathname + url.search;
    if (url.protocol === "http:") {
      return await send(tcp, proxy === null ? path : url.origin + path, url.host, request, proxy);
    }
    if (proxy !== null) {
      const server = `${url.hostname}:${portOf(url)}`;
      const { ok, status } = await send(tcp, server, server, { method: "CONNECT", signal }, proxy);
      if (!ok) throw new Error(`the proxy refused the connection with HTTP status ${status}`);
    }
    const options = { hostname: hostOf(url), caCerts: this.#caCerts };
    const tls = this.#own(await Deno.startTls(tcp, options), signal);
    await tls.handshake();
    return await send(tls, path, url.host, request, null);
  }

  #own<T extends Disposable>(connection: T, signal: AbortSignal): T {
    this.#open = connection;
    if (signal.aborted) this[Symbol.dispose]();
    signal.throwIfAborted();
    return connection;
  }
}

/** Resolves the name to which a later request will connect, in case DNS has failed by then. */
export async function resolveAhead(url: URL, { proxy }: HttpRoute): Promise<void> {
  await resolver.addresses(hostOf(new URL((proxy ?? defaultProxy(url))?.url ?? url)));
}

function portOf({ port, protocol }: URL): number {
  return Number(port || (protocol === "https:" ? 443 : 80));
}

async function send(
  connection: Deno.Conn,
  target: string,
  host: string,
  { method = "GET", headers, body }: HttpRequest,
  proxy: HttpProxy | null,
): Promise<HttpResponse> {
  const encode = (text: string) => new TextEncoder().encode(text);
  const login = proxy?.basicAuth && `${proxy.basicAuth.username}:${proxy.basicAuth.password}`;
  const fields = {
    host,
    "user-agent": "bascule",
    ...(method === "CONNECT" ? { connection: "keep-alive" } : { accept: "*/*" }),
    ...Object.fromEntries(new Headers(headers)),
    ...(body !== undefined && { "content-length": encode(body).length }),
    ...(login && { "proxy-authorization": `Basic ${encode(login).toBase64()}` }),
  };
  return await exchange(connection, { method, path: target, headers: fields }, body);
}

/** The runtime reads `no_proxy` when it creates a client, and applies it even to an explicit proxy. */
function runtimeClient(caCerts: string[], proxy: HttpProxy): Deno.HttpClient {
  const exemptions = Object.entries(Deno.env.toObject()).filter(([name]) =>
    /^no_proxy$/i.test(name)
  );
  // Removing a variable would move the others while another thread may be reading them.
  for (const [name] of exemptions) Deno.env.set(name, "");
  try {
    return Deno.createHttpClient({ caCerts, proxy });
  } finally {
    for (const [name, value] of exemptions) Deno.env.set(name, value);
  }
}

/** The runtime's errors quote the whole URL, and keep the useful part in their cause. */
export function whyRequestFailed(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const message = error.cause instanceof Error ? error.cause.message : error.message;
  return message.replace(/^error sending request.*?\): (client error \(\w+\): )?/, "");
}
