/** Puts the address that a script such as IPaddr2 adds under the guard. */

import { formatIp, parseIpv4, parseIpv6 } from "../../base/ip.ts";
import type { ResourceContext } from "../kind.ts";
import { keepNeighbours } from "../service_address.ts";

/** The scripts and resource agents that add an address, and the parameter that names it. */
const PARAMETERS: ReadonlyMap<string, string> = new Map([
  ["IPaddr", "ip"],
  ["IPaddr2", "ip"],
  ["IPv6addr", "ipv6addr"],
  ["aws-vpc-move-ip", "ip"],
]);

/** The address that a resource agent adds, if it is one of the known ones. */
export function addressOfAgent(
  agent: string,
  parameters: Readonly<Record<string, string>>,
): string | undefined {
  const deprecated = agent === "aws-vpc-move-ip" ? parameters.address : undefined;
  return addressIn(parameters[PARAMETERS.get(agent) ?? ""] || deprecated);
}

/** The same for a Heartbeat script, whose argument is `ADDRESS/PREFIX/INTERFACE/BROADCAST`. */
export function addressOfScript(script: string, args: readonly string[]): string | undefined {
  // In the short form of a resource, the "::" of an IPv6 address separates two arguments.
  return PARAMETERS.has(script) ? addressIn(args.join("::")) ?? addressIn(args[0]) : undefined;
}

function addressIn(text = ""): string | undefined {
  const [address = ""] = text.split("/");
  const bytes = parseIpv4(address) ?? parseIpv6(address);
  return bytes && formatIp(bytes);
}

/** Runs a start. The guard learns the address first, because the agent may die during the start. */
export async function startWithAddress(
  id: string,
  address: string | undefined,
  { guard }: ResourceContext,
  start: () => Promise<void>,
): Promise<void> {
  if (address === undefined || guard === undefined) return await start();
  guard.addScriptAddress(id, address);
  await start();
  keepNeighbours(address);
}
