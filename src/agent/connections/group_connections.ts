/** Follows the addresses of one group, and ends their connections when the addresses leave the node. */
import { addressKey, localPortOf } from "../../base/connection_key.ts";
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { listAddresses } from "../../os/net/netlink.ts";
import { postponeConnections } from "../../os/net/syn_filter.ts";
import { resetSockets, type TcpSocket } from "../../os/net/tcp_sockets.ts";
import { socketInodesOf } from "../../os/process/open_sockets.ts";
import type { ProcessIdentity } from "../../os/process/process.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import { addressesOf } from "../../resource/resource_addresses.ts";
import type { ClientConnections } from "../../resource/runner/group_ports.ts";
import type { GroupView } from "../../resource/runner/group_view.ts";
import type { Tracker } from "./tracker.ts";

/** The interval at which requests in progress are checked, in milliseconds. */
const POLL = 10;
/** The most milliseconds for which listing and resetting may delay a stop, besides the drain. */
const PATIENCE = 2000;
/** A search that will probably find nothing waits this many milliseconds for the switchover. */
const AFTER_SWITCHOVER = 100;

/** The interval at which a restart is checked for services that wait, in milliseconds. */
const RESTART_POLL = 250;

/** What the addresses of a group need from the agent. */
export interface ConnectionsHost {
  readonly tracker: Pick<Tracker, "setState" | "hasNone">;
  /** The limit in milliseconds, or null if connections are to be left alone. */
  drainTimeout(): number | null;
  /** Whether the running configuration still gives the group this address. */
  isConfigured(address: string): boolean;
  /** An NBD export ends its connections itself, after it has answered their requests. */
  isExport(port: number): boolean;
  processesOf(resource: string): Promise<ProcessIdentity[]>;
  /** Lists the sockets of addresses, and adds them to this node's list. */
  socketsOf(addresses: readonly string[]): Promise<TcpSocket[]>;
  /** Reports a failure of the work, and keeps the agent from exiting before the work has ended. */
  supervise(work: Promise<void>): Promise<void>;
  reset(addresses: readonly string[], connections: number, waited: number): void;
}

/** The time from the beginning of a drain until its addresses have been removed. */
interface Departure {
  readonly addresses: readonly string[];
  /** Present if the addresses had connections. Resolves to the function that removes the filter. */
  filter?: Promise<(() => Promise<void>) | null>;
  waited: number;
}

/** See {@linkcode ClientConnections}. */
export class GroupConnections implements ClientConnections {
  readonly #host: ConnectionsHost;
  /** The addresses that this node has had since their connections were last ended. */
  readonly #used = new Set<string>();
  #departure: Departure | null = null;
  /** Whether the group is not serving anyway, so that a drain would only prolong the outage. */
  #isImpaired = false;
  /** Whether the previous agent process may have left connections. */
  #hasLeftovers = true;
  #isWatchingRestart = false;
  #view: GroupView | undefined;

  constructor(host: ConnectionsHost) {
    this.#host = host;
  }

  /** Without an argument, applies a new configuration to the last state. */
  observe(view = this.#view): void {
    if (view === undefined) return;
    const { resources, states, isWanted, isSteady, isSuspended } = this.#view = view;
    this.#isImpaired = isSuspended || states.includes("failed") ||
      (isWanted ? !isSteady : this.#isImpaired);
    const isOn = this.#host.drainTimeout() !== null;
    const held = isOn ? addressesIn(resources.filter((_, at) => states[at] !== "stopped")) : [];
    const state = isSteady && !isSuspended ? "serving" : "held";
    this.#hasLeftovers &&= held.length === 0;
    for (const address of held) this.#used.add(address);
    for (const address of this.#used) {
      this.#host.tracker.setState(addressKey(address), held.includes(address) ? state : "absent");
      if (held.includes(address) || !this.#leaves(address)) continue;
      this.#used.delete(address);
      if (isOn) void this.#host.supervise(this.#resetRemainder(address));
    }
    const isOver = !this.#departure?.addresses.some((each) => held.includes(each));
    if (isOver || !states.includes("stopping")) this.#endDeparture();
  }

  beforeStop(
    view: GroupView,
    index: number,
    signal: AbortSignal,
    extend: (milliseconds: number) => void,
  ): Promise<void> | null {
    this.observe(view);
    const { resources } = view;
    const returns = (address: string) => this.#used.has(address) && !this.#leaves(address);
    if (addressesIn([resources[index]!]).some(returns)) {
      this.#beforeRestart();
      return null;
    }
    const leaving = [...this.#used].filter((address) => this.#leaves(address));
    const own = addressesIn([resources[index]!]).filter((address) => leaving.includes(address));
    // If the addresses precede all services, requests must finish before the last service stops.
    const isLastService = !view.isWanted && index === resources.findIndex(isService);
    if (own.length === 0 && !isLastService || leaving.length === 0) return null;
    if (this.#departure ? !this.#departure.filter : this.#host.tracker.hasNone()) return null;
    // A guest that has migrated is paused until the stop has ended.
    const migrates = resources.some((each) => each.kind === "vm" && each.migration);
    const timeout = this.#host.drainTimeout();
    if (timeout === null) return null;
    const limit = this.#isImpaired || migrates ? 0 : timeout;
    extend(limit + PATIENCE);
    return withTimeout(limit + PATIENCE, (ended) =>
      new Promise((resolve) => {
        ended.addEventListener("abort", () => resolve());
        this.#host.supervise(this.#depart(leaving, own, limit, ended)).then(resolve);
      }), signal);
  }

  /** An agent that crashes resets nothing, so its successor does that once the group has moved. */
  resetLeftovers(runsElsewhere: () => boolean): void {
    if (!this.#hasLeftovers || this.#host.drainTimeout() === null || !runsElsewhere()) return;
    this.#hasLeftovers = false;
    for (const address of addressesIn(this.#view?.resources ?? [])) {
      void this.#host.supervise(this.#resetRemainder(address));
    }
  }

  #beforeRestart(): void {
    if (this.#isWatchingRestart || this.#host.tracker.hasNone()) return;
    this.#isWatchingRestart = true;
    this.#host.supervise(this.#watchRestart()).then(() => this.#isWatchingRestart = false);
  }

  /**
   * A service that stops after its address may wait for clients that are cut off. Only the sockets of
   * its own processes are reset, because the connections to other services survive the restart.
   */
  async #watchRestart(): Promise<void> {
    for (;;) {
      await pause(RESTART_POLL);
      const { isWanted, resources, states } = this.#view!;
      const stopping = resources[states.indexOf("stopping")];
      if (!isWanted || stopping === undefined) return;
      const isAbsent = (address: string) => listAddresses(address).length === 0;
      const absent = [...this.#used].filter(isAbsent);
      const sockets = isService(stopping) && absent.length > 0 ? await this.#socketsOf(absent) : [];
      if (sockets.length === 0) continue;
      const inodes = await socketInodesOf(await this.#host.processesOf(stopping.id));
      const own = sockets.filter(({ inode }) => inodes.has(inode));
      // The service may have been started again during the search.
      if (own.length === 0 || !absent.every(isAbsent)) continue;
      await resetSockets(own);
      this.#host.reset(absent, own.length, 0);
    }
  }

  /** An address that is only being restarted returns, and connections to other services survive. */
  #leaves(address: string): boolean {
    return !this.#view!.isWanted || !this.#host.isConfigured(address);
  }

  async #depart(
    leaving: readonly string[],
    own: readonly string[],
    limit: number,
    ended: AbortSignal,
  ): Promise<void> {
    const isFirst = this.#departure === null;
    // An address that is also on another interface stays, as with LVS direct routing.
    const departure = this.#departure ??= {
      addresses: leaving.filter((address) => listAddresses(address).length === 1),
      waited: 0,
    };
    if (isFirst) await this.#drain(departure, limit, ended);
    const addresses = own.filter((address) => departure.addresses.includes(address));
    if (!departure.filter || addresses.length === 0) return;
    const sockets = await this.#socketsOf(addresses);
    if (ended.aborted) return;
    await resetSockets(sockets);
    if (sockets.length > 0) this.#host.reset(addresses, sockets.length, departure.waited);
  }

  /**
   * The kernel cannot tell whether a request has been answered. For example, a TLS server sends its
   * session tickets after the request. Every client that has sent data within the limit is therefore
   * awaited. Any other client is idle, or its request is not short.
   */
  async #drain(departure: Departure, limit: number, ended: AbortSignal): Promise<void> {
    const [{ addresses }, began] = [departure, performance.now()];
    if ((await this.#socketsOf(addresses)).length === 0 || this.#departure !== departure) return;
    // Without the filter, requests that begin during the drain may be interrupted.
    await (departure.filter = postponeConnections(addresses).catch(() => null));
    while (performance.now() - began < limit && !ended.aborted && !this.#isImpaired) {
      if ((await this.#socketsOf(addresses)).every(({ silentFor }) => silentFor >= limit)) return;
      await pause(POLL, ended);
      departure.waited = performance.now() - began;
    }
  }

  async #socketsOf(addresses: readonly string[]): Promise<TcpSocket[]> {
    const sockets = await this.#host.socketsOf(addresses);
    return sockets.filter(({ key }) => !this.#host.isExport(localPortOf(key)));
  }

  #endDeparture(): void {
    const filter = this.#departure?.filter;
    this.#departure = null;
    if (filter) void this.#host.supervise(filter.then((remove) => remove?.()));
  }

  /**
   * Ends the connections that the address still had when it was removed, so that no service waits for
   * them. Their clients cannot be reached any more, and are notified by the next active node.
   */
  async #resetRemainder(address: string): Promise<void> {
    if (!this.#departure?.filter) await pause(AFTER_SWITCHOVER);
    const sockets = await this.#socketsOf([address]);
    if (!this.#used.has(address) && listAddresses(address).length === 0) {
      await resetSockets(sockets);
    }
  }
}

/** The virtual IP addresses that these resources add. */
export function addressesIn(resources: readonly ResourceConfig[]): string[] {
  return resources.flatMap(addressesOf).map(({ address }) => address);
}

function isService(resource: ResourceConfig): boolean {
  return runsPrograms(resource) && addressesOf(resource).length === 0;
}
