/** Opens a TCP connection to a host name, through the agent's resolver. */
import { unlessAborted, waitAtMost } from "../process/timers.ts";
import { resolver } from "./resolver.ts";

/** The milliseconds after which the next address is tried as well (RFC 8305). */
const ATTEMPT_DELAY_MS = 250;

/** Connects to the first address that answers. `signal` limits only the attempt to connect. */
export async function connectTo(
  host: string,
  port: number,
  signal: AbortSignal,
): Promise<Deno.TcpConn> {
  const addresses = await unlessAborted(resolver.addresses(host), signal);
  const done = new AbortController();
  const options = { port, signal: withoutThrow(AbortSignal.any([signal, done.signal])) };
  const attempts: Promise<void>[] = [];
  let [first, failure]: [Deno.TcpConn?, unknown?] = [];
  for (const hostname of addresses) {
    if (options.signal.aborted) break;
    const attempt = Deno.connect({ hostname, ...options }).then((connection) => {
      if (first !== undefined) return connection.close();
      first = connection;
      done.abort();
    }, (error) => void (failure ??= error));
    attempts.push(attempt);
    await waitAtMost(ATTEMPT_DELAY_MS, attempt);
  }
  await Promise.all(attempts);
  if (first !== undefined) return first;
  signal.throwIfAborted();
  throw failure;
}

/**
 * If its signal is aborted just after the connection is established, `Deno.connect` throws through
 * this method and never closes the descriptor. Without the method, it returns the connection.
 */
function withoutThrow(signal: AbortSignal): AbortSignal {
  return Object.assign(signal, { throwIfAborted: () => {} });
}
