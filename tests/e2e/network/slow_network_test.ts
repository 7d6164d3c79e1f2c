/** Tests real agents whose preferred replication network becomes slow or lossy. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { until } from "../../wait.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must } from "../network.ts";

const DROP = "add table ip t; add chain ip t c { type filter hook input priority 0; }; " +
  "add rule ip t c iifname eth1 tcp dport 6941 numgen random mod 100 < 5 drop";

/** The host, and the commands that cause and repair each fault. */
const FAULTS = {
  slow: [
    "switch",
    "tc qdisc add dev beta-1 root tbf rate 10mbit burst 32k limit 4m",
    "tc qdisc del dev beta-1 root",
  ],
  lossy: ["beta", `nft '${DROP}'`, "nft delete table ip t"],
} as const;

/**
 * The recovery needs three good trials in a row, which are 20 s apart. A trial that a busy machine
 * slows down restarts that count, so the limit leaves room for several attempts.
 */
const RECOVERY_WAIT = { timeout: 300_000, interval: 200 };

async function problemsOf({ witness }: Cluster): Promise<string> {
  return JSON.stringify((await witness.status())?.health?.problems ?? []);
}

for (const [fault, [host, cause, repair]] of Object.entries(FAULTS)) {
  long(e2eTest)(
    `replication leaves a ${fault} network, reports it, and returns after its repair`,
    ["tc", "nft"],
    () =>
      withCluster({}, async (cluster) => {
        // Breaks when only a stalled link is moved, or when a path that was left is not measured.
        const { alpha, network } = cluster;
        const run = (on: string, line: string) => must(network.on(on, ["sh", "-c", line]));
        cluster.replicateOverBoth();
        await run("alpha", "ip link set eth1 gso_max_segs 1");
        await cluster.start();
        const [ledger, client] = [new Ledger(), await alpha.nbd()];
        await run(host, cause);
        await cluster.until("the health names the network that was left", async () => {
          await ledger.writeAll(client, blocks(0, 128));
          return /replication-(slow|lossy):data:10\.88\.1\.2.*uses another network/
            .test(await problemsOf(cluster));
        });
        await run(host, repair);
        const logged = alpha.log.length;
        await until("the link has returned, and the problem has cleared", async () =>
          /no longer counts as[^]*address 1 of 2/.test(alpha.log.slice(logged)) &&
          !/replication-/.test(await problemsOf(cluster)), RECOVERY_WAIT);
        assert.equal(alpha.log.match(/no longer counts as (slow|lossy)/g)?.length, 1);
        await ledger.verify(client);
        await client.disconnect();
        await cluster.waitForSameData();
      }),
  );
}
