/** Reports the power supply of each node, for heartbeats and for the placement of groups. */
import type { UpsConfig } from "../../../config/power_types.ts";
import { POWER_RISK, type StatedPower } from "../../../protocol/power.ts";
import type { ReadonlyState } from "../../state/cluster_state.ts";

/** The UPSes of a node in the running configuration. */
export function upsesOf({ config: { power } }: ReadonlyState, node: string): readonly UpsConfig[] {
  return power !== undefined && Object.hasOwn(power.ups, node) ? power.ups[node]! : [];
}

/** Whether a node has a UPS, and all its UPSes are among those with these ids. */
export function dependsOn(state: ReadonlyState, node: string, ids: readonly string[]): boolean {
  const own = upsesOf(state, node);
  return own.length > 0 && own.every(({ id }) => ids.includes(id));
}

/** The supply of a node as it last reported it, or undefined if it has no UPS. */
export function powerOf(state: ReadonlyState, node: string): StatedPower | undefined {
  const { self, membership, config, power, now } = state;
  if (node !== self.node) return membership.peers.get(node)?.heartbeat?.power;
  if (config.power === undefined || power.ups.size === 0) return undefined;
  const ups = [...power.ups].map(([id, { readAt: _read, forcedAt: _forced, ...report }]) =>
    [id, report] as const
  );
  return {
    supply: power.supply,
    ...(now - power.changedAt < config.power.moveAfter && { recent: true }),
    ups: Object.fromEntries(ups),
  };
}

/** One of {@linkcode POWER_RISK}. */
export function powerRisk(state: ReadonlyState, node: string): number {
  const { config, self } = state;
  if (config.power === undefined) return POWER_RISK.none;
  const ids = (name: string) => upsesOf(state, name).map(({ id }) => id).sort().join();
  // Nodes on the same UPS poll it at different moments, which must not make one of them better.
  const stated = powerOf(state, ids(node) === ids(self.node) ? self.node : node);
  const { supply = "mains", recent = false } = stated ?? {};
  if (recent && supply !== "exhausted") return POWER_RISK.unsteady;
  return supply === "mains" ? POWER_RISK.none : POWER_RISK.draining;
}
