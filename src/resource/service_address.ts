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

/** Seconds that an address outlives its agent, where the agent does not say. */
const LIFETIME = 3;
/** And at least so many when the agent restarts in place. */
export const RESTART_LIFETIME = 5;

/** What is kept where. */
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

/** The addresses that groups have had on this machine, across runs of the agent and boots. */
export interface AddressRecord {
  /** Whether it is one of them. */
  has(address: string): boolean;
  /** Durable on return. */
  add(address: string): void;
}

/** An address on an interface of this machine. */
interface Place {
  readonly entry: InterfaceAddress;
  readonly on: NetworkInterface;
}

/** Whole seconds, 2 or more, from what the agent says. */
export function lifetimeOf(seconds = LIFETIME): number {
  return Math.max(2, Math.ceil(seconds));
}

/** Whether this address is on this interface, whatever its prefix. */
export function addressPresent(address: string, interfaceIndex: number): boolean {
  return listAddresses(address).some((entry) => entry.interfaceIndex === interfaceIndex);
}

function isAgents({ validLifetime }: InterfaceAddress, lifetime: number): boolean {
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

/** What was there when an address was put up or renewed. */
export interface Before {
  /** It was on its interface. */
  readonly present: boolean;
  /** Interfaces that had it by somebody else's will; it is the cluster's now. */
  readonly adopted: readonly string[];
}

/** Puts it there for so many seconds, or renews it. Throws an OsError. */
export function putAddress(kept: KeptAddress, lifetime: number): Before {
  const { address, prefix, on } = kept;
  const entries = listAddresses(address);
  const here = entries.filter(({ interfaceIndex }) => interfaceIndex === on.index);
  const present = here.length > 0;
  const isStrange = (entry: InterfaceAddress) => !isAgents(entry, lifetime);
  // What stands on the loopback harms nobody, and the machine may need it.
  if (on.loopback && here.some(isStrange)) return { present, adopted: [] };
  const strange = placesOf(entries.filter(isStrange), kept.zone).filter((place) =>
    !place.on.loopback
  );
  // Also when no agent is left to take it away, and its lifetime ends, it has to go alone.
  if (!here.some((entry) => entry.secondary && entry.prefix === prefix)) keepOthers(on, address);
  if (isBeforeOwn(kept, lifetime, here)) deleteAddress(on.index, address, prefix);
  // The kernel takes the newest IPv6 address of a network for connections that go out, unless it is deprecated:
  // those of the node itself, replication among them, would break when the address moves.
  const isIpv6 = address.includes(":");
  const lifetimes = { validLifetime: lifetime, ...(isIpv6 && { preferredLifetime: 0 }) };
  addAddress(on.index, address, prefix, { ...lifetimes, label: kept.label, metric: kept.metric });
  for (const { entry, on: its } of strange) {
    if (its.index !== on.index || entry.prefix !== prefix) remove(its, address, entry.prefix);
  }
  return { present, adopted: strange.map(({ on }) => on.name) };
}

/**
 * Whether a restart of the network has put it before the machine's own address of the same network: connections
 * of the machine would go out from one that moves.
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
      !isAgents(entry, lifetime)
    );
}

/** Takes it from its interface, and nothing else. Throws an OsError. */
export function takeAddress({ address, prefix, on }: KeptAddress, lifetime: number): void {
  const isOurs = (entry: InterfaceAddress) =>
    entry.interfaceIndex === on.index && isAgents(entry, lifetime);
  if (!on.loopback || listAddresses(address).some(isOurs)) remove(on, address, prefix);
}

function remove(on: NetworkInterface, address: string, prefix: number): boolean {
  keepOthers(on, address);
  return deleteAddress(on.index, address, prefix);
}

/** Makes sure that a later removal of this address removes no other address. Throws an OsError. */
export function keepNeighbours(address: string): void {
  for (const { on } of placesOf(listAddresses(address))) if (!on.loopback) keepOthers(on, address);
}

/** When this address goes the others of its network stay. */
function keepOthers(on: NetworkInterface, address: string): void {
  if (address.includes(":")) return;
  try {
    promoteSecondaries(on.index);
  } catch {
    // Whatever keeps the others from staying, this one has to come and go; an interface that is gone shows then.
  }
}

/** Interfaces that have it by somebody else's will. On the loopback it may stand, as for direct routing. */
export function strangePlaces(address: string, lifetime: number, zone?: string): string[] {
  const found = placesOf(
    listAddresses(address).filter((entry) => !isAgents(entry, lifetime)),
    zone,
  );
  return found.filter(({ on }) => !on.loopback).map(({ on }) => on.name);
}

/**
 * Takes away what an earlier run left of an address, or what a boot has brought back though it is the cluster's;
 * gives the names of the interfaces. Throws an OsError.
 */
export function sweepAddress(
  address: string,
  lifetime: number,
  record?: AddressRecord,
  zone?: string,
): string[] {
  const isOurs = record?.has(address) ?? false;
  const left = placesOf(listAddresses(address), zone).filter(({ entry, on }) =>
    isAgents(entry, lifetime) || isOurs && !on.loopback
  );
  return left.filter(({ entry, on }) => remove(on, address, entry.prefix)).map(({ on }) => on.name);
}
