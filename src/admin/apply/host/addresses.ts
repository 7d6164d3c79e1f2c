/** Finds out who has the virtual IP addresses before the cluster does. */
import { join } from "node:path";
import type { Config, IpResource } from "../../../config/types.ts";
import { namesIn, readTextOrEmpty } from "../../../os/best_effort.ts";
import { isConfiguredAddress } from "../../../resource/host/findings.ts";
import { AddressProbe } from "../../../resource/kinds/address_probe.ts";
import { usableInterface } from "../../../resource/kinds/ip.ts";
import { MissingPrerequisite } from "../../../resource/process/prerequisite_watch.ts";
import { resourcesOn } from "./services.ts";

/** Unlike a failover, a plan has the time to wait for a slow machine. */
const PROBE = { count: 3, timeoutMs: 300 };
/** Where ifupdown, Netplan, networkd, NetworkManager and the ifcfg scripts keep their addresses. */
const NETWORK_SETTINGS = [
  "/etc/network",
  "/etc/network/interfaces.d",
  "/etc/netplan",
  "/etc/systemd/network",
  "/etc/NetworkManager/system-connections",
  "/etc/sysconfig/network",
  "/etc/sysconfig/network-scripts",
];

/** The virtual IP addresses that the operating system has put on this node. */
export function systemAddresses(config: Config, node: string): IpResource[] {
  return resourcesOn(config, node).filter((each) => each.kind === "ip")
    .filter((each) => isConfiguredAddress(each, node));
}

/** One message for each file that would add such an address again at the next boot. */
export function bootFindings({ id, address }: IpResource): string[] {
  const entries = (folder: string) => namesIn(folder).map((name) => join(folder, name));
  const paths = NETWORK_SETTINGS.flatMap(entries).flatMap((it) =>
    it.endsWith(".network.d") ? entries(it) : it
  );
  return paths.filter((path) => !/(~|\.(bak|old|orig))$/.test(path))
    .filter((path) =>
      readTextOrEmpty(path).replace(/#.*/g, "").toLowerCase().split(/[^\w.:]+/).includes(address)
    )
    .map((path) =>
      `${id}: ${path} adds this address at every boot, even while the group runs on another node. ` +
      "Remove it from that file. Do not reload the network, so that the service stays reachable"
    );
}

/** For each of these addresses, the MAC address of another machine that answers for it. */
export function findHolders(
  config: Config,
  node: string,
  ids: readonly string[],
): Promise<(string | null)[]> {
  return Promise.all(ids.map(async (id) => {
    const resource = resourcesOn(config, node).find((each) => each.id === id) as IpResource;
    try {
      const on = usableInterface(resource, node);
      return await new AddressProbe(resource.address, () => on).run(on, PROBE) ?? null;
    } catch (error) {
      if (!(error instanceof MissingPrerequisite)) throw error;
      // An earlier resource may create the interface. Otherwise the host checks report it.
      return null;
    }
  }));
}
