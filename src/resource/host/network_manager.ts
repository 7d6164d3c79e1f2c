/**
 * Keeps NetworkManager from clearing the interfaces of virtual IP addresses.
 *
 * By default, NetworkManager clears an interface that has had no carrier for 6 s. If the agent then
 * adds a virtual IP address, NetworkManager regards the interface as externally configured, and the
 * node never gets its own address back. The agent cannot withhold the address instead, because the
 * routes and the health tests of the group need it.
 *
 * The setting `ignore-carrier` of NetworkManager.conf(5) prevents that. A package cannot contain it,
 * because it must apply only to these interfaces. It is in /etc, because a node may boot while its
 * switch is off, and a reload does not activate an interface that has no carrier.
 */
import { existsSync } from "node:fs";
import type { Config } from "../../config/types.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";
import { replaceFileInBackground } from "../../os/disk/durable_file.ts";
import { findInterfaceFor, listAddresses } from "../../os/net/netlink.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { runCommand } from "../process/child.ts";
import { addressesOf } from "../resource_addresses.ts";
import { ownInterfaces } from "../virtual_mac.ts";

const FOLDER = "/etc/NetworkManager/conf.d";
const RELOAD = ["nmcli", "general", "reload", "conf"];
const RELOAD_TIMEOUT_MS = 20_000;

/** The name sorts early, so that the administrator's files override this one. */
function fileName(cluster: string): string {
  return `00-bascule-${cluster}.conf`;
}

/** The file with the setting. A machine may belong to several clusters. */
export function carrierSettingPath(cluster: string): string {
  return `${FOLDER}/${fileName(cluster)}`;
}

/** The interfaces that the setting must list from now on, or undefined if it needs no change. */
export function carrierSettingChange(config: Config, node: string): string[] | undefined {
  if (!hasNetworkManager()) return undefined;
  const text = readTextOrEmpty(carrierSettingPath(config.cluster.name));
  const present = [...text.matchAll(/interface-name:=([^,\s]+)/g)].map(([, name]) => name!);
  const used = interfacesOfAddresses(config, node);
  // An interface that is still waiting for its own address cannot be found, and must stay listed.
  const kept = used.includes(undefined) ? present : [];
  const wanted = [...new Set([...kept, ...used])]
    .filter((name): name is string => name !== undefined && name !== "lo").sort();
  return wanted.join() === present.join() ? undefined : wanted;
}

/** Writes and loads the setting. Without interfaces, removes it. Rejects if a step fails. */
export async function setIgnoredCarriers(
  cluster: string,
  interfaces: readonly string[],
): Promise<void> {
  if (interfaces.length > 0) {
    await Deno.mkdir(FOLDER, { recursive: true });
    const bytes = new TextEncoder().encode(settingText(cluster, interfaces));
    (await replaceFileInBackground(FOLDER, fileName(cluster), bytes)).close();
    await Deno.chmod(carrierSettingPath(cluster), 0o644);
  } else {
    if (!existsSync(carrierSettingPath(cluster))) return;
    await Deno.remove(carrierSettingPath(cluster));
  }
  const reload = { command: RELOAD, title: RELOAD.join(" "), environment: {}, onLine: () => {} };
  const { code, text } = await withTimeout(RELOAD_TIMEOUT_MS, (it) => runCommand(reload, it));
  if (code !== 0) throw new Error(text);
}

function settingText(cluster: string, interfaces: readonly string[]): string {
  return `# Written by the bascule agent. These interfaces have virtual IP addresses. Without this
# setting, they would not get their own addresses back after a lost carrier.
[device-bascule-${cluster}]
match-device=${interfaces.map((name) => `interface-name:=${name}`).join()}
ignore-carrier=yes
`;
}

/** The name of the interface of each address that the node may add, if it can be found now. */
function interfacesOfAddresses({ groups }: Config, node: string): (string | undefined)[] {
  const addresses = groups.filter(({ candidates }) => candidates.includes(node))
    .flatMap(({ resources }) => resources.flatMap(addressesOf));
  if (addresses.length === 0) return [];
  const interfaces = ownInterfaces();
  const configured = listAddresses();
  return addresses.map(({ address, prefix, interface: named }) =>
    (typeof named === "object" ? named[node] : named) ??
      findInterfaceFor(address, prefix, interfaces, configured)?.name
  );
}

/** In another network namespace, the same names belong to other interfaces than NetworkManager's. */
function hasNetworkManager(): boolean {
  try {
    return existsSync("/run/NetworkManager/devices") &&
      Deno.readLinkSync("/proc/self/ns/net") === Deno.readLinkSync("/proc/1/ns/net");
  } catch {
    return false; // Only root may read the link of PID 1, and only root could change the setting.
  }
}
