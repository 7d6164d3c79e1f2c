/**
 * Finds the sockets that would keep a group's services from binding their ports on this node, whichever
 * program holds them. It only reports them. Stopping a copy of the service is left to `port_copies.ts`.
 */
import type { ResourceConfig } from "../../config/types.ts";
import { type Listener, listeningSockets, withFamilies } from "../../os/net/listeners.ts";
import { isUdpPortExclusive } from "../../os/net/sockets.ts";
import { cgroupNameOf } from "../../os/process/cgroup.ts";
import { socketInodesOf } from "../../os/process/open_sockets.ts";
import { allPids, identityOf } from "../../os/process/process.ts";
import { type FileUser, nameUsers, othersAmong } from "../mount/file_users.ts";
import { isClusterCgroup } from "../process/unit_mark.ts";
import {
  type Addresses,
  hasSamePort,
  isLocal,
  listenerText,
  obstructs,
  preventsBind,
} from "../profile/conflicts.ts";
import { addressesOfNode, madePortable } from "../profile/observation.ts";
import type { Profile, ServiceProfile } from "../profile/profile_types.ts";
import { hasSystemd, showProperty, unitsIn } from "../systemd/systemctl.ts";
import { excuseOf, runsProgramOf } from "./port_copies.ts";
import { isMarked } from "./starters.ts";

/** No program listens on this loopback address, so a probe there takes no packet from anyone. */
const UNUSED_ADDRESS = "127.255.255.254";

/** A group that is not running on this node. */
export interface Arrival {
  readonly profile: Profile;
  readonly resources: readonly ResourceConfig[];
  /** The virtual IP addresses of all groups. */
  readonly virtual: readonly string[];
  /** The listeners of the groups that run on this node, and would not make room for this one. */
  staying(): readonly Listener[];
}

/**
 * - `yields`: the socket is part of the service, is closed before its start, or can be shared.
 * - `cluster`: an agent has started the holder.
 */
interface Holder {
  readonly kind: "yields" | "cluster" | "foreign";
  readonly name: string;
}

/** A socket is examined once for each profile, because that visits the open files of all processes. */
const holders = new WeakMap<Profile, ReadonlyMap<number, Holder>>();

/** Describes each socket that is in the way of a service. */
export async function takenServicePorts(arrival: Arrival, signal: AbortSignal): Promise<string[]> {
  const { profile, resources, virtual } = arrival;
  const wanted = profile.services.filter(({ id }) => resources.some((each) => each.id === id))
    .flatMap((service) => service.listeners.map((listener) => ({ service, listener })))
    .filter(({ service, listener }) => isNeeded(listener, service));
  const all = await listeningSockets(new Set(wanted.map(({ listener }) => listener.protocol)));
  const suspects = [...all]
    .filter(([, { port }]) => wanted.some(({ listener }) => listener.port === port));
  const addresses = addressesOfNode(virtual);
  const current = new Map<number, Holder>();
  const found: string[] = [];
  for (const [inode, socket] of withFamilies(suspects)) {
    const { service } = wanted.find(({ listener }) => preventsBind(listener, socket, addresses)) ??
      {};
    if (service === undefined) continue;
    const holder = holders.get(profile)?.get(inode) ??
      await holderOf(inode, socket, service, arrival, signal);
    current.set(inode, holder);
    if (!remains(holder, socket, arrival, addresses)) continue;
    found.push(`${service.id}: ${listenerText(socket)} is already in use by ${holder.name}`);
  }
  holders.set(profile, current);
  return found;
}

/** Servers such as BIND and PostgreSQL start without their loopback address, and clients do not miss it. */
function isNeeded(listener: Listener, { listeners }: ServiceProfile): boolean {
  if (listener.protocol === "unix") return false;
  return !isLocal(listener) ||
    listeners.every((other) => !hasSamePort(listener, other) || isLocal(other));
}

function remains({ kind }: Holder, socket: Listener, arrival: Arrival, node: Addresses): boolean {
  if (kind !== "cluster") return kind === "foreign";
  return arrival.staying().some((listener) => preventsBind(listener, socket, node));
}

async function holderOf(
  inode: number,
  socket: Listener,
  service: ServiceProfile,
  { resources, virtual }: Arrival,
  signal: AbortSignal,
): Promise<Holder> {
  const processes = await processesWith(inode);
  const name = nameUsers(processes.slice(0, 1)) || "the kernel, the agent or another container";
  const holder = (kind: Holder["kind"]): Holder => ({ kind, name });
  const configured = resources.flatMap((each) => each.kind === "systemd" ? each.unit : []);
  const units = [...service.units, ...configured];
  if (socket.protocol === "udp" && isShareable(socket)) return holder("yields");
  for (const process of processes) {
    const { pid } = process;
    const cgroups = cgroupNameOf(pid).split("/");
    if (cgroups.some((each) => units.includes(each))) return holder("yields");
    if (isClusterCgroup(cgroups) || await isMarked(pid)) return holder("cluster");
    if (pid === 1 && await isActivator(units, socket, signal)) return holder("yields");
    if (!await runsProgramOf(service, pid)) continue;
    // The agent stops most copies, and two instances of a name server may share a port.
    const sockets = madePortable([[inode, socket]], virtual);
    const isInTheWay = sockets.values().some((each) => obstructs(service.listeners, each));
    const isSpared = await excuseOf(service, process, sockets) !== null;
    return holder(isInTheWay && isSpared ? "foreign" : "yields");
  }
  // A service of the cluster may have closed the socket during the search.
  const isOpen = (await listeningSockets([socket.protocol])).has(inode);
  return holder(isOpen ? "foreign" : "yields");
}

async function processesWith(inode: number): Promise<FileUser[]> {
  const pids: number[] = [];
  for (const identity of allPids().flatMap((pid) => identityOf(pid) ?? [])) {
    if ((await socketInodesOf([identity])).has(inode)) pids.push(identity.pid);
  }
  return othersAmong(pids);
}

/** Programs can share a UDP port by agreement, as DHCP servers on different interfaces do. */
function isShareable({ address, port, family }: Listener): boolean {
  const wildcard = address.includes(":") ? "::" : "0.0.0.0";
  const loopback = family === "ipv6" ? "::1" : UNUSED_ADDRESS;
  // Packets go to the most specific address, so the holder keeps receiving its own.
  return !isUdpPortExclusive(address === "*" ? loopback : wildcard, port);
}

/** Whether systemd listens on this port on behalf of one of these units. */
async function isActivator(
  units: readonly string[],
  { port }: Listener,
  signal: AbortSignal,
): Promise<boolean> {
  if (!hasSystemd()) return false;
  const triggers = (await showProperty("TriggeredBy", units, signal)).flatMap(unitsIn);
  const sockets = [...units, ...triggers].filter((unit) => unit.endsWith(".socket"));
  // An example value: `[::]:143 (Stream)`
  return (await showProperty("Listen", sockets, signal)).some((it) => it.includes(`:${port} (`));
}
