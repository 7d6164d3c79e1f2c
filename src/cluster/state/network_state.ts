/** What the core remembers about the client networks of this node and its peers. */
import type { ClientInterface, InterfaceFault } from "../protocol/client_network.ts";
import type { EndpointReports } from "../protocol/endpoint_reports.ts";

/** The uninterrupted period during which a local interface has had one fault or another. */
export interface InterfaceOutage {
  fault: InterfaceFault["fault"];
  readonly since: number;
  /** Since when its heartbeat links have been down, or null if they are not. */
  silentSince: number | null;
  /** The last time at which the other nodes did not reach each other on its network either. */
  sharedAt: number;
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
