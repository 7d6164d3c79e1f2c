/** Orders the networks over which a new volume is replicated. */
import { inNetwork, networkBytes, parseIp } from "../../config/values/address.ts";

/** The addresses of the two nodes of a volume on one network. */
export type HostPair = readonly [string, string];

/**
 * Puts the dedicated networks first, so that replication competes with clients only after a failure.
 * `pairs` is in the order of the heartbeat links. Clients use the networks of the `virtual` IP
 * addresses (such as `192.0.2.3/24`), and usually the first one.
 */
export function dedicatedFirst(pairs: readonly HostPair[], virtual: readonly string[]): HostPair[] {
  const hasClients = ([host]: HostPair) => virtual.some((address) => isOnNetworkOf(address, host));
  return pairs.toReversed().sort((a, b) => Number(hasClients(a)) - Number(hasClients(b)));
}

/** Returns the addresses of one of the two nodes. Two links may use the same address. */
export function hostsOf(pairs: readonly HostPair[], node: number): string[] {
  const isNew = (pair: HostPair, index: number) =>
    pairs.slice(0, index).every(([one, other]) => one !== pair[0] && other !== pair[1]);
  return pairs.filter(isNew).map((pair) => pair[node]!);
}

function isOnNetworkOf(address: string, host: string): boolean {
  const [text = "", length] = address.split("/");
  const virtual = parseIp(text);
  const own = parseIp(host);
  if (virtual === undefined || own?.family !== virtual.family) return false;
  const prefix = Number(length ?? (virtual.family === 4 ? 24 : 64));
  return inNetwork(own.bytes, { bytes: networkBytes(virtual.bytes, prefix), prefix });
}
