/**
 * Adds and removes virtual IP addresses without affecting a machine's other addresses.
 *
 * The agent gives its addresses a lifetime of a few seconds, so the kernel's own data identifies
 * the addresses that a killed agent left behind. An address with a longer lifetime was configured
 * by something else, and the agent does not remove it at startup. However, once a group has used an
 * address on this node, that address is recorded as the cluster's. If the machine adds it again at
 * boot, when another node may have it, the agent removes it.
 */

import {
  addAddress,
  deleteAddress,
  type InterfaceAddress,
  listAddresses,
  listInterfaces,
  type NetworkInterface,
  promoteSecondaries,
} from "../os/net/netlink.ts";

/** The default number of seconds for which an address survives its agent. */
const LIFETIME = 3;
/** The minimum lifetime of an address during a restart in place, in seconds. */
export const RESTART_LIFETIME = 5;

/** A virtual IP address and its interface. */
export interface KeptAddress {
  readonly address: string;
  readonly prefix: number;
  readonly on: NetworkInterface;
  /** The interface that identifies a link-local address. With a virtual MAC address, the parent of `on`. */
  readonly zone?: string | undefined;
  readonly label?: string | undefined;
  /** The metric of the route to its network. */
  readonly metric?: number | undefined;
}

/**
 * The addresses that groups have used on this machine. The record survives agent restarts and
 * reboots.
 */
export interface AddressRecord {
  has(address: string): boolean;
  /** Records an address. It may be written to disk in the background. */
  add(address: string): void;
}

/** An address on an interface of this machine. */
interface Place {
  readonly entry: InterfaceAddress;
  readonly on: NetworkInterface;
}

/** Rounds a lifetime up to whole seconds, with a minimum of 2. */
export function lifetimeOf(seconds = LIFETIME): number {
  return Math.max(2, Math.ceil(seconds));
}

/**
 * The kernel looks for expired addresses once a second, and rounds that time up by a quarter of a
 * second at most. It thus removes an address up to this many milliseconds late, or this long after
 * the last renewal if the lifetime is one second.
 */
export const EXPIRY_DELAY_MS = 1_250;

/** The longest lifetime up to `most` seconds that ends within `left` ms, but at least one second. */
export function lifetimeWithin(left: number, most: number): number {
  return Math.max(1, Math.min(most, Math.floor((left - EXPIRY_DELAY_MS) / 1_000)));
}

/** Whether this address is on this interface, whatever its prefix. */
export function addressPresent(address: string, interfaceIndex: number): boolean {
  return listAddresses(address).some((entry) => entry.interfaceIndex === interfaceIndex);
}

function wasAddedByAgent({ validLifetime }: InterfaceAddress, lifetime: number): boolean {
  return validLifetime <= Math.max(lifetime, RESTART_LIFETIME);
}

/** Outside its `zone`, the same link-local address is a different address. */
function placesOf(entries: readonly InterfaceAddress[], zone?: string): Place[] {
  if (entries.length === 0) return [];
  const interfaces = new Map(listInterfaces().map((each) => [each.index, each]));
  return entries.flatMap((entry) => {
    const on = interfaces.get(entry.interfaceIndex);
    return on === undefined || zone !== undefined && on.name !== zone ? [] : [{ entry, on }];
  });
}

/** The state of an address before it was added or renewed. */
export interface Before {
  /** Whether the address was already on its interface. */
  readonly present: boolean;
  /**
   * The interfaces on which something other than the agent had configured the address. The cluster
   * now manages it.
   */
  readonly adopted: readonly string[];
}

/**
 * Adds or renews an address with a lifetime in seconds. It may have been added with the `former`
 * lifetime. Throws an OsError on failure.
 */
export function putVirtualIp(kept: KeptAddress, lifetime: number, former = 0): Before {
  const { address, prefix, on } = kept;
  const entries = listAddresses(address);
  const here = entries.filter(({ interfaceIndex }) => interfaceIndex === on.index);
  const present = here.length > 0;
  const isForeign = (entry: InterfaceAddress) =>
    !wasAddedByAgent(entry, Math.max(lifetime, former));
  // Leave an existing loopback address alone. It is harmless, and the machine may need it.
  if (on.loopback && here.some(isForeign)) return { present, adopted: [] };
  const foreign = placesOf(entries.filter(isForeign), kept.zone).filter((place) =>
    !place.on.loopback
  );
  // Protect the other addresses now, because this one may expire when no agent is running.
  if (!here.some((entry) => entry.secondary && entry.prefix === prefix)) keepOthers(on, address);
  if (isBeforeOwn(kept, Math.max(lifetime, former), here)) deleteAddress(on.index, address, prefix);
  // Add IPv6 addresses as deprecated. Otherwise the kernel would use the newest one as the source
  // of the node's own connections, including replication, and those would break when the address
  // moves.
  const isIpv6 = address.includes(":");
  const lifetimes = { validLifetime: lifetime, ...(isIpv6 && { preferredLifetime: 0 }) };
  addAddress(on.index, address, prefix, { ...lifetimes, label: kept.label, metric: kept.metric });
  for (const { entry, on: its } of foreign) {
    if (its.index !== on.index || entry.prefix !== prefix) remove(its, address, entry.prefix);
  }
  return { present, adopted: foreign.map(({ on }) => on.name) };
}

/**
 * Whether a network restart has made the virtual IP address primary, ahead of the machine's own
 * address in that subnet. Outgoing connections would then use an address that can move.
 */
function isBeforeOwn(
  { address, prefix, on }: KeptAddress,
  lifetime: number,
  here: readonly InterfaceAddress[],
): boolean {
  const isFirst = here.some((entry) =>
    entry.family === 4 && entry.prefix === prefix && !entry.secondary
  );
  return isFirst &&
    listAddresses(address, prefix).some((entry) =>
      entry.interfaceIndex === on.index && entry.prefix === prefix && entry.secondary &&
      !wasAddedByAgent(entry, lifetime)
    );
}

/**
 * Removes the address from its interface without affecting other addresses. Throws an OsError on
 * failure.
 */
export function removeVirtualIp(kept: KeptAddress, lifetime: number, record?: AddressRecord): void {
  const { address, prefix, on, zone } = kept;
  const isOurs = (entry: InterfaceAddress) =>
    entry.interfaceIndex === on.index && wasAddedByAgent(entry, lifetime);
  if (on.loopback && !listAddresses(address).some(isOurs)) return;
  // The address may have moved to a new interface, such as a bridge or one with the old name.
  if (!remove(on, address, prefix)) sweepAddress(address, lifetime, record, zone);
}

function remove(on: NetworkInterface, address: string, prefix: number): boolean {
  keepOthers(on, address);
  return deleteAddress(on.index, address, prefix);
}

/** Makes sure that a later removal of this address removes no other address. Throws an OsError. */
export function keepNeighbours(address: string): void {
  for (const { on } of placesOf(listAddresses(address))) if (!on.loopback) keepOthers(on, address);
}

/** Enables promote_secondaries, so that removing this address keeps the others in its subnet. */
function keepOthers(on: NetworkInterface, address: string): void {
  if (address.includes(":")) return;
  try {
    promoteSecondaries(on.index);
  } catch {
    // The address must be added or removed even if this fails. A missing interface is reported
    // then.
  }
}

/**
 * The interfaces on which something other than an agent has configured the address. The loopback
 * interface is allowed, as for direct routing.
 */
export function interfacesConfiguredWith(
  address: string,
  lifetime: number,
  zone?: string,
): string[] {
  const found = placesOf(
    listAddresses(address).filter((entry) => !wasAddedByAgent(entry, lifetime)),
    zone,
  );
  return found.filter(({ on }) => !on.loopback).map(({ on }) => on.name);
}

/**
 * Removes an address that a previous agent process left, or a cluster address that the boot has
 * added again. Returns the names of the affected interfaces. Throws an OsError on failure.
 */
export function sweepAddress(
  address: string,
  lifetime: number,
  record?: AddressRecord,
  zone?: string,
): string[] {
  const isOurs = record?.has(address) ?? false;
  const left = placesOf(listAddresses(address), zone).filter(({ entry, on }) =>
    wasAddedByAgent(entry, lifetime) || isOurs && !on.loopback
  );
  return left.filter(({ entry, on }) => remove(on, address, entry.prefix)).map(({ on }) => on.name);
}
