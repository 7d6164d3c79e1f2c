/** The interface that a cluster must implement to be measured. */
import type { NodeName, Site } from "./site.ts";

/** A cluster manager to benchmark, together with its settings. */
export interface Contender {
  /** The name shown in the results. */
  readonly name: string;
  /** The configured failure detection timeout, in milliseconds. */
  readonly deadtime: number;
  /**
   * Whether the cluster starts and stops the service. Otherwise the service always runs on both
   * nodes.
   */
  readonly movesService: boolean;
  /** The programs that must be installed. */
  readonly needs: readonly string[];
  /** Returns the product's version as one line. */
  version(): Promise<string>;
  /**
   * Creates the cluster's files in `directory` and prepares it to run at the site, without starting
   * it.
   */
  prepare(site: Site, directory: string): Promise<Cluster>;
}

/** A contender that has been set up at a site. */
export interface Cluster {
  /** Starts everything on a node. */
  start(node: NodeName): Promise<void>;
  /** Performs the remaining setup after both nodes have started, such as starting a witness. */
  startRest(): Promise<void>;
  /** Whether `active` holds the virtual IP address and `standby` is ready to take it over. */
  ready(active: NodeName, standby: NodeName): Promise<boolean>;
  /** Performs a switchover of the address to the other node. */
  handOver(active: NodeName): Promise<void>;
  /** Brings a node back as the standby after a switchover. */
  rejoin(node: NodeName): Promise<void>;
  /** Begins to restart the node's agent, as a package upgrade would. */
  upgrade(node: NodeName): Promise<void>;
  /** The agent's processes on a node. */
  agents(node: NodeName): Promise<number[]>;
}
