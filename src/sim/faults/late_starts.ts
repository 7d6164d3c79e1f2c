/** Restarts agents that exit after all faults were repaired, as an administrator would. */
import type { ClusterRecord } from "../../protocol/messages.ts";
import { protocolOf } from "../../protocol/versions.ts";
import { isRetired } from "../checks/health.ts";
import type { World } from "../world.ts";

/** The cluster's current protocol version, which every agent must support. */
export function currentProtocol({ registers }: World): number {
  return protocolOf((registers.newest("cluster") ?? null) as ClusterRecord | null);
}

/** Starts every agent that is down. */
export function startAll(world: World): void {
  const protocol = currentProtocol(world);
  for (const machine of world.machines) {
    if (isRetired(world, machine)) continue;
    // The cluster may have raised its protocol version before a push added this machine.
    if (machine.isOlderThan(protocol)) {
      machine.upgrade(protocol);
      if (machine.agent !== null) machine.kill(false);
    }
    if (machine.agent === null) machine.startAfter(1);
  }
}

/**
 * Starts all stopped agents for the last time. An agent that is still shutting down, for example
 * during slow fencing, is restarted when it exits.
 */
export function startAllWhenStopped(world: World): void {
  startAll(world);
  for (const machine of world.machines) {
    const { agent } = machine;
    const look = () => {
      if (machine.agent === agent) world.schedule.after(world.options.deadtime, look);
      else if (machine.agent === null) machine.startAfter(1);
    };
    if (agent?.state.shutdown) look();
  }
}
