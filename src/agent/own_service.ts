/** Adapts the end of `bascule shutdown` to the way in which the agent is run. */
import { isConfined } from "../config/secrets/witness_account.ts";
import { isDemoMachine } from "../os/demo_machine.ts";
import { cgroupNameOf } from "../os/process/cgroup.ts";
import { isInContainer } from "../os/process/container.ts";
import type { ShutdownAction } from "../protocol/shutdown_plan.ts";
import { afterShutdown } from "./after_shutdown.ts";
import { ownOpenRcService, stopOpenRcService } from "./openrc.ts";

/** A witness without privileges cannot ask systemd, so its drop-in acts on these exit codes. */
const CONFINED_EXIT = { stop: 80, poweroff: 81, reboot: 82 } as const;

/**
 * Carries out the action, and returns whether the agent is to start again. A container, a node of
 * the demo and the witness of one of several clusters do not own their machine, so the action
 * applies to the agent.
 */
export async function finishShutdown(action: ShutdownAction, node: string): Promise<boolean> {
  if (isInContainer() || isDemoMachine()) return action === "reboot";
  const isInstance = cgroupNameOf("self").includes("/bascule-witness@");
  if (isInstance && action === "reboot") return true;
  if (isConfined()) {
    Deno.exitCode = CONFINED_EXIT[isInstance ? "stop" : action];
    return false;
  }
  const service = ownOpenRcService();
  if (service !== undefined && action === "stop") await stopOpenRcService(service, node);
  else await afterShutdown(isInstance ? "stop" : action, node);
  return false;
}
