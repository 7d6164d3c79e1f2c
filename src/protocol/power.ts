/** The state of a node's power supply, as events and heartbeats describe it. */

/** `exhausted`: every UPS of the node is nearly empty, or is about to be switched off. */
export const SUPPLIES = ["mains", "battery", "exhausted"] as const;

/** One of {@linkcode SUPPLIES}. */
export type Supply = typeof SUPPLIES[number];

/** The variables of a UPS that decisions depend on. */
export interface UpsReading {
  /** NUT's `ups.status`, such as `OB LB`. */
  readonly status: string;
  /** Percent. Absent if the UPS does not report it. */
  readonly charge?: number;
  /** Seconds that the battery would last. Absent if the UPS does not report it. */
  readonly runtime?: number;
}

/** What a node knows about one UPS. */
export interface UpsReport {
  /** The latest reading. It is absent if the latest poll failed and no earlier one is known. */
  readonly reading?: UpsReading;
  /** Why the node's latest poll failed. */
  readonly error?: string;
  /** A fault that does not prevent readings, such as a refused login. */
  readonly warning?: string;
}

/** What the heartbeats of a node with a UPS say. */
export interface StatedPower {
  readonly supply: Supply;
  /** The supply has changed between mains and battery within `move_after`. */
  readonly recent?: boolean;
  /** The report on each UPS, by its id. */
  readonly ups: Readonly<Record<string, UpsReport>>;
}

/**
 * How strongly placement avoids a node because of its power supply. Running groups are moved away
 * only from a `draining` node.
 */
export const POWER_RISK = { none: 0, unsteady: 1, draining: 2 } as const;
