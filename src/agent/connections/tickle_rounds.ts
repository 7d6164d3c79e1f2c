/** Determines when each former connection is tickled. */
import { type AddressKey, type ConnectionKey, remoteAddressOf } from "../../base/connection_key.ts";
import { inSlices } from "../../os/process/turns.ts";

/**
 * The milliseconds before each round. Rounds are repeated because packets get lost, and ARP caches
 * and routes are updated late. Linux answers at most twice a second for one connection.
 */
const PAUSES = [0, 600, 1200, 3200, 10_000] as const;
/**
 * With `tcp_challenge_ack_limit = 1000`, the default of older kernels, a client answers between 500
 * and 1,500 tickles a second for all of its connections together.
 */
const PACE = { connections: 400, pause: 1000 } as const;

/** The connections to tickle after a pause in milliseconds. */
export interface Round {
  readonly pause: number;
  readonly connections: readonly ConnectionKey[];
}

/** All connections get every fast round. Those of a client that has many then get one slow pass. */
export async function* roundsFor(connections: readonly ConnectionKey[]): AsyncGenerator<Round> {
  for (const pause of PAUSES) yield { pause, connections };
  const byClient = new Map<AddressKey, ConnectionKey[]>();
  // The fast rounds have reached the first connections of each client.
  await inSlices(connections.toReversed(), (key) => {
    const client = remoteAddressOf(key);
    if (byClient.get(client)?.push(key) === undefined) byClient.set(client, [key]);
  });
  const clients = [...byClient.values()].filter(({ length }) => length > PACE.connections);
  for (let at = 0; clients.some(({ length }) => length > at); at += PACE.connections) {
    const next = clients.flatMap((keys) => keys.slice(at, at + PACE.connections));
    yield { pause: PACE.pause, connections: next };
  }
}
