/** `bascule shutdown` with real agents. Powering off is tested only where systemd is the test's own. */
import assert from "node:assert/strict";
import { withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";
import { say } from "../restarts.ts";

e2eTest(
  "the cluster shuts down without a failover, and starts again in a different order",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      await cluster.start();
      await cluster.until(
        "the witness knows that both replicas are in sync",
        async () => (await witness.volume())?.upToDate.length === 2,
      );
      await cluster.until("alpha knows that beta can take over", async () =>
        (await alpha.status())?.health?.failover[0]?.ready === true);
      assert.equal(
        await say(witness, "shutdown", "--all", "--dry-run"),
        [
          "1. Stop group web on alpha: ip:10.88.0.10/24, volume:data.",
          "2. Stop the agent on beta (passive node).",
          "3. Stop the agent on alpha (active node).",
          "4. Stop the agent on witness (witness).\n",
        ].join("\n"),
      );
      assert.match(await say(alpha, "shutdown", "--dry-run"), /It moves to beta\./);
      assert.equal((await beta.bascule("shutdown", "--all")).code, 2, "it needs a confirmation");

      assert.match(await say(beta, "shutdown", "--all", "--yes"), /The agent on beta has stopped/);
      for (const node of cluster.nodes) {
        const isEmpty = async () =>
          (await cluster.network.pids(node.name)).length === 0;
        await cluster.until(`nothing runs on ${node.name}`, isEmpty);
        assert.equal(await node.stop(), 0);
        const rules = node.journal().map(({ rule }) => rule);
        const later = rules.slice(rules.indexOf("shutdown"));
        assert.deepEqual(later.filter((rule) => /^(start|shrink|shutdown-unr)/.test(rule)), []);
      }
      assert.ok(await cluster.sameData());

      beta.start();
      const hint = /alpha and beta both had the newest data .* alpha may have continued alone/;
      await cluster.until("beta reports why it waits", async () => {
        return hint.test((await beta.status())?.health?.problems[0]?.consequence ?? "");
      });
      for (const node of [witness, alpha]) node.start();
      await cluster.waitInSync(await cluster.waitForAnyOwner());
    }),
);
