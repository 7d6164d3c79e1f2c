/** Makes one request to a service, on a new connection, as a new client would. */
import type { Socket } from "node:net";
import { lateAfter, RESPONSE_TIMEOUT, UNANSWERED } from "../../base/request_failures.ts";
import { type Dialog, protocolOf } from "../../base/service_protocols.ts";
import type { EndpointConfig } from "../../config/endpoint_types.ts";
import { afterRunning } from "../../os/process/running_time.ts";
import { queryDns } from "./dns_query.ts";
import { StatusReader } from "./http_status.ts";
import { CANCELLED, type RequestOptions } from "./request_types.ts";

/** Milliseconds. The kernel repeats a SYN after one second, which would hide a short outage. */
const CONNECT_TIMEOUT = 900;
/** The most bytes that are read of a response. */
const MAX_BYTES = { http: 256 * 1024, dialog: 16 * 1024 };
/** A server logs an error if its client leaves early, so an HTTP body has these milliseconds to end. */
const BODY_TIME = 200;

const CLOSED = "the connection was closed";
const REASONS: Readonly<Record<string, string>> = {
  ...UNANSWERED,
  ECONNREFUSED: "the connection was refused",
  ECONNRESET: CLOSED,
  EPIPE: CLOSED,
};

/**
 * The TLS alerts with which a working server turns away a client that has no certificate, or no cipher
 * or version in common with it. Like the HTTP status 401, they count as a response.
 */
const DECLINED =
  /alert: (HandshakeFailure|CertificateRequired|BadCertificate|ProtocolVersion|InsufficientSec)/;

/** The part of a request that depends on its protocol. */
interface Conversation {
  readonly request: string;
  /** Returns null for a success, the reason for a failure, or undefined if more text is needed. */
  judge(more: string): string | null | undefined;
  /** Returns what to send after the result is known, or null to close the connection at once. */
  reply?(message: string): string | null | undefined;
}

/** The ways in which a conversation ends its request. */
interface Ends {
  finish(failure: string | null): void;
  /** Replaces the time limit. */
  finishAfter(milliseconds: number, failure: () => string | null): void;
  /** Reports that the service has neither answered nor closed the connection. */
  timeOut(failure: string): string;
}

/** Resolves to null if the request was served, and otherwise to a short reason. It never rejects. */
export async function requestEndpoint(
  endpoint: EndpointConfig,
  signal?: AbortSignal,
  options: RequestOptions = {},
): Promise<string | null> {
  const url = new URL(endpoint.url);
  if (url.protocol === "dns:") return await queryDns(endpoint, signal, options);
  // The modules are loaded on demand, so that an agent without endpoints does not pay for them.
  const { connect } = await import("node:net");
  if (signal?.aborted) return CANCELLED;
  const { promise, resolve: finish } = Promise.withResolvers<string | null>();
  const fail = ({ code = "" }: Error & { code?: string }) => {
    // A closed port is the only way in which a TCP service can decline.
    if (code === "ECONNREFUSED" && url.protocol === "tcp:") options.declined?.();
    if (REASONS[code] === CLOSED) options.alive?.();
    finish(REASONS[code] ?? UNANSWERED.other);
  };
  const abort = () => finish(CANCELLED);
  signal?.addEventListener("abort", abort);
  let isSilent = false;
  const timeOut = (failure: string) => (isSilent = true, failure);
  let cancel = afterRunning(
    options.timeout ?? CONNECT_TIMEOUT,
    () => finish(timeOut(UNANSWERED.ETIMEDOUT)),
  );
  const finishAfter: Ends["finishAfter"] = (milliseconds, result) => {
    cancel();
    cancel = afterRunning(milliseconds, () => finish(result()));
  };
  const { address: host, port } = endpoint;
  const socket = connect({ host, port }).on("error", fail).on("connect", () => {
    if (url.protocol === "tcp:") return finish(null);
    converse(socket, url, options, { finish, finishAfter, timeOut }).catch(fail);
  });
  const failure = await promise;
  signal?.removeEventListener("abort", abort);
  if (isSilent) await options.silent?.(socket.localPort);
  socket.destroy();
  cancel();
  return failure;
}

async function converse(
  socket: Socket,
  url: URL,
  options: RequestOptions,
  ends: Ends,
): Promise<void> {
  const { isTls, dialog } = protocolOf(url.href)!;
  const { timeout = RESPONSE_TIMEOUT } = options;
  const talk = dialog ? dialogOf(url, dialog, options) : httpOf(url, options);
  let result: string | null | undefined;
  let left = dialog ? MAX_BYTES.dialog : MAX_BYTES.http;
  const resultOr = (otherwise: string | null) => {
    if (result !== undefined) return result;
    const isForeign = dialog !== undefined && left < MAX_BYTES.dialog;
    return isForeign ? "the response is incomplete, or in another protocol" : otherwise;
  };
  const end = (otherwise: string | null) => {
    if (result === undefined) options.alive?.();
    ends.finish(resultOr(otherwise));
  };
  ends.finishAfter(
    timeout,
    () => result === undefined ? ends.timeOut(resultOr(lateAfter(timeout))!) : result,
  );
  const stream = isTls ? await withTls(socket, url) : socket;
  const declined = options.isStrict ? "the server declined the TLS handshake" : null;
  for (const each of new Set([socket, stream])) {
    each.prependListener("error", (error) => end(reasonOf(error) ?? declined));
  }
  stream.on("end", () => end(CLOSED)).on("data", (bytes) => {
    if (socket.destroyed) return;
    const text = bytes.toString("latin1");
    options.received?.(text);
    if (result === undefined) {
      result = talk.judge(text);
      if (result !== undefined && !dialog) ends.finishAfter(BODY_TIME, () => resultOr(null));
    }
    const reply = result === undefined ? undefined : talk.reply?.(text);
    if (reply) stream.write(reply, "latin1");
    if (reply === null || (left -= bytes.length) < 0) end("the response has no final status");
  });
  if (talk.request !== "") stream.write(talk.request, "latin1");
}

function httpOf(url: URL, { isStrict, declined, alive, answered }: RequestOptions): Conversation {
  const reader = new StatusReader(isStrict ? 300 : 500);
  return {
    request: `GET ${url.pathname}${url.search} HTTP/1.1\r\nHost: ${url.host}\r\n` +
      "User-Agent: bascule\r\nAccept: */*\r\nConnection: close\r\n\r\n",
    judge(more) {
      const result = reader.take(more);
      const { status } = reader;
      if (status && !reader.isBusy) answered?.(`HTTP status ${status}`, status >= 400);
      if (reader.hasBadStatus) declined?.();
      // The error of a start page is that of an application, which a restart of its server does not cure.
      const counts = reader.hasBadStatus && !reader.isBusy && url.pathname + url.search !== "/";
      if (result && !counts) alive?.();
      return result;
    },
  };
}

function dialogOf(
  url: URL,
  dialog: Dialog,
  { declined, alive, answered }: RequestOptions,
): Conversation {
  const { farewell } = dialog;
  let [text, isOver] = ["", false];
  return {
    request: dialog.request?.(url) ?? "",
    judge(more) {
      text += more;
      if (!dialog.busy.test(text)) {
        if (!dialog.served.test(text)) return undefined;
        if (dialog.refused?.test(text)) answered?.("a refusal", true);
        return null;
      }
      declined?.();
      alive?.();
      return "the server answers that it cannot accept clients now";
    },
    reply(message) {
      if (typeof farewell !== "string") return farewell(message);
      if (isOver) return undefined;
      isOver = true;
      return farewell;
    },
  };
}

/** The certificate is not verified: nothing secret is sent, and the nodes may lack the clients' CA. */
async function withTls(socket: Socket, { hostname }: URL): Promise<Socket> {
  const { connect } = await import("node:tls");
  const isName = !/^\[|^[\d.]+$/.test(hostname);
  return connect({ socket, rejectUnauthorized: false, ...(isName && { servername: hostname }) });
}

/** The reason travels in heartbeats, so it is short and quotes nothing that the service sent. */
function reasonOf({ code = "", name, message }: Error & { code?: string }): string | null {
  // Deno gives several other alerts the code of a handshake failure.
  if (DECLINED.test(message)) return null;
  return REASONS[code] ?? `the request failed with ${(code || name).slice(0, 40)}`;
}
