/** Stores what the agent has measured about this node's networks. */
import type { ClusterEvent } from "../protocol/events.ts";
import { type ClusterState, requestHeartbeat } from "./state/cluster_state.ts";

type NetworkEvent = Extract<
  ClusterEvent,
  { type: "reach" | "interfaces" | "carrier" | "endpoints" }
>;

/** Stores a measurement. The rules that depend on it are applied later in the same step. */
export function handleNetwork(state: ClusterState, event: NetworkEvent): void {
  switch (event.type) {
    case "reach":
      state.reach = event.targets;
      requestHeartbeat(state);
      return;
    case "interfaces":
      state.network.interfaces = event.interfaces;
      return;
    case "endpoints":
      state.network.endpoints = { at: state.now, groups: event.groups };
      return;
    case "carrier":
      state.fencing.hasCarrier = event.present;
      return;
  }
}
