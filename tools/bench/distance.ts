/** Delays the replication network of a test cluster, as if its servers were in different places. */
import { must, type Network } from "../../tests/e2e/network.ts";
import { compileBeside } from "./plain_copies.ts";

/** With jumbo frames, the first write fits into the initial window of a TCP connection. */
const MTU = 9000;

/** Runs a program that imitates hardware, which must preempt even the agents to keep its times. */
export const AS_HARDWARE = ["chrt", "--fifo", "11"];

/** Adds this time to each round trip. Votes still use the faster network. */
export async function delayReplication(network: Network, microseconds: number): Promise<void> {
  const ip = (host: string, words: string) => must(network.on(host, ["ip", ...words.split(" ")]));
  const program = await compileBeside("delayed_link", network.directory);
  await must(network.on("alpha", [...AS_HARDWARE, program, `${microseconds}`]));
  await ip("alpha", `link set far netns ${network.namespace("beta")}`);
  for (
    const [host, device, peer] of [["alpha", "near", "beta"], ["beta", "far", "alpha"]] as const
  ) {
    const [own, other] = [network.address(host, 1), network.address(peer, 1)];
    await ip(host, `link set ${device} up mtu ${MTU}`);
    await ip(host, `route add ${other} dev ${device} src ${own}`);
  }
}
