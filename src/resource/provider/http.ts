/** Sends one request to the API of a provider. */
import type { HttpProvider } from "../../config/provider_types.ts";
import { type HttpRequest, SingleUseClient, whyRequestFailed } from "../../os/net/http_request.ts";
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
  request: Omit<HttpRequest, "signal">,
  call: Call,
): Promise<Answer> {
  const certificates = caFile ? await contentOf(caFile) : null;
  using client = new SingleUseClient({ certificates, proxy: null });
  call.permit?.();
  return await withTimeout(timeout, async (signal) => {
    try {
      const { ok, status, headers, body } = await client.fetch(endpoint + path, {
        ...request,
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
      const why = signal.aborted ? String(signal.reason) : whyRequestFailed(error);
      throw new Error(`the request to ${new URL(endpoint).host} failed: ${quotable(why, [])}`);
    }
  }, call.signal);
}
