/** Sends an HTTP request that carries credentials, such as a webhook or a call to a provider. */

/** How a server is reached and verified. */
export interface HttpRoute {
  /** Further certificate authorities, in PEM format. */
  readonly certificates: string | null;
  readonly proxy: { readonly url: string; readonly basicAuth?: Deno.BasicAuth } | null;
}

/** A client for one request, because a pooled connection may have died silently. */
export interface SingleUseClient extends Disposable {
  /** Follows no redirect, which could send the credentials to a different host or drop the body. */
  fetch(url: string | URL, request: RequestInit): Promise<Response>;
}

/** Creates a client. Dispose of it after the response has been read. */
export function singleUseClient(route: HttpRoute): SingleUseClient {
  const client = clientFor(route);
  return {
    fetch: (url, request) => fetch(url, { ...request, redirect: "manual", client }),
    [Symbol.dispose]: () => client.close(),
  };
}

/** The runtime reads `no_proxy` when it creates a client, and applies it even to an explicit proxy. */
function clientFor({ certificates, proxy }: HttpRoute): Deno.HttpClient {
  const caCerts = certificates === null ? [] : [certificates];
  if (proxy === null) return Deno.createHttpClient({ caCerts });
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
