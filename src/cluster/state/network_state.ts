/** What the core remembers about the client networks of this node and its peers. */
import type { ClientInterface, InterfaceFault } from "../../protocol/client_network.ts";
import type { EndpointReports } from "../../protocol/endpoint_reports.ts";

/** The uninterrupted period during which a local interface has had one fault or another. */
export interface InterfaceOutage {
  fault: InterfaceFault["fault"];
  since: number;
  /** Since when its heartbeat links have been down, or null if they are not. */
  silentSince: number | null;
  /** The last time at which the other nodes did not reach each other on its network either. */
  sharedAt: number;
  /** The heartbeats of the other nodes have shown that only this node is cut off. */
  isAlone: boolean;
  /** Since when only other nodes have reached a ping target, or null if that is not so. */
  pingsWorseSince: number | null;
  /** The event log has reported the outage, and must therefore report its end. */
  isLogged: boolean;
}

/** Returns an outage about which nothing is known except its beginning. */
export function createOutage(since: number): InterfaceOutage {
  return {
    fault: "silent",
    since,
    silentSince: null,
    sharedAt: -Infinity,
    isAlone: false,
    pingsWorseSince: null,
    isLogged: false,
  };
}

/** The client networks. */
export interface NetworkState {
  interfaces: readonly ClientInterface[];
  /** By the name of the local interface. */
  readonly outages: Map<string, InterfaceOutage>;
  /** By node, including this one: its last known faults. */
  readonly faults: Map<string, readonly InterfaceFault[]>;
  /** By `"NODE GROUP"`: when that peer last regained a network of the group. */
  readonly recoveredAt: Map<string, number>;
  /** This node's reports about endpoints, and when they were made. */
  endpoints: { readonly at: number; readonly groups: EndpointReports } | null;
}

/** Returns the state of an agent that has not examined its interfaces yet. */
export function createNetwork(): NetworkState {
  return {
    interfaces: [],
    outages: new Map(),
    faults: new Map(),
    recoveredAt: new Map(),
    endpoints: null,
  };
}
