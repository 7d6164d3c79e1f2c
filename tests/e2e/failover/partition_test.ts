/** Tests that partitions and paused agents never lead to two active nodes. */
import assert from "node:assert/strict";
import { ArpWatch } from "../arp_watch.ts";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";

/** A block that no ledger uses. */
const APART = 12_000 * 4096;

/** Tracks the outcome of a write without waiting for it. */
function startWrite(write: Promise<void>): { outcome: string } {
  const told = { outcome: "waits" };
  write.then(() => told.outcome = "acknowledged", () => told.outcome = "refused");
  return told;
}

function addressGone(cluster: Cluster, node: Node): Promise<void> {
  return cluster.until(
    `${node.name} has no ${VIRTUAL_ADDRESS}`,
    async () => !(await cluster.network.addresses(node.name)).includes(VIRTUAL_ADDRESS),
  );
}

/** Waits until the former active node is Secondary, has removed the address, and is in sync. */
async function checkDeposed(cluster: Cluster, deposed: Node, owner: Node): Promise<void> {
  await cluster.until(
    `${deposed.name} is Secondary`,
    async () => (await deposed.volume())?.role === "Secondary",
  );
  await addressGone(cluster, deposed);
  await cluster.waitInSync(owner);
  await cluster.waitForSameData();
}

e2eTest(
  "an isolated active node that clients can still reach stops serving before the other takes over",
  ["arping", "tcpdump"],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when an owner keeps serving without a majority, or acknowledges writes that its peer
      // has not received.
      const { alpha, beta, network } = cluster;
      await cluster.start();
      const epoch = await cluster.epoch(alpha);
      const [macAlpha, macBeta] = [await network.mac("alpha"), await network.mac("beta")];
      const ledger = new Ledger();
      const client = await alpha.nbd();
      await ledger.writeAll(client, blocks(0, 128));

      await ArpWatch.during(network, async (watch) => {
        await cluster.until("the client sees alpha", () => watch.claims.length > 0);
        await network.cut("alpha", ["beta", "witness"]);
        const write = startWrite(client.write(APART, new Uint8Array(4096).fill(0xee)));
        await addressGone(cluster, alpha);
        await cluster.until("alpha's I/O is frozen", async () => !!(await alpha.volume())?.frozen);
        await cluster.waitForOwner(beta);
        assert.equal(await cluster.epoch(beta), epoch + 1);
        assert.equal(write.outcome, "waits");

        const survivor = await beta.nbd();
        await ledger.verify(survivor);
        await ledger.writeAll(survivor, blocks(64, 128));
        await cluster.until("the client sees beta", () => watch.owners.length > 1);
        assert.deepEqual(await ArpWatch.askWho(network), [macBeta]);

        await network.heal("alpha", ["beta", "witness"]);
        await checkDeposed(cluster, alpha, beta);
        await cluster.until("the frozen write ends", () => write.outcome !== "waits");
        assert.equal(write.outcome, "refused");
        assert.deepEqual(await survivor.read(APART, 4096), new Uint8Array(4096));
        await ledger.verify(survivor);
        await survivor.disconnect();
        assert.deepEqual(watch.owners, [macAlpha, macBeta]);
      });
      await client.close();
      assert.equal(await cluster.epoch(beta), epoch + 1, "the group stays where it is");
    }),
);

e2eTest(
  "an active agent that is paused by SIGSTOP steps down when it resumes",
  ["arping", "tcpdump"],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when leases depend on the timers of a paused process, or a late write is
      // acknowledged.
      const { alpha, beta, network } = cluster;
      await cluster.start();
      const [macAlpha, macBeta] = [await network.mac("alpha"), await network.mac("beta")];
      const ledger = new Ledger();
      const client = await alpha.nbd();
      await ledger.writeAll(client, blocks(0, 128));

      await ArpWatch.during(network, async (watch) => {
        await cluster.until("the client sees alpha", () => watch.claims.length > 0);
        alpha.pause();
        const write = startWrite(client.write(APART, new Uint8Array(4096).fill(0xee)));
        await cluster.waitForOwner(beta);
        // The kernel removes the address because it is no longer renewed.
        await addressGone(cluster, alpha);
        const survivor = await beta.nbd();
        await ledger.verify(survivor);
        await ledger.writeAll(survivor, blocks(64, 64));
        assert.equal(write.outcome, "waits");

        alpha.resume();
        await checkDeposed(cluster, alpha, beta);
        await cluster.until("the late write ends", () => write.outcome !== "waits");
        assert.equal(write.outcome, "refused");
        assert.deepEqual(await survivor.read(APART, 4096), new Uint8Array(4096));
        await ledger.verify(survivor);
        await survivor.disconnect();
        assert.deepEqual(watch.owners, [macAlpha, macBeta]);
      });
      await client.close();
    }),
);

e2eTest(
  "two data nodes serve without the witness, and a single node serves only as the sole replica",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when the witness is needed while both data nodes are up, or the in-sync set shrinks
      // without a majority.
      const { alpha, beta, witness, network } = cluster;
      await cluster.start();
      const epoch = await cluster.epoch(alpha);
      const ledger = new Ledger();
      const client = await alpha.nbd();
      const sees = (node: Node, state: string) =>
        cluster.until(`alpha sees ${node.name} ${state}`, async () => {
          const nodes = (await alpha.status())?.nodes ?? [];
          return nodes.find(({ name }) => name === node.name)?.state === state;
        });

      // The witness is not needed while the two data nodes can reach each other.
      await witness.powerCut();
      await sees(witness, "offline");
      await ledger.writeAll(client, blocks(0, 64));
      await client.flush();

      // Without a majority, the lost replica cannot be removed from the in-sync set, so the write
      // waits.
      await beta.powerCut();
      const write = startWrite(ledger.write(client, 3));
      await addressGone(cluster, alpha);
      assert.equal(write.outcome, "waits");

      // When the witness returns, alpha is recorded as the only up-to-date replica, and the write
      // completes.
      await witness.powerOn();
      await cluster.until("the write ends", () => write.outcome !== "waits");
      assert.equal(write.outcome, "acknowledged");
      await cluster.until("alpha alone is up to date", async () => {
        return (await alpha.volume())?.upToDate.join() === "alpha";
      });
      await cluster.waitForOwner(alpha);

      // No other node could take over now, so alpha needs no majority.
      await witness.powerCut();
      await sees(witness, "offline");
      await ledger.writeAll(client, blocks(0, 64));
      await client.flush();
      await ledger.verify(client);
      await cluster.waitForOwner(alpha);
      assert.ok((await network.addresses("alpha")).includes(VIRTUAL_ADDRESS));
      assert.equal(await cluster.epoch(alpha), epoch, "there must be no failover");
      await client.disconnect();

      await witness.powerOn();
      await beta.powerOn();
      await cluster.waitInSync(alpha);
      await cluster.waitForSameData();
    }),
);

e2eTest(
  "when the replication network fails, writes continue over the next address without dropping the peer",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when a link relies on TCP retransmissions, whose intervals keep growing.
      const { alpha, beta, network } = cluster;
      cluster.replicateOverBoth();
      cluster.reconfigure([`[volumes.data]`, `[volumes.data]\ntimeout = "1h"`]);
      await cluster.start();
      const ledger = new Ledger();
      const client = await alpha.nbd();
      await ledger.writeAll(client, blocks(0, 64));
      for (const node of [beta, alpha]) {
        await network.plug(node.name, false, [1]);
        const write = startWrite(ledger.writeAll(client, blocks(32, 64)));
        await cluster.until("the writes end", () => write.outcome !== "waits");
        assert.equal(write.outcome, "acknowledged");
        assert.equal((await alpha.volume())?.upToDate.length, 2, "a replica was dropped");
        await network.plug(node.name, true, [1]);
        await cluster.waitInSync(alpha);
      }
      await ledger.verify(client);
      await client.disconnect();
      await cluster.waitForSameData();
    }),
);
