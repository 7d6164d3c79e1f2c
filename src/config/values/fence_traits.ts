/**
 * Properties of the standard fence agents that their metadata omits. They were taken from the
 * agents' source code in Debian 12 and 13.
 */
import { basename } from "node:path";
import type { FenceAgent, FenceMethod } from "../types.ts";

/** Agents whose success does not mean that the node has stopped, with what they do instead. */
const NO_ISOLATION: readonly (readonly [RegExp, string])[] = [
  [/^heuristics_/, "only tests a condition"],
  [/^crosslink$/, "takes an unanswered ping for a node that is off"],
  [/^dummy$/, "only simulates a device"],
  [/^(scsi|mpath)$/, "only blocks access to a disk"],
  [/^(brocade|cisco_mds|ifmib|sanbox2)$/, "only disables a switch port"],
  [/^(compute|evacuate)$/, "only tells OpenStack that the node is down"],
  [/^(ack_manual|rcd_serial)$/, "cannot switch the power off"],
];
/** The seconds for which `fence_ovh` always waits after it has requested the rescue system. */
const OVH_WAIT = 150;

/** The name of a standard agent without `fence_`, or "" for another program. */
export function standardName({ agent }: FenceAgent): string {
  return /^fence_(.+)$/.exec(basename(agent))?.[1] ?? "";
}

/** If the named fence agent does not stop a node, returns a description of what it does instead. */
export function insteadOfIsolation(name: string): string | undefined {
  return NO_ISOLATION.find(([names]) => names.test(name))?.[1];
}

/** Why the success of these devices would not mean that their node has stopped, or null. */
export function whyNotIsolating(devices: readonly FenceAgent[]): string | null {
  const names = devices.map(standardName);
  if (!names.every(insteadOfIsolation)) return null;
  return `fence_${names[0]} ${insteadOfIsolation(names[0]!)}, so the node would keep running. ` +
    "Use a management controller, a PDU or a hypervisor in this fence method";
}

/** Why a method can never fence a running node, with the fix, or null. */
export function whyUnusable(method: FenceMethod): string | null {
  if ("command" in method) return null;
  const devices = "devices" in method ? method.devices : [method];
  return whyNotIsolating(devices) ?? whyTooSlow(devices);
}

function whyTooSlow(devices: readonly FenceAgent[]): string | null {
  const slow = devices.find((device) => waitOf(device) * 1000 >= device.timeout);
  if (slow === undefined) return null;
  return `${basename(slow.agent)} waits ${waitOf(slow)} s during a fence, but is killed after ` +
    `${slow.timeout / 1000} s. Increase its timeout, or reduce its delay or power_wait`;
}

/** The seconds that an agent spends waiting when it switches a running node off. */
function waitOf(device: FenceAgent): number {
  const seconds = (name: string) => Number(device.parameters[name]) || 0;
  return seconds("delay") + seconds("power_wait") + (standardName(device) === "ovh" ? OVH_WAIT : 0);
}
