/** Finds the virtual IP address that a resource adds, whatever its kind. */
import type { IpResource, ResourceConfig } from "../config/types.ts";
import { addressOfAgent, addressOfScript } from "./guard/script_address.ts";

/** A virtual IP address, and where it is added. */
export type Address = Pick<IpResource, "address" | "prefix" | "interface">;

/** Returns the address of an `ip` resource, or of a script such as IPaddr2. */
export function addressesOf(resource: ResourceConfig): Address[] {
  if (resource.kind === "ip") return [resource];
  const [address, nic] = resource.kind === "ocf"
    ? [addressOfAgent(resource.agent, resource.parameters), resource.parameters.nic?.split(":")[0]]
    : resource.kind === "heartbeat"
    ? [addressOfScript(resource.script, resource.args)]
    : [];
  return address ? [{ address, prefix: hostPrefix(address), ...(nic && { interface: nic }) }] : [];
}

/** The prefix length that covers only this address. */
export function hostPrefix(address: string): number {
  return address.includes(":") ? 128 : 32;
}
