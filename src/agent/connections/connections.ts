/**
 * Makes sure that the TCP clients of a virtual IP address learn of its move. A client that waits for
 * a reply sends nothing, and would otherwise wait until its next keepalive.
 *
 * - `group_connections.ts` drains and resets the connections of an address that leaves this node.
 * - `tracker.ts` lists the connections, and decides which clients have lost theirs.
 * - `connection_lists.ts` and `list_session.ts` keep the lists of all nodes.
 * - `tickler.ts` notifies the clients, with `tickle_rounds.ts` and `reset_filters.ts`.
 * - `failures.ts` remembers which of these steps fail.
 * - This file connects them to the kernel, the configuration and the event log.
 *
 * No decision of the cluster depends on any of this, and a failure never prevents a stop.
 *
 * @module
 */
import {
  type AddressKey,
  addressKey,
  type ConnectionKey,
  connectionKey,
  localAddressOf,
} from "../../base/connection_key.ts";
import { errorMessage } from "../../base/errors.ts";
import { count, formatMilliseconds, listed } from "../../base/format.ts";
import type { Config } from "../../config/types.ts";
import type { Rule } from "../../explanations/rules.ts";
import { connectionCounters } from "../../os/net/connection_counters.ts";
import { hasTrackedConnections, visitTranslated } from "../../os/net/conntrack.ts";
import type { ConnectionEnds } from "../../os/net/sockets.ts";
import { describeSockets, type TcpSocket, visitSockets } from "../../os/net/tcp_sockets.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import { shared } from "../../os/process/turns.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import { processesOf, type Starter } from "../../resource/resource_processes.ts";
import type { StatusDocument } from "../../status/types.ts";
import type { ConnectionLists } from "./connection_lists.ts";
import { Failures } from "./failures.ts";
import { addressesIn, GroupConnections } from "./group_connections.ts";
import { MAX_CONNECTIONS } from "./list_session.ts";
import { Tickler } from "./tickler.ts";
import { Tracker } from "./tracker.ts";
import { every } from "../../os/process/periodic.ts";

/** The default of `drain_timeout`, in milliseconds. */
const DRAIN_TIMEOUT = 500;
const CLOSE_TIMEOUT_MS = 1000;
const LEFTOVER_INTERVAL_MS = 5000;

interface ConnectionsPorts {
  runsElsewhere?(group: string): boolean;
  note(note: LogEvent): void;
}

/** The client connections of all virtual IP addresses of one node. */
export class Connections {
  readonly #node: string;
  readonly #ports: ConnectionsPorts;
  #config: Config;
  #groupOf = new Map<AddressKey, string>();
  readonly #groups = new Map<string, GroupConnections>();
  /** A group that is removed and added again keeps its connections, but gets a new guard. */
  readonly #starters = new Map<string, Starter>();
  readonly #work = new Set<Promise<void>>();
  readonly #failures: Failures;
  /** The addresses for the next listing, which all groups that stop together share. */
  #wanted = new Set<AddressKey>();
  readonly #listing = shared(() => this.#listWanted(), 0);
  readonly #tracker: Tracker = new Tracker({
    scan: (visit) => this.#scan(visit),
    counters: connectionCounters,
    isElsewhere: (address) => {
      const group = this.#groupOf.get(address);
      return group === undefined || this.#ports.runsElsewhere?.(group) === true;
    },
    lost: (key) => this.#tickler.add(key),
    overflowed: () => this.#failures.failed("list", `there are more than ${MAX_CONNECTIONS}`),
  });
  readonly #tickler = new Tickler({
    isOpen: (key) => this.#tracker.isOpen(key),
    sent: (address, clients) => {
      const text = `${this.#node} sent tickle ACKs for ${count(clients, "former connection")} to ` +
        `${address}, so that waiting clients reconnect`;
      this.#note("clients-notified", text, this.#groupOf.get(addressKey(address)));
    },
    completed: (address, began) => this.#failures.attempted("notify", began, address),
    failed: (address, error) => this.#failures.failed("notify", errorMessage(error), address),
  });
  readonly #endRounds = every(LEFTOVER_INTERVAL_MS, () => {
    for (const [name, group] of this.#groups) {
      group.resetLeftovers(() => this.#ports.runsElsewhere?.(name) ?? false);
    }
  });

  constructor(config: Config, node: string, ports: ConnectionsPorts) {
    this.#node = node;
    this.#ports = ports;
    this.#failures = new Failures(node, (note) => ports.note(note));
    this.follow(this.#config = config);
  }

  get lists(): ConnectionLists {
    return this.#tracker.lists;
  }

  get status(): Pick<StatusDocument, "connections"> {
    const { own, copies } = this.lists;
    const copied = copies.reduce((sum, { size }) => sum + size, 0);
    const failures = this.#failures.current();
    const behind = this.lists.behind();
    if (behind.length > 0) {
      failures.push({ step: "copy", reason: `no answer from ${listed(behind)}` });
    }
    const connections = { listed: own.size, copied, ...(failures.length > 0 && { failures }) };
    return this.#groupOf.size === 0 ? {} : { connections };
  }

  /** Applies a configuration. This must precede the stops that the configuration causes. */
  follow(config: Config): void {
    this.#config = config;
    const groups = config.cluster.resetConnections === false ? [] : config.groups;
    this.#groupOf = new Map(
      groups.flatMap(({ name, resources }) =>
        addressesIn(resources).map((address) => [addressKey(address), name])
      ),
    );
    for (const group of this.#groups.values()) group.observe();
  }

  /** The part that the runner of a group reports to. */
  of(group: string, starter: Starter): GroupConnections {
    const connections = this.#groups.get(group) ?? new GroupConnections({
      processesOf: (resource) => processesOf(resource, this.#starters.get(group)!),
      tracker: this.#tracker,
      drainTimeout: () => {
        const { resetConnections = true, drainTimeout = DRAIN_TIMEOUT } = this.#config.cluster;
        return resetConnections ? drainTimeout : null;
      },
      isConfigured: (address) => this.#groupOf.has(addressKey(address)),
      isExport: (port) => this.#config.volumes.some((volume) => volume.export.tcp?.port === port),
      socketsOf: async (addresses) => {
        for (const address of addresses) this.#wanted.add(addressKey(address));
        const found = await this.#listing();
        return ([] as TcpSocket[]).concat(
          ...addresses.map((it) => found.get(addressKey(it)) ?? []),
        );
      },
      supervise: (work) => {
        const ended = work.catch((error) => this.#failures.failed("reset", errorMessage(error)))
          .finally(() => this.#work.delete(ended));
        this.#work.add(ended);
        return ended;
      },
      reset: (addresses, connections, waited) => {
        this.#failures.attempted("reset", performance.now());
        const text = `${count(connections, "connection")} to ${listed(addresses)}`;
        const wait = waited > 0 ? ` after waiting ${formatMilliseconds(waited)} for requests` : "";
        this.#note("connections-reset", `${this.#node} reset ${text}${wait}`, group);
      },
    });
    this.#groups.set(group, connections);
    this.#starters.set(group, starter);
    return connections;
  }

  /** Notifies the clients that an NBD export had on its previous Primary. */
  notify(clients: readonly ConnectionEnds[]): void {
    try {
      for (const { local, peer } of clients) this.#tickler.add(connectionKey(local, peer));
    } catch (error) {
      this.#failures.failed("notify", errorMessage(error));
    }
  }

  /** Completes the list, which the exchange then sends for the last time. */
  async close(): Promise<void> {
    this.#endRounds();
    await waitAtMost(CLOSE_TIMEOUT_MS, Promise.all([...this.#work, this.#tracker.tick()]));
    this.#tracker.close();
    this.#tickler.close();
  }

  async #scan(visit: (key: ConnectionKey) => void): Promise<boolean> {
    const failed = (error: unknown) => (this.#failures.failed("list", errorMessage(error)), false);
    const began = performance.now();
    const isListed = await visitSockets(visit).then(() => true, failed);
    // A kernel that cannot list these must not prevent the tracking of sockets.
    if (hasTrackedConnections()) await visitTranslated(visit).catch(failed);
    this.#failures.attempted("list", began);
    return isListed;
  }

  async #listWanted(): Promise<Map<AddressKey, TcpSocket[]>> {
    const found = new Map([...this.#wanted].map((address) => [address, [] as TcpSocket[]]));
    this.#wanted = new Set();
    await describeSockets((socket) => {
      if (found.get(localAddressOf(socket.key))?.push(socket)) this.#tracker.remember(socket.key);
    });
    return found;
  }

  #note(rule: Rule, text: string, group?: string): void {
    const node = this.#node;
    this.#ports.note({ level: "info", rule, node, ...(group && { group }), text, known: {} });
  }
}
