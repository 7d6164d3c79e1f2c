/**
 * Decides whether a service that is silent towards a test serves other clients on the same port, as it
 * does at its limit of connections. Pure.
 *
 * The kernel accepts connections and data for a hung service too. A web server whose application hangs
 * even reads each request, and completes each TLS handshake. Only a client that gets further than the
 * test is therefore evidence.
 */
import {
  type AddressKey,
  type ConnectionKey,
  localAddressOf,
  remotePortOf,
} from "../../base/connection_key.ts";
import type { Transfer } from "../../os/net/tcp_sockets.ts";

/** The connections of one port at one moment. */
export type Traffic = ReadonlyMap<ConnectionKey, Transfer>;

/** The bytes by which the handshakes of two clients may differ, mostly in their certificates. */
const HANDSHAKE_BYTES = 8192;
/** A client from which the service has read more bytes is past its request, and is uploading. */
const REQUEST_BYTES = 16_384;

/**
 * Whether a client has been served between two readings.
 *
 * @param ownPort the port from which the test has connected, if it has
 * @param isOfService whether connections to this address belong to the tested service
 */
export function hasServed(
  before: Traffic,
  after: Traffic,
  ownPort: number | undefined,
  isOfService: (address: AddressKey) => boolean,
): boolean {
  const all = [...after].filter(([key]) => isOfService(localAddressOf(key)));
  const ownSent = all.find(([key]) => remotePortOf(key) === ownPort)?.[1].sent ?? 0;
  const preamble = ownSent === 0 ? 0 : ownSent + HANDSHAKE_BYTES;
  return all.some(([key, { sent, read, isOver }]) => {
    const old = before.get(key) ?? { sent: 0, read: 0, isOver: false };
    // A short exchange leaves no counters, but the service has accepted and closed its connection.
    if (isOver) return preamble === 0 && !old.isOver && old.sent === 0;
    return sent + read > old.sent + old.read && (sent > preamble || read > REQUEST_BYTES);
  });
}

/**
 * Tells the connections of the tested service from those of another service on the same port.
 *
 * @param own the group's virtual IP addresses, and the loopback addresses
 * @param bound the addresses that have a listening socket of their own on that port
 */
export function serviceAddresses(
  tested: AddressKey,
  own: readonly AddressKey[],
  bound: readonly AddressKey[],
): (address: AddressKey) => boolean {
  // The sockets of a guest or a container are not visible.
  if (!own.includes(tested) && !bound.includes(tested)) return (address) => address === tested;
  return (address) =>
    address === tested || own.includes(address) ||
    !bound.includes(tested) && !bound.includes(address);
}
