/** Decides whether a socket conflicts with the listeners of a service. It performs no I/O. */
import { formatIp, ipBytes } from "../../base/ip.ts";
import type { Listener } from "../../os/net/listeners.ts";

const ANY_ADDRESS = "*";

/** The addresses of a node. */
export interface Addresses {
  /** The virtual IP addresses of all groups. */
  readonly virtual: readonly string[];
  /** Returns all addresses of the node's interfaces, each as ADDRESS/PREFIX. */
  present(): readonly string[];
}

/**
 * Replaces each of the node's own addresses with its subnet, in which another node has the corresponding
 * address. Link-local addresses are left out, because all interfaces share their subnet.
 */
export function portable(
  listening: Iterable<readonly [number, Listener]>,
  addresses: Addresses,
): Map<number, Listener> {
  const found = new Map<number, Listener>();
  let present: readonly string[] | undefined;
  for (const [inode, listener] of listening) {
    const { address } = listener;
    if (isLocal(listener) || address === ANY_ADDRESS || addresses.virtual.includes(address)) {
      found.set(inode, listener);
    } else if (!address.startsWith("fe80:")) {
      const own = (present ??= addresses.present()).find((it) => it.startsWith(`${address}/`));
      found.set(inode, own ? { ...listener, address: subnetOf(own) } : listener);
    }
  }
  return found;
}

/**
 * The listeners through which clients reach a service. If it has any for other machines, a port that
 * is only local serves its administration. Two instances compete for such a port, as for BIND's
 * port 953, and both work whichever gets it.
 */
export function forClients(listeners: readonly Listener[]): readonly Listener[] {
  const open = listeners.filter((each) => !isLocal(each));
  return open.length === 0
    ? listeners
    : listeners.filter((each) => open.some((other) => hasSamePort(each, other)));
}

/** Whether a socket may keep a service from binding, or may take some of its clients. */
export function overlaps(service: readonly Listener[], other: Listener): boolean {
  return forClients(service).some((each) =>
    hasSamePort(each, other) &&
    (each.address === other.address || [each.address, other.address].includes(ANY_ADDRESS))
  );
}

/**
 * Whether a socket certainly does either. A TCP port cannot normally be bound twice. Name servers do
 * share their port, and each query goes to the most specific address.
 */
export function obstructs(service: readonly Listener[], other: Listener): boolean {
  const isShared = service.some(({ protocol, port }) => protocol === "udp" && port === other.port);
  if (!isShared) return overlaps(service, other);
  return !isLocal(other) && takesClients(service, other, []);
}

/**
 * Whether bind(2) would refuse a listener of a profile because of a socket of this node, unless both
 * agree to share the port. A subnet with several own addresses is free if any of them is.
 */
export function preventsBind(wanted: Listener, socket: Listener, node: Addresses): boolean {
  if (!hasSamePort(wanted, socket)) return false;
  const families = [wanted, socket].map(familyOf);
  if (families.includes("ipv4") && families.includes("ipv6")) return false;
  if (!wanted.address.includes("/")) {
    return wanted.address === socket.address ||
      [wanted.address, socket.address].includes(ANY_ADDRESS);
  }
  const own = node.present().filter((each) => subnetOf(each) === wanted.address)
    .map((each) => each.replace(/\/.*/, "")).filter((each) => !node.virtual.includes(each));
  return own.length > 0 && own.every((each) => [each, ANY_ADDRESS].includes(socket.address));
}

/** Replaces two wildcard listeners that differ only in their family with one for both families. */
export function withJoinedFamilies(listeners: readonly Listener[]): Listener[] {
  return listeners.map((listener) => {
    const { family, ...both } = listener;
    const hasOther = listeners.some((other) =>
      other.address === ANY_ADDRESS && other.family !== family && hasSamePort(other, listener)
    );
    return hasOther ? both : listener;
  });
}

/** Whether a socket receives the clients of a service that is listening beside it. */
export function takesClients(
  service: readonly Listener[],
  other: Listener,
  virtual: readonly string[],
): boolean {
  return forClients(service).some((each) =>
    hasSamePort(each, other) &&
    (each.address === other.address ||
      each.address === ANY_ADDRESS && virtual.includes(other.address))
  );
}

/**
 * Whether a socket takes none of a service's clients, because they come from other machines and cannot
 * reach it. The clients of a service that is only local are the group's other services.
 */
export function isOutOfReach(service: readonly Listener[], other: Listener): boolean {
  return isLocal(other) && !service.every(isLocal);
}

/** Whether only programs on the same machine can reach a socket. */
export function isLocal({ protocol, address }: Listener): boolean {
  return protocol === "unix" || address.startsWith("127.") || address === "::1";
}

/** Formats a listener as in `tcp *:25`. */
export function listenerText({ protocol, address, port }: Listener): string {
  if (protocol === "unix") return address;
  return `${protocol} ${address.includes(":") ? `[${address}]` : address}:${port}`;
}

/** Undefined for both families. */
function familyOf({ address, family }: Listener): Listener["family"] {
  if (address === ANY_ADDRESS) return family;
  return address.includes(":") ? "ipv6" : "ipv4";
}

/** Whether two sockets have the same protocol and port. */
export function hasSamePort(one: Listener, other: Listener): boolean {
  return one.protocol === other.protocol && one.port === other.port;
}

function subnetOf(own: string): string {
  const [address, prefix] = own.split("/") as [string, string];
  const kept = (at: number) => Math.min(Math.max(Number(prefix) - 8 * at, 0), 8);
  return `${formatIp(ipBytes(address).map((byte, at) => byte & 0xff00 >> kept(at)))}/${prefix}`;
}
