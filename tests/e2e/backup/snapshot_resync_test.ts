/** The automatic snapshots before a resync and before a discard, with real agents. */
import assert from "node:assert/strict";
import { readAt } from "../../../src/disk/disk_content.ts";
import { request } from "../../../src/api/client.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import {
  addStores,
  digest,
  fill,
  listed,
  refused,
  snapshot,
  SNAPSHOT_TOOLS,
} from "../snapshots.ts";

const SLOW = 'resync = { rate_max = "1MiB" }';

/** Loses alpha in the middle of a resync, reverts beta, and returns the digests of their data. */
async function loseAndRevert(
  cluster: Cluster,
  stopBeta = (): Promise<unknown> => cluster.beta.stop(),
): Promise<{ older: string; newer: string }> {
  const { alpha, beta } = cluster;
  addStores(cluster, 'size = "20MiB"');
  cluster.reconfigure(["[volumes.data]", `[volumes.data]\n${SLOW}`]);
  await cluster.start();
  await fill(alpha, 1, "0 8M");
  const older = await digest(alpha);
  await stopBeta();
  await refused(beta, "snapshot revert data --yes", /has no unfinished resync/);
  await fill(alpha, 2, "0 8M");
  const newer = await digest(alpha);
  beta.start();
  await cluster.until("the resync has begun", () => readAt(beta.disk, 1 << 20, 1)[0] === 2);
  await alpha.powerCut();
  assert.equal((await beta.volume())!.disk, "Inconsistent");
  await refused(beta, "snapshot revert data --yes", /agent on beta is running/);
  await beta.stop();
  await refused(beta, "snapshot revert data", /nothing was changed/);
  assert.match(await snapshot(beta, "revert", "--yes"), /before-resync[^]*consistent again/);
  return { older, newer };
}

e2eTest(
  "the survivor of an unfinished resync serves its earlier state, and discarded data can be read",
  SNAPSHOT_TOOLS,
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta } = cluster;
      const { older, newer } = await loseAndRevert(cluster);
      beta.start();
      const promote = () => beta.bascule("volume", "promote", "data", "--force", "--yes");
      await cluster.until("beta is promoted", async () => (await promote()).code === 0);
      await cluster.waitForOwner(beta);
      assert.equal(await digest(beta), older);

      // Give beta mostly the same data as alpha, so that the slow resync has less to copy.
      await fill(beta, 2, "1M 7M");
      await alpha.powerOn();
      await cluster.until("the split brain is found", async () => !!(await alpha.volume())?.split);
      // alpha returns as the sole owner, and a Primary refuses to discard its data.
      await cluster.until("alpha is demoted", async () =>
        (await alpha.volume())?.role === "Secondary");
      await cluster.until("the store is open", async () =>
        !!(await alpha.volume())?.store?.sizeBytes);
      await must(alpha.command("volume", "discard", "data", "--yes"));
      await cluster.waitInSync(beta);
      assert.ok(await cluster.sameData());
      const [, name] = /^(before-discard-\w+) alpha$/.exec((await listed(beta)).join())!;
      assert.equal(await digest(alpha, name), newer);
    }),
);

e2eTest(
  "reverting to data from an unfinished restore marks the volume as partly restored again",
  SNAPSHOT_TOOLS,
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta } = cluster;
      const command = { type: "snapshot", volume: "data", name: "1" };
      const tell = (what: string) =>
        request(`${alpha.directory}/run`, "POST", "/v1/command", { ...command, what });
      await loseAndRevert(cluster, async () => {
        await must(alpha.command("stop", "web"));
        await cluster.waitInSync(alpha);
        await tell("restore");
        await beta.stop();
        await tell("abandon");
      });
      beta.start();
      await cluster.until("the replica is open", async () => !!(await beta.volume())?.store);
      assert.equal((await beta.volume())!.store!.rollback, "backup:1");
    }),
);

e2eTest(
  "a Primary that returns after a revert repeats the part of the resync that was undone",
  SNAPSHOT_TOOLS,
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta } = cluster;
      const { newer } = await loseAndRevert(cluster);
      beta.start();
      await alpha.powerOn();
      await cluster.waitInSync(alpha);
      assert.equal(await digest(alpha), newer);
      assert.ok(await cluster.sameData());
    }),
);
