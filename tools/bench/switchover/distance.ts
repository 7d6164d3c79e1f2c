/** Delays the replication network of a test cluster, as if its servers were in different places. */
import { existsSync } from "node:fs";
import type { Cluster } from "../../../tests/e2e/cluster.ts";
import { must } from "../../../tests/e2e/network.ts";
import { ROOT } from "../../source_tree.ts";

/** With jumbo frames, the first write fits into the initial window of a TCP connection. */
const MTU = 9000;

/** `delay` is in milliseconds, and applies in each direction. Votes still use the faster network. */
export async function delayReplication(cluster: Cluster, delay: number): Promise<void> {
  const { network } = cluster;
  const file = `${network.directory}/wire`;
  const sh = (host: string, script: string, ...args: string[]) =>
    must(network.on(host, ["sh", "-ec", script, "sh", ...args]));
  Deno.writeTextFileSync(file, `${delay} ${MTU}`);
  await sh("alpha", 'python3 "$@" >&- 2>&- &', `${ROOT}/tests/e2e/slow_wire.py`, file, "--plain");
  await cluster.until("the wire exists", () => existsSync(`${file}.log`));
  await sh("alpha", `ip link set far netns ${network.namespace("beta")}`);
  for (
    const [host, device, peer] of [["alpha", "near", "beta"], ["beta", "far", "alpha"]] as const
  ) {
    const [own, other] = [network.address(host, 1), network.address(peer, 1)];
    await sh(host, `ip link set ${device} up mtu ${MTU}`);
    await sh(host, `ip route add ${other} dev ${device} src ${own}`);
  }
}
