/**
 * The agent's HTTP API on a unix socket, used by root and by the command line on the same machine.
 * This file is the server, and `client.ts` is its client. The status document is defined in
 * `status/`, and the read-only status port for other machines is in `web/`.
 *
 * The routes are described in docs/reference/api.md. An error is returned as `{error}` with an HTTP
 * error status. A command that the cluster refuses has status 409.
 *
 * @module
 */
import { errorMessage } from "../base/errors.ts";
import { ShapeError } from "../wire/shape.ts";
import { COMMAND_TIMEOUT, SOCKET } from "./client.ts";
import type { Journal } from "../status/journal.ts";
import { METRICS_TYPE, metricsText } from "../status/metrics/text.ts";
import type { ScriptArguments } from "../status/script_arguments.ts";
import type { MergedLog } from "../status/timeline/types.ts";
import type { ConfigStatus, StatusDocument } from "../status/types.ts";
import { pause, whenAborted } from "../os/process/timers.ts";
import { type AgentCommand, checkCommand } from "./commands.ts";

export { COMMAND_TIMEOUT, SOCKET };

/** The lock file in the runtime directory. It exists once any agent has started since the boot. */
export const LOCK = "agent.lock";
/** The interval at which the server checks that its socket file still exists. */
const SOCKET_CHECK_INTERVAL_MS = 2000;
const MAX_BODY = 64 * 1024;
/** `sun_path` holds 108 bytes, including the terminating NUL. See unix(7). */
const MAX_PATH = 107;

/** The interface through which the API queries and commands the agent. */
export interface StatusProvider {
  /** Returns the current status. */
  status(): StatusDocument;
  /** Rereads the configuration file and compares it with the running configuration. */
  config(): ConfigStatus;
  /**
   * Resolves to null when the command has finished, or to the reason why it was refused. It may add to
   * `warnings`.
   */
  command(command: AgentCommand, warnings: string[]): Promise<string | null>;
  readonly journal: Pick<Journal, "page" | "last">;
  readonly secrets?: Pick<ScriptArguments, "restoreIds">;
  /** The newest events of all nodes, or those that have arrived since the cursor was returned. */
  allEvents?(cursor: string | null): MergedLog;
  /** The profile of each group. They name accounts and paths, so the status document omits them. */
  profiles?(): object;
}

/** Explains why the API cannot be served, and how to fix that. */
export class ApiError extends Error {
  override readonly name = "ApiError";
}

/** A running API server. */
export interface StatusApi {
  /** The path of the socket. */
  readonly path: string;
  /** Finishes the requests in progress, and then removes the socket. */
  close(): Promise<void>;
}

/**
 * Serves the API in `runtimeDir`, which is created if it is missing. A stale socket of a previous
 * agent is replaced. If the socket is deleted, for example by a program that cleans /run, it is
 * created again.
 *
 * @throws {ApiError} if another agent uses the directory, or the path is too long for a socket
 */
export function serveApi(
  runtimeDir: string,
  provider: StatusProvider,
  options: { readonly commandTimeout?: number; readonly checkIntervalMs?: number } = {},
): StatusApi {
  const path = `${runtimeDir}/${SOCKET}`;
  if (new TextEncoder().encode(path).length > MAX_PATH) {
    throw new ApiError(
      `the socket path ${path} is too long (the limit is ${MAX_PATH} bytes). Choose a ` +
        "shorter directory with paths.runtime or --runtime-dir",
    );
  }
  const timeout = options.commandTimeout ?? COMMAND_TIMEOUT;
  const serve = () =>
    serveOnce(runtimeDir, (request, closed) => answer(request, provider, timeout, closed));
  let serving = serve();
  let change = Promise.resolve();
  const renew = async () => {
    if (exists(path)) return;
    await serving.close();
    try {
      serving = serve();
    } catch {
      // The next periodic check retries.
    }
  };
  const timer = setInterval(
    () => change = change.then(renew),
    options.checkIntervalMs ?? SOCKET_CHECK_INTERVAL_MS,
  );
  return {
    path,
    async close() {
      clearInterval(timer);
      await change;
      await serving.close();
    },
  };
}

interface Serving {
  /** It is safe to call this more than once. */
  close(): Promise<void>;
}

function serveOnce(
  runtimeDir: string,
  handler: (request: Request, closed: AbortSignal) => Promise<Response>,
): Serving {
  const path = `${runtimeDir}/${SOCKET}`;
  // The owners of NBD exports must be able to reach their sockets, regardless of the agent's umask.
  underUmask(0o022, () => Deno.mkdirSync(runtimeDir, { recursive: true, mode: 0o755 }));
  const lock = Deno.openSync(`${runtimeDir}/${LOCK}`, { create: true, write: true, mode: 0o600 });
  try {
    if (!lock.tryLockSync(true)) {
      throw new ApiError(
        `another agent is already listening on ${path}. Stop that agent, or use ` +
          "--runtime-dir to select a different directory",
      );
    }
    removeStale(path);
    const closed = new AbortController();
    const server = listenPrivately(path, (request) => handler(request, closed.signal));
    let closing: Promise<void> | undefined;
    const close = async () => {
      closed.abort();
      await server.shutdown();
      lock.close();
    };
    return { close: () => closing ??= close() };
  } catch (error) {
    lock.close();
    throw error;
  }
}

function exists(path: string): boolean {
  try {
    Deno.lstatSync(path);
    return true;
  } catch {
    return false;
  }
}

/** Deletes the socket of a previous agent. The caller holds the lock, so the socket is unused. */
function removeStale(path: string): void {
  try {
    Deno.removeSync(path);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}

/** Creates the socket with mode 0600. With a later chmod, another user could connect first. */
function listenPrivately(
  path: string,
  handler: (request: Request) => Promise<Response>,
): Deno.HttpServer<Deno.UnixAddr> {
  return underUmask(0o177, () => Deno.serve({ path, onListen: () => {} }, handler));
}

/** Calls `make` with a different umask. */
export function underUmask<T>(mask: number, make: () => T): T {
  const before = Deno.umask(mask);
  try {
    return make();
  } finally {
    Deno.umask(before);
  }
}

async function answer(
  request: Request,
  provider: StatusProvider,
  commandTimeout: number,
  closed: AbortSignal,
): Promise<Response> {
  const url = new URL(request.url);
  const route = ROUTES.get(url.pathname);
  if (route === undefined) return errorResponse(404, `unknown path ${url.pathname}`);
  if (request.method !== route.method) {
    return errorResponse(405, `${url.pathname} requires ${route.method}, not ${request.method}`);
  }
  try {
    return await route.answer({ request, url, provider, commandTimeout, closed });
  } catch (error) {
    return errorResponse(500, errorMessage(error));
  }
}

interface RequestContext {
  readonly request: Request;
  readonly url: URL;
  readonly provider: StatusProvider;
  readonly commandTimeout: number;
  /** Is aborted when the server begins to wait for its last requests. */
  readonly closed: AbortSignal;
}

interface Route {
  readonly method: "GET" | "POST";
  answer(asked: RequestContext): Response | Promise<Response>;
}

/**
 * Responds with the full resource ids, including script arguments, because users' scripts may
 * compare them. This is safe because only privileged clients can reach the socket.
 */
function withIds({ secrets }: StatusProvider, document: unknown): Response {
  return Response.json(secrets?.restoreIds(document) ?? document);
}

/** The routes by path. */
export const ROUTES: ReadonlyMap<string, Route> = new Map<string, Route>([
  ["/v1/status", { method: "GET", answer: ({ provider }) => withIds(provider, provider.status()) }],
  ["/v1/metrics", { method: "GET", answer: ({ provider }) => metrics(provider.status()) }],
  ["/v1/config", { method: "GET", answer: ({ provider }) => withIds(provider, provider.config()) }],
  ["/v1/events", { method: "GET", answer: answerEvents }],
  ["/v1/events/all", { method: "GET", answer: answerAllEvents }],
  ["/v1/profiles", {
    method: "GET",
    answer: (it) => Response.json(it.provider.profiles?.() ?? {}),
  }],
  ["/v1/command", { method: "POST", answer: answerCommand }],
]);

function metrics(document: StatusDocument): Response {
  return new Response(metricsText(document), { headers: { "content-type": METRICS_TYPE } });
}

async function answerEvents({ url, provider }: RequestContext): Promise<Response> {
  const after = url.searchParams.get("after") ?? "0";
  if (!/^\d{1,15}$/.test(after)) {
    return errorResponse(400, `after=${after} is not an event id. Specify a non-negative integer`);
  }
  const { journal } = provider;
  const events = await journal.page(Number(after));
  return new Response(`{"events":${events},"last":${journal.last}}`, {
    headers: { "content-type": "application/json" },
  });
}

function answerAllEvents({ url, provider }: RequestContext): Response {
  const log = provider.allEvents?.(url.searchParams.get("cursor"));
  return log === undefined
    ? errorResponse(404, `unknown path ${url.pathname}`)
    : Response.json(log);
}

async function answerCommand(
  { request, url, provider, commandTimeout, closed }: RequestContext,
): Promise<Response> {
  const body = await readBody(request);
  if (body === undefined) {
    return errorResponse(413, `the request body exceeds the limit of ${MAX_BODY} bytes`);
  }
  let command: AgentCommand;
  try {
    command = checkCommand(JSON.parse(body));
  } catch (error) {
    if (error instanceof ShapeError) return errorResponse(400, error.message);
    if (error instanceof SyntaxError) {
      return errorResponse(400, "the request body is not valid JSON");
    }
    throw error;
  }
  const isLimited = url.searchParams.get("wait") !== "all";
  const answered = new AbortController();
  const late = isLimited
    ? pause(commandTimeout, answered.signal)
    : whenAborted(AbortSignal.any([closed, answered.signal])).then(() => {});
  try {
    const warnings: string[] = [];
    const error = await Promise.race([provider.command(command, warnings), late]);
    if (error === undefined) {
      const when = isLimited ? `after ${commandTimeout / 1000} s` : "before the socket was closed,";
      return errorResponse(
        504,
        `the command has not finished ${when} and is still in progress. To follow ` +
          'it, run "bascule status"',
      );
    }
    if (error !== null) return errorResponse(409, error);
    return Response.json(warnings.length === 0 ? {} : { warnings });
  } finally {
    answered.abort();
  }
}

/** Returns the request body as text, or undefined if it is too large. */
async function readBody(request: Request): Promise<string | undefined> {
  const decoder = new TextDecoder();
  let size = 0;
  let text = "";
  for await (const bytes of request.body ?? []) {
    size += bytes.length;
    if (size > MAX_BODY) return undefined;
    text += decoder.decode(bytes, { stream: true });
  }
  return text + decoder.decode();
}

function errorResponse(status: number, error: string): Response {
  return Response.json({ error }, { status });
}
