/**
 * The interface that everything on a simulated machine needs from the machine and its agent.
 *
 * A machine (`machine.ts`) contains an agent, an agent contains groups and volumes, and a volume
 * contains a data plane. Each part declares what it needs from its container, so imports go in one
 * direction. No part depends on a checker; they notify observers instead.
 *
 * @module
 */
import type { ClusterState } from "../../cluster/cluster.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import type { Environment } from "../ground/environment.ts";

/** The cluster core of one run of an agent. */
export interface Core {
  readonly state: ClusterState;
  /** Takes an event on the main thread. */
  dispatch(event: ClusterEvent): void;
}

/** A machine from within: its clock and its main thread. A part that needs more extends it. */
export interface Host {
  readonly world: Environment;
  readonly name: string;
  /** This machine's clock, milliseconds. */
  readonly now: number;
  /** How fast that clock runs against the world's. */
  readonly rate: number;
  /**
   * The present run; null: none. A timer that finds another one than it was set in does nothing.
   */
  readonly agent: Core | null;
  /** Something happens to the main thread. */
  onMain(action: () => void): void;
  /** To be called before each effect: the agent may be killed here, and then it throws. */
  effect(): void;
}
