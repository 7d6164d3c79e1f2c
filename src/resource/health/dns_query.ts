/** Asks a name server one question over UDP. See RFC 1035, section 4.1. */
import { RESPONSE_TIMEOUT, UNANSWERED } from "../../base/request_failures.ts";
import type { EndpointConfig } from "../../config/endpoint_types.ts";
import { parseIp } from "../../config/values/address.ts";
import { afterRunning } from "../../os/process/running_time.ts";
import { CANCELLED, type RequestOptions } from "./request_types.ts";

/** The milliseconds after which the question is repeated, because a lost datagram is no outage. */
const REPEAT_AFTER = 900;
const RESULT_CODES = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"];
/** A type and a class. */
const [SOA_IN, TXT_CHAOS] = [[0, 6, 0, 1], [0, 16, 0, 3]];
/** An OPT record with version 1, to which the answer is BADVERS. See RFC 8906, section 8.2.2. */
const EDNS_1 = [0, 0, 41, 2, 0, 0, 1, 0, 0, 0, 0];

/**
 * Like `requestEndpoint`. If the URL has a name, the server must resolve it. Otherwise any answer to
 * `version.bind` counts, which servers neither forward nor log as a denied query. BIND drops all but
 * three of these queries a second, unless it rejects them earlier for their unknown version of EDNS.
 */
export async function queryDns(
  { url, address, port }: EndpointConfig,
  signal: AbortSignal | undefined,
  { timeout = RESPONSE_TIMEOUT, declined, alive, answered }: RequestOptions,
): Promise<string | null> {
  const { createSocket } = await import("node:dgram");
  if (signal?.aborted) return CANCELLED;
  const name = new URL(url).pathname.slice(1);
  const query = queryFor(name);
  const { promise, resolve: finish } = Promise.withResolvers<string | null>();
  const fail = (error: Error & { code?: string } | null) =>
    error && finish(UNANSWERED[error.code as keyof typeof UNANSWERED] ?? UNANSWERED.other);
  const family = address.includes(":") ? 6 : 4;
  const socket = createSocket({
    type: `udp${family}`,
    lookup: (literal, _options, found) => found(null, literal, family),
  });
  socket.on("error", fail).on("message", (answer, from) => {
    const isOurs = answer[0] === query[0] && answer[1] === query[1] && answer[2]! >= 0x80;
    if (!isOurs || answer.length < 12) return;
    // A server that listens on all addresses may answer from the node's own, which clients discard.
    if (parseIp(from.address)?.text !== address) {
      alive?.();
      return finish("the answer came from another address, so clients discard it");
    }
    const code = answer[3]! & 15;
    answered?.(`the DNS result code ${RESULT_CODES[code] ?? code}`, code !== 0);
    if (code === 0 || name === "") return finish(null);
    declined?.();
    // A resolver also reports the failures of other servers in this way.
    if (RESULT_CODES[code] === "SERVFAIL") alive?.();
    finish(`the answer has the result code ${RESULT_CODES[code] ?? code}`);
  });
  const send = () => socket.send(query, port, address, fail);
  const abort = () => finish(CANCELLED);
  signal?.addEventListener("abort", abort);
  const repeats = setInterval(send, REPEAT_AFTER);
  const cancel = afterRunning(timeout, () => finish(UNANSWERED.ETIMEDOUT));
  send();
  const failure = await promise;
  cancel();
  clearInterval(repeats);
  signal?.removeEventListener("abort", abort);
  socket.close();
  return failure;
}

function queryFor(name: string): Uint8Array {
  const labels = (name || "version.bind").split(".").filter((label) => label !== "")
    .flatMap((label) => [label.length, ...new TextEncoder().encode(label)]);
  const id = [...crypto.getRandomValues(new Uint8Array(2))];
  // The flags, and the numbers of records in the four sections. Only a name asks for recursion.
  const header = name ? [1, 0, 0, 1, 0, 0, 0, 0, 0, 0] : [0, 0, 0, 1, 0, 0, 0, 0, 0, 1];
  return Uint8Array.from([id, header, labels, 0, name ? SOA_IN : [...TXT_CHAOS, ...EDNS_1]].flat());
}
