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

/** The cluster core of one agent process. */
export interface Core {
  readonly state: ClusterState;
  /** Processes an event on the main thread. */
  dispatch(event: ClusterEvent): void;
}

/**
 * A machine's clock and main thread, as its software sees them. Components that need more extend
 * this interface.
 */
export interface Host {
  readonly world: Environment;
  readonly name: string;
  /** The time on this machine's clock, in milliseconds. */
  readonly now: number;
  /** The speed of the machine's clock relative to simulated time. */
  readonly rate: number;
  /**
   * The current agent process, or null. A timer must do nothing if this has changed since it was
   * set.
   */
  readonly agent: Core | null;
  /** Runs an action on the main thread, or queues it while that thread is paused. */
  onMain(action: () => void): void;
  /** Must be called before each effect. If a crash is due, it kills the agent and throws. */
  effect(): void;
}
