/** Finds the setting with which NetworkManager would not recover from a lost carrier. */
import type { GroupConfig } from "../../../config/types.ts";
import type { Machine } from "./confinement.ts";

const FILE = "/etc/NetworkManager/conf.d/bascule.conf";
/** The value is a list of devices in the section `main`, and a boolean in a section `device`. */
const IGNORES_CARRIER = /^ignore-carrier=(?!(no|false|off|0)?$)/m;

/**
 * NetworkManager clears an interface that has had no carrier for 6 s, and the agent restores the
 * virtual IP address. NetworkManager then takes the interface for externally configured, and never
 * activates its profile again. Withholding the address would fail the health tests that use it.
 */
export async function carrierWarnings(
  groups: readonly GroupConfig[],
  node: string,
  { query }: Machine,
): Promise<string[]> {
  if (!groups.some(({ resources }) => resources.some(({ kind }) => kind === "ip"))) return [];
  const devices = await query("nmcli", "--get-values", "STATE", "device");
  if (!devices.split("\n").includes("connected")) return [];
  if (IGNORES_CARRIER.test(await query("NetworkManager", "--print-config"))) return [];
  return [
    `NetworkManager on ${node} removes the node's own addresses when an interface loses its ` +
    "carrier, and does not restore them if that interface has a virtual IP address. Run " +
    `"printf '[main]\\nignore-carrier=*\\n' >${FILE}" and "nmcli general reload" on ${node}`,
  ];
}
