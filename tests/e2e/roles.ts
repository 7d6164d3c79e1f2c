/** What the tests share in which an address follows the primary that a database elects. */
import type { Cluster } from "./cluster.ts";
import { must } from "./network.ts";

/** Starts a program that ends with the network, and returns its process id. */
export async function spawn({ network }: Cluster, host: string, command: string): Promise<number> {
  const log = `${network.directory}/${host}/service.log`;
  return Number(
    await must(network.on(host, ["sh", "-c", `cd /; ${command} >>${log} 2>&1 & echo $!`])),
  );
}

/** Waits until the JSON of the health that the witness reports matches. */
export function waitForHealth(cluster: Cluster, expected: RegExp): Promise<void> {
  return cluster.until(
    `the health matches ${expected}`,
    async () => expected.test(JSON.stringify((await cluster.witness.status())?.health ?? "")),
  );
}
