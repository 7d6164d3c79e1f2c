/** The last machine is behind NAT: its heartbeat port is translated, and closed from the outside. */
import { must } from "../../e2e/network.ts";
import type { Site } from "../site.ts";
import type { Feature } from "../types.ts";

/** Replaces the mapping atomically. The other nodes can learn it only from the heartbeats. */
async function translate({ cluster, machines }: Site, port: number): Promise<void> {
  const rules = `table ip nat_port; delete table ip nat_port; table ip nat_port {
    chain in {
      type filter hook prerouting priority -300
      udp dport 6940 drop
      udp dport ${port} udp dport set 6940
    }
    chain out {
      type filter hook postrouting priority 300
      udp sport 6940 udp sport set ${port}
    }
  }`;
  await must(cluster.network.on(machines.at(-1)!.name, ["nft", rules]));
}

/** A mapping that expires and is replaced. */
export const nat: Feature = {
  configure: (site) => translate(site, 20_000).then(() => ""),
  actions: {
    "nat-mapping": {
      begin: ({ site, random }) => translate(site, Math.floor(random.between(20_000, 30_000))),
    },
  },
};
