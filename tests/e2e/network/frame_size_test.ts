/**
 * Tests a switch whose MTU is smaller than that of its servers, so that handshakes pass but data
 * does not.
 */
import assert from "node:assert/strict";
import { type Cluster, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must } from "../network.ts";

/** Sets the servers' MTU to 9000, and that of the switch port for beta to `towardsBeta`. */
async function setFrames(
  { network }: Cluster,
  towardsBeta: number,
  networks: readonly (0 | 1)[] = [1],
): Promise<void> {
  const set = (host: string, device: string, ...what: string[]) =>
    must(["ip", "-n", network.namespace(host), "link", "set", device, ...what]);
  for (const number of networks) {
    await set("switch", `alpha-${number}`, "mtu", "9000");
    await set("switch", `beta-${number}`, "mtu", `${towardsBeta}`);
    for (const name of ["alpha", "beta"]) {
      await set(name, `eth${number}`, "mtu", "9000");
      // Disable segmentation offload. Otherwise the kernel passes whole buffers instead of frames.
      await set(name, `eth${number}`, "gso_max_segs", "1");
    }
  }
}

e2eTest(
  "replication switches to the next address if a path connects but carries no data",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when a stalled link keeps reconnecting over the same broken path.
      const { alpha } = cluster;
      cluster.replicateOverBoth();
      // A fraction of this timeout remains for the new connection, and a busy machine needs a second.
      cluster.reconfigure(["[volumes.data]", '[volumes.data]\ntimeout = "12s"']);
      await setFrames(cluster, 9000);
      await cluster.start();
      const ledger = new Ledger();
      const client = await alpha.nbd();
      await ledger.writeAll(client, blocks(0, 64));
      await setFrames(cluster, 1500);
      await ledger.writeAll(client, blocks(32, 64));
      assert.equal((await alpha.volume())?.upToDate.length, 2, "a replica was dropped");
      await cluster.until(
        "the log names the second address",
        () => /uses 10\.88\.0\.2:6941, address 2 of 2/.test(alpha.log),
      );
      await ledger.verify(client);
      await client.disconnect();
      await cluster.waitInSync(alpha);
      await cluster.waitForSameData();
    }),
);

/** The problem with the path to beta, as alpha's status reports it. */
async function pathOf({ alpha }: Cluster): Promise<string> {
  return (await alpha.volume())?.peers[0]?.path ?? "";
}

for (const echoes of [true, false]) {
  e2eTest(
    `replication over a single path with an MTU mismatch uses short packets${
      echoes ? "" : ", with echoes filtered, too"
    }`,
    ["nft"],
    () =>
      withCluster({}, async (cluster) => {
        // Breaks when a stalled link reconnects with the same packet size, so that clients wait and
        // the replicas never resync.
        const { alpha, network } = cluster;
        await setFrames(cluster, 9000);
        await cluster.start();
        const ledger = new Ledger();
        const client = await alpha.nbd();
        await ledger.writeAll(client, blocks(0, 64));
        if (!echoes) {
          const rule = "add table ip t; add chain ip t c { type filter hook input priority 0; }; " +
            "add rule ip t c ip protocol icmp drop";
          await must(network.on("beta", ["nft", rule]));
        }
        await setFrames(cluster, 1500);
        const began = performance.now();
        await ledger.writeAll(client, blocks(32, 64));
        const took = performance.now() - began;
        assert.ok(took < 30_000, `clients waited ${Math.round(took)} ms`);
        await cluster.waitInSync(alpha);
        await cluster.until(
          "the status says why",
          async () => /MTU mismatch: .* packets of 9000 bytes do not/.test(await pathOf(cluster)),
        );
        await ledger.verify(client);
        await client.disconnect();
        await cluster.waitForSameData();
        if (!echoes) return;
        await setFrames(cluster, 9000);
        await cluster.until(
          "the MTU mismatch has cleared",
          async () => await pathOf(cluster) === "",
        );
        await cluster.waitInSync(alpha);
      }),
  );
}

e2eTest(
  "heartbeats larger than the path MTU still arrive, and the status reports the narrow links",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when these heartbeats are lost, and each node declares the other dead.
      const { alpha } = cluster;
      // With many more groups, the heartbeats would be compressed and fit the path again.
      const groups = Array.from(
        { length: 7 },
        (_, n) => `[groups.${"long".repeat(8)}-${n}]\nresources = ["ip:10.88.0.${101 + n}/24"]\n`,
      );
      cluster.reconfigure(["[groups.web]", `${groups.join("")}[groups.web]`]);
      await setFrames(cluster, 9000, [0, 1]);
      await cluster.start();
      await setFrames(cluster, 1500, [0, 1]);
      const linksOf = async (name: string) =>
        (await alpha.status())?.nodes.find((node) => node.name === name)?.links ?? [];
      await cluster.until("both links are narrow and up", async () =>
        (await linksOf("beta")).filter(({ up, narrow }) =>
          up && narrow === true
        ).length === 2);
      await setFrames(cluster, 9000, [0, 1]);
      await cluster.until("no link is narrow", async () =>
        (await linksOf("beta")).every(({ up, narrow }) =>
          up && narrow === undefined
        ));
    }),
);
