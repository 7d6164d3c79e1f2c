/** Makes one request to an endpoint, on a new connection, as a new client would. */
import type { Socket } from "node:net";
import type { EndpointConfig } from "../../config/endpoint_types.ts";
import { afterRunning } from "../../os/process/running_time.ts";

/** Milliseconds. The kernel repeats a SYN after one second, which would hide a short outage. */
const TIMEOUT = { connect: 900, response: 5000 } as const;
/** How much of a body is read, and for how many milliseconds. */
const BODY = { bytes: 256 * 1024, time: 200 };

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "the connection was refused",
  ECONNRESET: "the connection was closed",
  EHOSTUNREACH: "the address is unreachable",
  ENETUNREACH: "there is no route",
};

type Finish = (failure: string | null) => void;

/** Resolves to null if the request was served, and otherwise to a short reason. It never rejects. */
export async function requestEndpoint(
  { url: written, address, port }: EndpointConfig,
  signal?: AbortSignal,
): Promise<string | null> {
  // The modules are loaded on demand, so that an agent without endpoints does not pay for them.
  const { connect } = await import("node:net");
  if (signal?.aborted) return "the request was cancelled";
  const url = new URL(written);
  const { promise, resolve: finish } = Promise.withResolvers<string | null>();
  const fail = (error: Error) => finish(reasonOf(error));
  const abort = () => finish("the request was cancelled");
  signal?.addEventListener("abort", abort);
  let cancel = afterRunning(TIMEOUT.connect, () => finish("the address does not answer"));
  const socket = connect({ host: address, port }).on("error", fail).on("connect", () => {
    if (url.protocol === "tcp:") return finish(null);
    cancel();
    const late = `no response arrived within ${TIMEOUT.response / 1000} s`;
    cancel = afterRunning(TIMEOUT.response, () => finish(late));
    get(socket, url, finish).catch(fail);
  });
  const failure = await promise;
  cancel();
  signal?.removeEventListener("abort", abort);
  socket.destroy();
  return failure;
}

async function get(socket: Socket, url: URL, finish: Finish): Promise<void> {
  const { request } = await import("node:http");
  const stream = url.protocol === "https:" ? await withTls(socket, url) : socket;
  request({
    createConnection: () => stream,
    path: url.pathname + url.search,
    headers: { host: url.host, "user-agent": "bascule", connection: "close" },
  }, (response) => {
    const { statusCode = 0 } = response.on("error", () => {});
    const done = () =>
      finish(statusCode < 500 ? null : `the response has HTTP status ${statusCode}`);
    // A server logs an error if its client leaves early, so a short body is read to its end.
    let left = BODY.bytes;
    const timer = setTimeout(done, BODY.time);
    socket.on("close", () => clearTimeout(timer));
    stream.prependListener("error", done);
    response.on("close", done).on("data", ({ length }) => (left -= length) < 0 && done());
  }).on("error", (error) => finish(reasonOf(error))).end();
}

/** The certificate is not verified: nothing secret is sent, and the nodes may lack the clients' CA. */
async function withTls(socket: Socket, { hostname }: URL): Promise<Socket> {
  const { connect } = await import("node:tls");
  const isName = !/^\[|^[\d.]+$/.test(hostname);
  return connect({ socket, rejectUnauthorized: false, ...(isName && { servername: hostname }) });
}

/** The reason travels in heartbeats, so it is short and quotes nothing that the service sent. */
function reasonOf({ code = "", name }: Error & { code?: string }): string {
  if (code.startsWith("HPE_")) return "the response is not HTTP";
  return REASONS[code] ?? `the request failed with ${(code || name).slice(0, 40)}`;
}
