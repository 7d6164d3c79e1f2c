/**
 * What all that runs on a simulated machine needs of it, and of the agent that it belongs to.
 *
 * `machine.ts` holds an agent, the agent its groups and volumes, a volume its data plane. Each
 * declares what it needs of its holder, so that imports run one way. None knows a checker: they
 * tell observers.
 *
 * @module
 */
import type { ClusterState } from "../../cluster/cluster.ts";
import type { ClusterEvent } from "../../cluster/protocol/events.ts";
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
