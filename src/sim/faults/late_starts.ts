/** Restarts agents that exit after all faults were repaired, as an administrator would. */
import type { ClusterRecord } from "../../protocol/messages.ts";
import { protocolOf } from "../../protocol/versions.ts";
import { isRetired } from "../checks/health.ts";
import type { World } from "../world.ts";

/** The version of the protocol that every program has to speak. */
export function protocolInForce({ registers }: World): number {
  return protocolOf((registers.newest("cluster") ?? null) as ClusterRecord | null);
}

/** Starts every agent that is down. */
export function startAll(world: World): void {
  const inForce = protocolInForce(world);
  for (const machine of world.machines) {
    if (isRetired(world, machine)) continue;
    // The protocol may have been raised since, without a machine that a later push names.
    if (machine.isOlderThan(inForce)) {
      machine.upgrade(inForce);
      if (machine.agent !== null) machine.kill(false);
    }
    if (machine.agent === null) machine.startAfter(1);
  }
}

/** The last look. A stop may outlast it, as one that waits for a slow fence does. */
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
