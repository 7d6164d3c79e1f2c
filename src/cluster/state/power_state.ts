/** What a node keeps about its own power supply. */
import type { UpsMemory } from "../../protocol/power_supply.ts";
import type { Supply } from "../../protocol/power.ts";

/** The supply of this node. */
export interface PowerState {
  /** By id: the UPSes of this node. */
  ups: ReadonlyMap<string, UpsMemory>;
  supply: Supply;
  /** When the supply last changed between mains and battery. */
  changedAt: number;
}

/** The state before the first reading. */
export function createPower(): PowerState {
  return { ups: new Map(), supply: "mains", changedAt: -Infinity };
}
