/** The fence devices of the old cluster, before they are assigned to nodes. */

import type { Item } from "../tree/item.ts";
import { insteadOfIsolation } from "../../config/values/fence_traits.ts";

/** A fence agent with everything that it needs to switch off one node. */
export interface AgentDraft {
  /** The name without `fence_`, or a path. */
  readonly agent: string;
  readonly parameters: ReadonlyMap<string, string>;
  /** The parameters whose values are in files, with the paths of these files. */
  readonly files: ReadonlyMap<string, string>;
  readonly action?: "off" | "reboot" | undefined;
  /** The timeout of the fence agent, in milliseconds. */
  readonly timeout?: number | undefined;
  readonly monitorInterval?: number | undefined;
}

/** The agents that must all succeed to fence a node. */
export type MethodDraft = readonly AgentDraft[];

/** One device, which may control several nodes. */
export interface Device extends AgentDraft {
  readonly id: string;
  readonly source: Item;
  /** The nodes that it is declared for, each with the name by which the device knows it. */
  readonly hosts: ReadonlyMap<string, string>;
  /** The parameter that receives that name, if there is one. */
  readonly hostParameter: string | undefined;
  /** Whether the device always switches the same machine, whichever node it is asked to fence. */
  readonly isFixed: boolean;
}

/** One level of Pacemaker's fencing topology. */
export interface Level {
  readonly source: Item;
  /** The name of a node, or a pattern for names. It is undefined if it cannot be translated. */
  readonly target: string | RegExp | undefined;
  readonly index: number;
  readonly ids: readonly string[];
}

/** Agents that wait for the node to reset itself, or that depend on the old cluster software. */
const NO_POWER = /^(sbd|watchdog|sanlock|kdump|manual|legacy)$/;
/** Agents for the management controller of one machine. They need no outlet or machine name. */
const CONTROLLER =
  /^(alom|amt(_ws)?|i?drac|ilo\d?(_ssh)?|ilo_mp|imm|ipmilan(plus)?|redfish|rs[ab])$/;

/** Whether an agent can confirm that the power of a machine is off. */
export function cutsPower(agent: string): boolean {
  return !NO_POWER.test(agent) && insteadOfIsolation(agent) === undefined;
}

/** Whether the address of the agent's device determines the machine. */
export function isController(agent: string): boolean {
  return CONTROLLER.test(agent);
}

/** The reason for a device that does not cut the power. */
export const NOT_POWER = "bascule accepts only a fence that confirms that the power is off, and " +
  "this device cannot do that. Give each data node a fence for its management controller, PDU " +
  "or hypervisor (option --fence-agent), or use a witness if the nodes share no disk";

/** The reason for a cluster-glue plugin other than `external/ipmi`. */
export const NO_EQUIVALENT =
  "no fence agent is an exact equivalent of this STONITH plugin. Choose " +
  "an agent for the device from the package fence-agents (option --fence-agent)";

/**
 * Translates the cluster-glue plugin `external/ipmi`, which calls ipmitool as `fence_ipmilan` does.
 * `take` returns the value of a parameter. The result is a reason if there is no translation.
 */
export function ipmiPlugin(
  take: (name: string) => string | undefined,
): string | Omit<Device, "id" | "source"> {
  const [host, ip, kind] = [take("hostname"), take("ipaddr"), take("interface") || "lan"];
  if (!host || !ip) {
    return "the plugin needs a hostname and an ipaddr, so it could not fence a node";
  }
  if (!/^lan(plus)?$/.test(kind)) {
    return "fence_ipmilan supports only the interfaces lan and lanplus";
  }
  const [password, isFile] = [take("passwd"), take("passwd_method") === "file"];
  const given = (values: Record<string, string | undefined>) =>
    new Map(Object.entries(values).flatMap(([name, value]) => value ? [[name, value]] : []));
  return {
    agent: "ipmilan",
    parameters: given({
      ip,
      username: take("userid"),
      password: isFile ? undefined : password,
      lanplus: kind === "lanplus" ? "1" : undefined,
      privlvl: take("priv")?.toLowerCase(),
      ipmitool_path: take("ipmitool"),
    }),
    files: given({ password: isFile ? password : undefined }),
    hosts: new Map([[host, host]]),
    hostParameter: undefined,
    isFixed: true,
  };
}
