/**
 * Follows the readings of the UPSes, begins a shutdown when the supply of this node is exhausted,
 * and decides what happens to the machine afterwards. `shutdown_plan.ts` carries the shutdown out.
 *
 * @module
 */
import type { UpsReport } from "../../../protocol/power.ts";
import { assess, isOnBattery, remember, type UpsMemory } from "../../../protocol/power_supply.ts";
import type { BatteryEnding } from "../../../protocol/shutdown_plan.ts";
import {
  type ClusterState,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import { isAlive } from "../../state/peer_state.ts";
import { createPower } from "../../state/power_state.ts";
import { dependsOn, powerOf, upsesOf } from "../conditions/power_risk.ts";
import { beginShutdown, mayBeginShutdown } from "./shutdown_plan.ts";

/** Takes the result of a poll. If it failed, the reading of a peer on the same UPS replaces it. */
export function handleUps(state: ClusterState, id: string, report: UpsReport): void {
  const { power, self: { node }, now } = state;
  const before = power.ups.get(id) ?? {};
  const reading = report.reading ?? peerReading(state, id);
  const after = remember(before, { ...report, ...(reading && { reading }) }, now);
  power.ups = new Map(power.ups).set(id, after);
  if ((before.error === undefined) === (after.error === undefined)) return;
  if (after.error === undefined) {
    return logEvent(state, "info", "ups-readable", `${node} can read UPS ${id} again`, {}, {
      node,
    });
  }
  const text = `${node} cannot read UPS ${id}: ${after.error}`;
  logEvent(state, "warning", "ups-unreadable", text, {}, { node });
}

function peerReading({ membership }: ReadonlyState, id: string): UpsReport["reading"] {
  const readings = [...membership.peers.values()].filter(isAlive).flatMap(({ heartbeat }) => {
    const { reading, error } = heartbeat?.power?.ups[id] ?? {};
    return reading !== undefined && error === undefined ? [reading] : [];
  });
  return readings.find(isOnBattery) ?? readings[0];
}

/** Updates the supply of this node, and begins a shutdown if it is exhausted. */
export function drivePower(state: ClusterState): void {
  const { config, power, self: { node }, now } = state;
  if (config.power === undefined) {
    if (power.ups.size > 0) state.power = createPower();
    return;
  }
  power.ups = new Map<string, UpsMemory>(
    upsesOf(state, node).map(({ id }) => [id, power.ups.get(id) ?? {}]),
  );
  const { supply, why } = assess(power.ups, config.power, now);
  if (supply !== power.supply) {
    if (supply === "mains" || power.supply === "mains") power.changedAt = now;
    power.supply = supply;
    requestHeartbeat(state);
    if (supply === "mains") {
      logEvent(state, "info", "on-mains", `${node} has mains power again`, {}, { node });
    } else if (supply === "battery") {
      logEvent(state, "warning", "on-battery", `${node} is running on battery`, {}, { node });
    }
  }
  if (supply !== "exhausted" || state.shutdown?.plan || !mayBeginShutdown(state)) return;
  const runs = affectedRuns(state);
  const text = `${why}, so these nodes shut down: ${Object.keys(runs).join(", ")}`;
  logEvent(state, "error", "battery-exhausted", text, {}, { node });
  beginShutdown(state, { runs, action: "battery" });
}

/**
 * The nodes that lose their power together with this one. If that takes a data node away and leaves
 * none with mains power, all nodes on battery join, so that the replicas are equal when they stop.
 */
function affectedRuns(state: ReadonlyState): Record<string, number> {
  const { self, membership, config, power } = state;
  const running = [self, ...[...membership.peers.values()].filter(isAlive)];
  const isData = ({ node }: { readonly node: string }) =>
    config.nodes.some(({ name, witness }) => name === node && !witness);
  const supplyOf = (node: string) => powerOf(state, node)?.supply ?? "mains";
  const doomed = running.filter(({ node }) =>
    supplyOf(node) === "exhausted" || dependsOn(state, node, [...power.ups.keys()])
  );
  const draining = running.filter((run) => doomed.includes(run) || supplyOf(run.node) !== "mains");
  const isOver = doomed.some(isData) && running.filter(isData).every((it) => draining.includes(it));
  return Object.fromEntries((isOver ? draining : doomed).map((it) => [it.node, it.incarnation]));
}

/** What the machine does after a shutdown for which the battery was the reason. */
export function batteryEnding(state: ReadonlyState): BatteryEnding {
  const { config, power, shutdown, membership, self } = state;
  if (config.power === undefined) return "resume";
  const planned = [...membership.peers.values()].filter(({ node, incarnation }) =>
    shutdown?.plan?.runs[node] === incarnation
  );
  const cut = planned.filter(({ heartbeat }) => heartbeat?.shutdown?.ending === "power-cycle")
    .flatMap(({ node }) => upsesOf(state, node).map(({ id }) => id));
  // A peer has already told the UPS to cut the power, which the return of the mains does not undo.
  if (dependsOn(state, self.node, cut)) return "power-cycle";
  // A node that follows a peer's plan may not have seen the outage yet.
  const isBack = power.changedAt >= (shutdown?.at ?? 0) ||
    planned.every(({ heartbeat }) => heartbeat?.power?.supply !== "exhausted");
  return power.supply === "mains" && isBack ? "resume" : config.power.action;
}
