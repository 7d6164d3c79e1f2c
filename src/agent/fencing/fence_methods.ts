/**
 * Fences a node (STONITH). Each method is tried once, in the configured order, until one confirms
 * that the node is off. A command or agent that hangs is killed together with its process group.
 *
 * A command receives these environment variables: `BASCULE_FENCE_NODE` (the node to fence),
 * `BASCULE_FENCE_ACTION` (`off`: power off or power cycle), `BASCULE_CLUSTER`, and `BASCULE_NODE`
 * (the node that runs the command).
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import type { BoundedCommand, Config, FenceAgent } from "../../config/types.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { runCommand } from "../../resource/process/child.ts";
import { type AgentCall, deviceName, runAgent } from "./fence_agent.ts";
import { whyNotIsolating } from "../../config/values/fence_traits.ts";

/** The outcome of a fence. */
export interface FenceResult {
  readonly confirmed: boolean;
  readonly detail: string;
  /** Devices with `action = "reboot"` that were switched off, see {@linkcode restorePower}. */
  readonly toRestore: readonly FenceAgent[];
}

type Attempt = Omit<FenceResult, "toRestore">;

/** Fences `call.node`. `by` is the node on which this runs. It never rejects. */
export async function fenceNode(config: Config, by: string, call: AgentCall): Promise<FenceResult> {
  const methods = config.nodes.find(({ name }) => name === call.node)?.fence ?? [];
  const failures: string[] = [];
  const toRestore: FenceAgent[] = [];
  for (const method of methods) {
    if (call.signal.aborted) break;
    const { confirmed, detail } = "command" in method
      ? await runFenceCommand(method, config.cluster.name, by, call)
      : await switchOff("devices" in method ? method.devices : [method], toRestore, call);
    if (confirmed) return { confirmed, detail, toRestore };
    failures.push(detail);
  }
  const detail = failures.join("; ") || `no method is configured in nodes.${call.node}.fence`;
  return { confirmed: false, detail: detail.slice(0, 1000), toRestore };
}

/**
 * Switches devices on again, and returns the failures. An agent's own `reboot` is never used: it may
 * cycle the power without confirming that it was off, and it would not overlap across two power
 * supplies.
 */
export async function restorePower({ toRestore }: FenceResult, call: AgentCall): Promise<string[]> {
  const failures: string[] = [];
  for (const device of toRestore) {
    const { code, text } = await runAgent(device, "on", call);
    if (code !== 0) failures.push(text);
  }
  return failures;
}

async function switchOff(
  devices: readonly FenceAgent[],
  toRestore: FenceAgent[],
  call: AgentCall,
): Promise<Attempt> {
  const why = whyNotIsolating(devices);
  if (why !== null) return { confirmed: false, detail: why };
  for (const device of devices) {
    const { code, text } = await runAgent(device, "off", call);
    if (code !== 0) return { confirmed: false, detail: text };
    if (device.action === "reboot") toRestore.push(device);
  }
  const names = devices.map(deviceName).join(" and ");
  return { confirmed: true, detail: `${names} confirmed that the power is off` };
}

async function runFenceCommand(
  method: BoundedCommand,
  cluster: string,
  by: string,
  { node, signal, onLine = () => {} }: AgentCall,
): Promise<Attempt> {
  const environment = {
    BASCULE_CLUSTER: cluster,
    BASCULE_NODE: by,
    BASCULE_FENCE_NODE: node,
    BASCULE_FENCE_ACTION: "off",
  };
  try {
    const { code, text } = await withTimeout(
      method.timeout,
      (signal) => runCommand({ command: method.command, environment, onLine }, signal),
      signal,
    );
    return { confirmed: code === 0, detail: text };
  } catch (error) {
    return { confirmed: false, detail: errorMessage(error) };
  }
}
