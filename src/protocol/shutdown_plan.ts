/** A planned shutdown, as the command and heartbeats describe it. */
import { POWER_ACTIONS } from "../config/power_types.ts";

/** What happens to a machine after its agent has stopped. */
export const SHUTDOWN_ACTIONS = ["stop", "poweroff", "reboot"] as const;

/** One of {@linkcode SHUTDOWN_ACTIONS}. */
export type ShutdownAction = (typeof SHUTDOWN_ACTIONS)[number];

/** What follows a shutdown because of a low battery. `resume`: the mains has returned meanwhile. */
export const BATTERY_ENDINGS = [...POWER_ACTIONS, "resume"] as const;

/** One of {@linkcode BATTERY_ENDINGS}. */
export type BatteryEnding = (typeof BATTERY_ENDINGS)[number];

/** The agents that are to shut down together. */
export interface ShutdownPlan {
  /**
   * The incarnation of each agent, by node. An agent that starts later is not listed, so a node that
   * has rebooted does not follow the plan of a slower node a second time.
   */
  readonly runs: Readonly<Record<string, number>>;
  /** With `battery`, each node chooses a {@linkcode BatteryEnding} when its agent exits. */
  readonly action: ShutdownAction | "battery";
}

/** The order in which the agents of a plan exit. */
export const TURN = { passive: 0, active: 1, witness: 2 } as const;

/** What the heartbeats of an agent say while it follows a plan. */
export interface StatedShutdown extends ShutdownPlan {
  /** One of {@linkcode TURN}. */
  readonly turn: number;
  /** This is the agent's last heartbeat. */
  readonly done?: boolean;
  /**
   * What the node does after its agent exits. It is sent only with `done`, and only if the action
   * is `battery`.
   */
  readonly ending?: BatteryEnding;
}
