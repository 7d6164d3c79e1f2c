/** Describes the container in which this process runs, and its privileges. */
import { readTextOrEmpty } from "../best_effort.ts";

/** The numbers of capabilities(7). */
const CAPABILITIES = { NET_ADMIN: 12n, NET_RAW: 13n } as const;

/**
 * Whether the agent is the main program of a container, so that its guards die with it. The image
 * declares this, because a container with an init system of its own looks the same from inside.
 */
export function isInContainer(): boolean {
  return Deno.env.get("BASCULE_CONTAINER") === "1";
}

/** Whether this process has a capability in its effective set. */
export function hasCapability(name: keyof typeof CAPABILITIES): boolean {
  const [, set = "0"] = /^CapEff:\s*(\w+)/m.exec(readTextOrEmpty("/proc/self/status")) ?? [];
  return (BigInt(`0x${set}`) >> CAPABILITIES[name] & 1n) === 1n;
}

/** Whether this process may change the settings of interfaces. Container engines forbid that. */
export function mayTuneInterfaces(): boolean {
  try {
    Deno.openSync("/proc/sys/net/ipv4/conf/lo/arp_ignore", { write: true }).close();
    return true;
  } catch {
    return false;
  }
}
