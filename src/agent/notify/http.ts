/**
 * Performs the request of a webhook. The files with its secrets are read for every request, so a
 * secret can be replaced without a restart and is never part of the configuration in memory.
 */
import type { WebhookChannel } from "../../config/notify_types.ts";
import { whyNoUrl } from "../../config/sections/notify.ts";
import { readSecretFile } from "../../os/disk/secret_file.ts";
import {
  type HttpRoute,
  resolveAhead,
  SingleUseClient,
  whyRequestFailed,
} from "../../os/net/http_request.ts";
import { sanitizeLogLine } from "../../base/log_line.ts";
import type { Post } from "../../status/notify/webhooks.ts";
import { decoded } from "../../os/net/http_proxy.ts";
import { unlessAborted } from "../../os/process/timers.ts";

/** The number of characters of an error response that are reported. */
const QUOTED = 200;
/** Explanations for the errors of the TLS library. */
const TLS_ADVICE: readonly (readonly [RegExp, string])[] = [
  [
    /CaUsedAsEndEntity/,
    "The server's certificate is marked as a certificate authority. Create it again with " +
    '"openssl req -x509 -addext basicConstraints=CA:FALSE" and a subjectAltName, and put it into ca_file',
  ],
  [/UnknownIssuer/, "Put the certificate of the server's authority into ca_file"],
  [/not ?valid ?for ?name/i, "The certificate must list the host of the URL as a subjectAltName"],
];

/** The destination of a webhook, with the content of its files. */
export interface Target extends HttpRoute {
  /** Without user information. */
  readonly url: URL;
  readonly authorization: string | null;
  /** The texts that must not appear in a message. */
  readonly secrets: readonly string[];
}

/** Reads and validates the files of a channel. The errors that it throws contain no secret. */
export async function targetOf(channel: WebhookChannel): Promise<Target> {
  const { kind, urlFile, tokenFile, caFile } = channel;
  const written = channel.url ?? await readSecretFile(urlFile!);
  const why = whyNoUrl(kind, written);
  if (why !== null) throw new Error(`${urlFile}: ${why}`);
  const token = tokenFile === undefined ? null : await readSecretFile(tokenFile);
  if (token !== null && !/^[!-~]+$/.test(token)) {
    throw new Error(`${tokenFile} must contain one token in ASCII, without spaces`);
  }
  const certificates = caFile === undefined ? null : await readSecretFile(caFile);
  if (certificates?.includes("-----BEGIN CERTIFICATE-----") === false) {
    throw new Error(`${caFile} contains no certificate in PEM format`);
  }
  const url = new URL(written);
  const { password, basic } = loginOf(url);
  const proxy = channel.proxy === undefined ? null : new URL(channel.proxy);
  const login = proxy && loginOf(proxy);
  url.username = url.password = "";
  const parts = [...url.pathname.split("/"), ...url.search.slice(1).split(/[&=]/)]
    .filter((part) => part.length >= 6).flatMap((part) => [part, decoded(part)]);
  return {
    url,
    authorization: token !== null ? `Bearer ${token}` : basic ? `Basic ${basic}` : null,
    certificates,
    proxy: proxy && { url: proxy.origin, ...(login?.basic && { basicAuth: login }) },
    secrets: [token ?? "", basic, password, url.pathname.slice(1), ...parts]
      .concat(login === null ? [] : [login.basic, login.password])
      .filter((secret) => secret !== "").sort((a, b) => b.length - a.length),
  };
}

/** The user information of a URL. `basic` is its form in a header, and empty if there is none. */
function loginOf(url: URL) {
  const [username, password] = [decoded(url.username), decoded(url.password)];
  const encoded = new TextEncoder().encode(`${username}:${password}`).toBase64();
  return { username, password, basic: username || password ? encoded : "" };
}

/** Sends the request that `compose` returns. Resolves to null, or to the reason for the failure. */
export async function post(
  channel: WebhookChannel,
  compose: (url: URL) => Post | null,
  signal: AbortSignal,
): Promise<string | null> {
  let target: Target | undefined;
  let reason: string | null;
  try {
    // A file on a hung disk must not keep another node from sending the message.
    target = await unlessAborted(targetOf(channel), signal);
    const request = compose(target.url);
    reason = request && await send(request, target, signal);
  } catch (error) {
    reason = signal.aborted ? "no response arrived within the timeout" : whyRequestFailed(error);
  }
  if (reason === null || target === undefined) return reason;
  const told = target.secrets.reduce((text, secret) => text.replaceAll(secret, "…"), reason);
  const route = target.url.origin + (target.proxy ? ` through the proxy ${target.proxy.url}` : "");
  const advice = TLS_ADVICE.filter(([error]) => error.test(reason)).map(([, text]) => text);
  return [`${route}: ${sanitizeLogLine(told).slice(0, QUOTED).trim()}`, ...advice].join(". ");
}

async function send(request: Post, target: Target, signal: AbortSignal): Promise<string | null> {
  const { authorization } = target;
  using client = new SingleUseClient(target);
  const response = await client.fetch(request.url, {
    method: "POST",
    headers: {
      "content-type": request.type,
      ...(authorization !== null && { authorization }),
    },
    body: request.body,
    signal,
  });
  let text = "";
  for await (const first of response.ok ? [] : response.body ?? []) {
    text = new TextDecoder().decode(first);
    break;
  }
  return response.ok ? null : `HTTP status ${response.status} ${text}`;
}

/** Looks up the server of a channel, because an alarm is most needed when DNS may have failed too. */
export async function resolveChannel(channel: WebhookChannel): Promise<void> {
  await targetOf(channel).then((target) => resolveAhead(target.url, target)).catch(() => {});
}
