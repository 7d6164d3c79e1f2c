/** Sends one request to the API of a provider. */
import { errorMessage } from "../../base/errors.ts";
import type { HttpProvider } from "../../config/provider_types.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { Call } from "./api.ts";
import { contentOf, quotable } from "./credentials.ts";

/** The answer is parsed on the thread that renews the leases. */
const MAX_CHARACTERS = 2 << 20;

/** A complete response. */
export interface Answer extends Pick<Response, "ok" | "status" | "headers"> {
  readonly text: string;
}

/** Rejects only if no complete response arrives. `path` is appended to the endpoint. */
export async function send(
  { endpoint, caFile, timeout }: HttpProvider,
  path: string,
  request: Pick<RequestInit, "method" | "headers" | "body">,
  call: Call,
): Promise<Answer> {
  // A pooled connection may have died silently, and the next request may be that of a failover.
  using client = Deno.createHttpClient({ caCerts: caFile ? [await contentOf(caFile)] : [] });
  call.permit?.();
  return await withTimeout(timeout, async (signal) => {
    try {
      // A redirect could send the credentials to a different host.
      const { ok, status, headers, body } = await fetch(endpoint + path, {
        ...request,
        redirect: "manual",
        client,
        signal,
      });
      const decoder = new TextDecoder();
      let text = "";
      for await (const chunk of body ?? []) {
        text += decoder.decode(chunk, { stream: true });
        if (text.length > MAX_CHARACTERS) throw new Error("the response is too long");
      }
      return { ok, status, headers, text };
    } catch (error) {
      const cause = signal.aborted
        ? String(signal.reason)
        : errorMessage((error as Error).cause ?? error);
      const why = cause.replace(/^error sending request.*?\): (client error \(\w+\): )?/, "");
      throw new Error(`the request to ${new URL(endpoint).host} failed: ${quotable(why, [])}`);
    }
  }, call.signal);
}
