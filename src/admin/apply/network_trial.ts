/** Tests new ports from the other nodes, and new virtual IP addresses, before anything is changed. */
import type { Config } from "../../config/types.ts";
import { type End, endsOf, isNew, newAddresses } from "./plan/new_ports.ts";
import type { Situation } from "./plan/situation.ts";
import type { Nodes } from "./ports.ts";

/** One sentence for each failed test. `configs` are those of all stages. */
export async function testNetwork(
  nodes: Nodes,
  situation: Situation,
  configs: readonly Config[],
): Promise<string[]> {
  const found: string[] = [];
  for (const config of configs) found.push(...await testPorts(nodes, situation, endsOf(config)));
  for (const [node, ids] of newAddresses(situation)) {
    for (
      const [index, holder] of (await nodes.probe(node, { action: "find-holders", ids })).entries()
    ) {
      if (holder === null) continue;
      found.push(
        `${ids[index]}: the machine with the MAC address ${holder} already uses this address. ` +
          "Choose another address, or remove it from that machine",
      );
    }
  }
  return [...new Set(found)];
}

async function testPorts(
  nodes: Nodes,
  situation: Situation,
  ends: readonly End[],
): Promise<string[]> {
  const byNode = [...Map.groupBy(ends.filter((end) => isNew(situation, end)), ({ node }) => node)];
  const token = crypto.randomUUID();
  const [found, open]: [string[], End[]] = [[], []];
  for (const [node, sockets] of byNode) {
    const failures = await nodes.probe(node, { action: "listen", sockets, token });
    open.push(...sockets.filter((_, index) => failures[index] === null));
    // A virtual IP address is absent until its group runs, and the host checks report any other.
    for (
      const { key, protocol, port, host } of sockets.filter((_, at) =>
        failures[at] === "EADDRINUSE"
      )
    ) {
      found.push(
        `${key}: ${protocol} port ${port} on ${host} is already in use. To find the program that ` +
          `uses it, run "ss -lntup" on ${node}`,
      );
    }
  }
  const paths = open.filter(({ reachedAt }) => reachedAt).flatMap((to) =>
    ends.filter(({ node, network }) =>
      network === to.network && node !== to.node && situation.host(node)
    )
      .map((from) => ({ from, to: to.reachedAt!, peer: to.node }))
  );
  // All nodes send at the same time, as agents do, because a stateful firewall may depend on that.
  const unreachable = await Promise.all(
    [...Map.groupBy(paths, ({ from }) => from.node)].map(async ([node, paths]) => {
      const failures = await nodes.probe(node, { action: "reach", paths, token });
      return paths.flatMap(({ from: { protocol }, to: { host, port }, peer }, index) =>
        failures[index] === null ? [] : [
          `${node} cannot reach ${peer} on ${protocol} port ${port} of ${host} (${
            failures[index]
          }). ` +
          "Open that port in the firewalls, or correct the address",
        ]
      );
    }),
  );
  for (const [node] of byNode) await nodes.probe(node, { action: "listen", sockets: [], token });
  return [...found, ...unreachable.flat()];
}
