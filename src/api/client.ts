/** Sends requests to the local agent over its unix socket. */
import { CommandError, EXIT } from "../base/exit.ts";
import { writeAll } from "../os/write_all.ts";
import type { StatusDocument } from "../status/types.ts";

/** The name of the API socket in the runtime directory. */
export const SOCKET = "agent.sock";
/** The agent responds to a command within this many milliseconds, even if it has not finished. */
export const COMMAND_TIMEOUT = 60_000;
/** On this route, the agent responds only when the command has finished or the agent stops. */
export const UNLIMITED_COMMAND = "/v1/command?wait=all";

/**
 * How long the client waits for a response. A query is answered from memory, so a delay means that
 * the agent is suspended or starved of CPU. A command has to wait for the cluster.
 */
const TIMEOUT_MS = { GET: 5_000, POST: COMMAND_TIMEOUT + 5_000 };

/**
 * The file in the runtime directory in which an agent records why it is waiting for mains power.
 */
export const POWER_FILE = "awaiting-mains";

/** No response could be obtained from the agent. */
export class AgentUnreachable extends Error {
  override readonly name = "AgentUnreachable";
}

/** The agent responded with an error. */
export class AgentRefused extends Error {
  override readonly name = "AgentRefused";

  /** @param status the HTTP status of the response */
  constructor(message: string, readonly status: number) {
    super(message);
  }
}

/**
 * Sends a request to the agent, and returns the parsed JSON response.
 *
 * @throws {AgentUnreachable} with the socket's path and a suggested fix
 * @throws {AgentRefused} with the agent's error message
 */
export async function request(
  runtimeDir: string,
  method: "GET" | "POST",
  path: string,
  body?: unknown,
): Promise<unknown> {
  const socket = `${runtimeDir}/${SOCKET}`;
  // Avoid `setTimeout`, which would make the runtime load the timers of Node.js.
  const limit = path === UNLIMITED_COMMAND
    ? new AbortController().signal
    : AbortSignal.timeout(TIMEOUT_MS[method]);
  try {
    const { status, text } = await exchange(socket, method, path, body, limit);
    const answer: unknown = JSON.parse(text);
    if (status === 200) return answer;
    throw new AgentRefused(errorIn(answer) ?? `the agent returned HTTP status ${status}`, status);
  } catch (error) {
    if (error instanceof AgentRefused) throw error;
    throw new AgentUnreachable(
      await Deno.readTextFile(`${runtimeDir}/${POWER_FILE}`).catch(() => "") ||
        whyUnreachable(socket, error, limit.aborted ? TIMEOUT_MS[method] : null),
      { cause: error },
    );
  }
}

/**
 * Sends one HTTP/1.0 request on a new connection. Deno's `fetch` is avoided because it sometimes
 * hangs on unix sockets.
 */
async function exchange(
  socket: string,
  method: string,
  path: string,
  body: unknown,
  limit: AbortSignal,
): Promise<{ readonly status: number; readonly text: string }> {
  using connection = await Deno.connect({ transport: "unix", path: socket });
  // The timeout may have expired while connecting, in which case the listener below would never
  // run.
  limit.throwIfAborted();
  const close = () => connection.close();
  limit.addEventListener("abort", close);
  try {
    const content = new TextEncoder().encode(body === undefined ? "" : JSON.stringify(body));
    const head =
      `${method} ${path} HTTP/1.0\r\nHost: agent\r\nContent-Length: ${content.length}\r\n\r\n`;
    for (const bytes of [new TextEncoder().encode(head), content]) {
      await writeAll(connection, bytes);
    }
    const answer = await readToEnd(connection);
    const [, status] = /^HTTP\/1\.[01] (\d{3}) /.exec(answer) ?? [];
    if (status === undefined) throw new Error("the connection was closed without a response");
    return { status: Number(status), text: answer.slice(answer.indexOf("\r\n\r\n") + 4) };
  } finally {
    limit.removeEventListener("abort", close);
  }
}

/** Avoids `Response` and streams, which the runtime would have to load first. */
async function readToEnd(connection: Deno.Conn): Promise<string> {
  const [buffer, decoder] = [new Uint8Array(64 * 1024), new TextDecoder()];
  for (let text = "";;) {
    const count = await connection.read(buffer);
    if (count === null) return text + decoder.decode();
    text += decoder.decode(buffer.subarray(0, count), { stream: true });
  }
}

function errorIn(answer: unknown): string | undefined {
  if (typeof answer !== "object" || answer === null || !("error" in answer)) return undefined;
  return typeof answer.error === "string" ? answer.error : undefined;
}

function whyUnreachable(socket: string, error: unknown, waited: number | null): string {
  if (waited !== null) {
    return `the agent at ${socket} did not respond within ${waited / 1000} s. Its process is ` +
      "suspended or the machine is overloaded. Check the agent's log";
  }
  const text = error instanceof Error ? String(error.cause ?? error) : String(error);
  if (/permission denied/i.test(text)) {
    return `permission denied for ${socket}. Run this command as root or as the agent's user`;
  }
  if (/os error (2|20|111)\b/.test(text)) {
    return `no agent is listening on ${socket}. Start the agent with "systemctl start bascule" or ` +
      '"bascule run"';
  }
  return `the agent at ${socket} did not respond: ${text}`;
}

/** Whether the agent's socket exists in a runtime directory. */
export function hasSocket(directory: string): boolean {
  try {
    return Deno.statSync(`${directory}/${SOCKET}`).isSocket === true;
  } catch {
    return false;
  }
}

/**
 * Like {@link request}, for commands.
 *
 * @throws {CommandError} if the agent is unreachable or refuses the request
 */
export async function askAgent(
  runtimeDir: string,
  method: "GET" | "POST",
  path: string,
  body?: unknown,
): Promise<unknown> {
  try {
    return await request(runtimeDir, method, path, body);
  } catch (error) {
    if (error instanceof AgentUnreachable || error instanceof AgentRefused) {
      throw new CommandError(error.message, EXIT.failed, { cause: error });
    }
    throw error;
  }
}

/** Asks the agent for its status. */
export async function askStatus(runtimeDir: string): Promise<StatusDocument> {
  return await askAgent(runtimeDir, "GET", "/v1/status") as StatusDocument;
}

/** Like {@link askStatus}, but returns null if the agent does not answer. */
export function statusIfRunning(runtimeDir: string): Promise<StatusDocument | null> {
  return askStatus(runtimeDir).catch(() => null);
}
