/** The off-site copy with real agents, up to a new cluster that starts from it. */
import assert from "node:assert/strict";
import { sumOf } from "../../../src/backup/patch.ts";
import { withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import { addStores, digest, fill, SNAPSHOT_TOOLS, waitForProblem } from "../snapshots.ts";
import { prepareSsh } from "../vault.ts";

e2eTest(
  "the off-site copy follows a failover, and a new cluster starts from it",
  [...SNAPSHOT_TOOLS, "ssh", "sshd"],
  () =>
    withCluster({ sizeMiB: 12 }, async (cluster) => {
      const { alpha, beta, network: { directory } } = cluster;
      const vault = `${directory}/vault`;
      const timing = ['every = "2s"', 'warn_after = "3s"', 'rate_max = "1MiB"'];
      addStores(cluster, 'size = "32MiB"', ...await prepareSsh(cluster, "offsite"), ...timing);
      const expectUpdate = async (expected: string) => {
        const now = Date.now();
        await cluster.until("the copy is updated", async () =>
          ((await beta.volume())?.offsite?.newestAt ?? 0) > now);
        assert.equal(sumOf(await Deno.readFile(`${vault}/data.img`)), expected);
      };
      await cluster.start();
      await fill(alpha, 1, "1M 9M");
      await expectUpdate(await digest(alpha));
      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      await fill(beta, 2, "8191k 2k");
      const last = await digest(beta);
      await expectUpdate(last);
      assert.match(
        await must(beta.command("offsite", "status", "data")),
        /holds the data of .* old/,
      );

      const finish = () =>
        alpha.bascule("offsite", "finish", "data", vault, "--yes");
      await cluster.until("the copy is finished", async () => (await finish()).code === 0);
      await waitForProblem(cluster, "offsite-failed:data:beta");
      await waitForProblem(cluster, "offsite-overdue:data:beta");
      await beta.stop();
      await withCluster({ sizeMiB: 12 }, async (remote) => {
        await Deno.copyFile(`${vault}/data.img`, remote.alpha.disk);
        await must(remote.alpha.command("volume", "create", "data", "--keep-data"));
        await must(remote.beta.command("volume", "create", "data"));
        for (const node of remote.nodes) node.start();
        await remote.waitForOwner(remote.alpha);
        assert.equal(await digest(remote.alpha), last);
      });
    }),
);
