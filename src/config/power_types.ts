/** The types of `[power]`. Durations are milliseconds. */

/** What a node does when its agent has stopped because of a low battery. */
export const POWER_ACTIONS = ["poweroff", "power-cycle", "wait"] as const;

/** A UPS that an upsd serves. */
export interface UpsConfig {
  /**
   * Identifies the UPS on all nodes that share it. A loopback address is replaced by the node's
   * name.
   */
  readonly id: string;
  readonly name: string;
  readonly host: string;
  readonly port: number;
}

/** The settings in `[power]`. */
export interface PowerConfig {
  /** The UPSs of each node, one per power supply. A node without an entry has no UPS. */
  readonly ups: Readonly<Record<string, readonly UpsConfig[]>>;
  /** The user name for logging in to upsd. It is not needed for reading the state of a UPS. */
  readonly user?: string;
  readonly passwordFile?: string;
  readonly pollInterval: number;
  /** How long a UPS that was last seen on battery may be unreadable before it counts as empty. */
  readonly unreachableTimeout: number;
  /** How long a change between mains and battery must last before a group moves because of it. */
  readonly moveAfter: number;
  /** The minimum battery charge in percent. A lower charge causes a shutdown. */
  readonly shutdownCharge: number;
  /** A shorter remaining time causes a shutdown. */
  readonly shutdownRuntime: number;
  readonly action: typeof POWER_ACTIONS[number];
  /** The instant command that cuts the power and restores it when there is mains power. */
  readonly powerCycleCommand: string;
}
