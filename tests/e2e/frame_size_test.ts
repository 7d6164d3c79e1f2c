/** A switch that takes shorter frames than the servers behind it send: greetings pass, data do not. */
import assert from "node:assert/strict";
import { type Cluster, withCluster } from "./cluster.ts";
import { blocks, Ledger } from "./ledger.ts";
import { e2eTest, must } from "./network.ts";

/** The servers send frames of 9000 bytes to each other; the switch passes so many on to beta. */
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
      // Else the kernel hands whole buffers over, and no frames.
      await set(name, `eth${number}`, "gso_max_segs", "1");
    }
  }
}

e2eTest(
  "an address that greets and carries no data is left for the next one, and not taken again at once",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when a link that stood still is made anew where a connection can be had, for ever.
      const { alpha } = cluster;
      cluster.replicateOverBoth();
      await setFrames(cluster, 9000);
      await cluster.start();
      const ledger = new Ledger();
      const client = await alpha.nbd();
      await ledger.writeAll(client, blocks(0, 64));
      await setFrames(cluster, 1500);
      await ledger.writeAll(client, blocks(32, 64));
      assert.equal((await alpha.volume())?.upToDate.length, 2, "a replica was given up");
      await cluster.until(
        "the log says which way they go",
        () => /uses 10\.88\.0\.2:6941, address 2 of 2/.test(alpha.log),
      );
      await ledger.verify(client);
      await client.disconnect();
      await cluster.waitInSync(alpha);
      await cluster.waitForSameData();
    }),
);

/** What the status of alpha says of the way to beta. */
async function pathOf({ alpha }: Cluster): Promise<string> {
  return (await alpha.volume())?.peers[0]?.path ?? "";
}

for (const echoes of [true, false]) {
  e2eTest(
    `without another address packets are kept short${echoes ? "" : ", with echoes filtered, too"}`,
    ["nft"],
    () =>
      withCluster({}, async (cluster) => {
        // Breaks when a link that stood still is made anew as it was: clients wait, replicas part for good.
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
        await cluster.until("the way is wide again", async () => await pathOf(cluster) === "");
        await cluster.waitInSync(alpha);
      }),
  );
}

e2eTest(
  "heartbeats that outgrow the path keep nobody from being heard, and the status says so",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when they are lost: each node takes the other one for dead.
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
