/** Decides whether a socket conflicts with the listeners of a service. It performs no I/O. */
import type { Listener } from "./profile_types.ts";

/** Stands for any address of the node itself, which differs between the nodes. */
export const OWN_ADDRESS = "node";
const ANY_ADDRESS = "*";

/** Replaces an address of this node, so that the listener can be compared on another node. */
export function portable(listener: Listener, virtualAddresses: readonly string[]): Listener {
  const { protocol, address } = listener;
  const isShared = protocol === "unix" || address === ANY_ADDRESS || isLoopback(address) ||
    virtualAddresses.includes(address);
  return isShared ? listener : { ...listener, address: OWN_ADDRESS };
}

/**
 * The listeners through which clients reach a service. If it has any for other machines, a port that
 * is only local serves its administration. Two instances compete for such a port, as for BIND's
 * port 953, and both work whichever gets it.
 */
export function forClients(listeners: readonly Listener[]): readonly Listener[] {
  const open = listeners.filter(({ protocol, address }) =>
    protocol !== "unix" && !isLoopback(address)
  );
  return open.length === 0
    ? listeners
    : listeners.filter((each) => open.some((other) => hasSamePort(each, other)));
}

/** Whether one of two listeners prevents the other from binding, or takes some of its clients. */
export function overlap(one: Listener, other: Listener): boolean {
  return hasSamePort(one, other) &&
    (one.address === other.address || [one.address, other.address].includes(ANY_ADDRESS));
}

/** Whether both listeners certainly receive the same clients from other machines. */
export function shareClients(one: Listener, other: Listener): boolean {
  return hasSamePort(one, other) && one.address === other.address &&
    one.address !== OWN_ADDRESS && !isLoopback(one.address);
}

/** Formats a listener as in `tcp *:25`. */
export function listenerText({ protocol, address, port }: Listener): string {
  if (protocol === "unix") return address;
  return `${protocol} ${address.includes(":") ? `[${address}]` : address}:${port}`;
}

function hasSamePort(one: Listener, other: Listener): boolean {
  return one.protocol === other.protocol && one.port === other.port;
}

function isLoopback(address: string): boolean {
  return address.startsWith("127.") || address === "::1";
}
