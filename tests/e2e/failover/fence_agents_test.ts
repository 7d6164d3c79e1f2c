/** Real agents fence each other with `fence_ipmilan`, through simulated BMCs. */
import assert from "node:assert/strict";
import { BMC_NEEDS, BMC_PASSWORD, type Bmcs, withBmcs } from "../bmcs.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";
import { say } from "../restarts.ts";

const codes = async (node: Node) =>
  (await node.status())?.health?.problems.filter(({ severity }) => severity !== "info")
    .map(({ code }) => code) ?? ["no answer"];

async function powerOn(cluster: Cluster, bmcs: Bmcs, node: Node): Promise<void> {
  await node.kill();
  await cluster.network.plug(node.name, true);
  bmcs.setPower(node.name, true);
  node.start();
  const other = cluster.other(node);
  await cluster.waitInSync(other);
  await cluster.until("the cluster is healthy", async () => (await codes(other)).length === 0);
}

e2eTest(
  "a two-node cluster survives a cut, a crash and a dead fence device",
  BMC_NEEDS,
  () =>
    withCluster({ pair: "fencing" }, (cluster) =>
      withBmcs(cluster, async (bmcs) => {
        const { alpha, beta, network } = cluster;
        // Lengthen fence_delay, so that the active node fences first even on a busy machine.
        cluster.reconfigure([`fence_delay = "1s"`, `fence_delay = "8s"`]);
        await cluster.start();
        assert.match(
          await say(alpha, "fence", "--check"),
          /^beta: fence_ipmilan .*OK, the power is on/,
        );

        await network.cut("alpha", ["beta"]);
        await cluster.until("beta is off", () => !bmcs.isOn("beta"));
        await cluster.until(
          "alpha is alone",
          async () => (await alpha.status())?.quorum.solo === "alpha",
        );
        await cluster.waitForOwner(alpha);
        await network.heal("alpha", ["beta"]);
        await powerOn(cluster, bmcs, beta);

        await bmcs.stop("alpha");
        await cluster.until(
          "the dead device is a problem",
          async () => (await codes(alpha)).includes("fence-unavailable"),
        );
        // Wait for the exact reason, because a slow reply of the other device can cause the same
        // problem.
        await cluster.until("the dead device prevents a failover", async () => {
          const { ready, reason } = (await alpha.status())?.health?.failover[0] ?? {};
          return ready === false && reason === "beta could not fence alpha";
        });
        const refused = await beta.bascule("fence", "alpha", "--yes");
        assert.match(refused.stderr, /would be left without a node .*beta could not fence alpha/);
        const unconfirmed = await beta.bascule("fence", "alpha", "--force");
        assert.match(unconfirmed.stdout, /WARNING: group \w+ would be left without a node/);
        await alpha.powerCut();
        await cluster.until(
          "the fence fails",
          async () => (await codes(beta)).includes("fencing-failed"),
        );
        assert.notEqual((await beta.group())!.owner, "beta");

        await bmcs.start("alpha");
        await cluster.waitForOwner(beta);
        assert.ok(!bmcs.isOn("alpha"));
        for (const node of [alpha, beta]) {
          assert.ok(!`${node.log}${JSON.stringify(node.journal())}`.includes(BMC_PASSWORD));
        }
      })),
);

e2eTest(
  "with a witness, a group that requires fencing is taken over only after the fence",
  BMC_NEEDS,
  () =>
    withCluster(
      { group: ["requires_fence = true"] },
      (cluster) =>
        withBmcs(cluster, async (bmcs) => {
          const { alpha, beta, witness, network } = cluster;
          await cluster.start();
          await say(beta, "check");

          bmcs.setPower("alpha", false);
          await cluster.until(
            "the witness shows the wrong device",
            async () => (await codes(witness)).includes("fence-device-wrong"),
          );
          const check = await beta.bascule("fence", "--check");
          assert.deepEqual([check.code, /FAILED: .* but alpha is running/.test(check.stdout)], [
            1,
            true,
          ]);
          bmcs.setPower("alpha", true);

          await network.cut("alpha", ["beta", "witness"]);
          await cluster.waitForOwner(beta);
          assert.deepEqual([bmcs.isOn("alpha"), await network.pids("alpha")], [false, []]);
          const rules = () => beta.journal().map(({ rule }) => rule);
          await cluster.until("the start is in the event log", () => rules().includes("start"));
          assert.deepEqual(rules().filter((rule) => /^(fence-confirmed|start)$/.test(rule)), [
            "fence-confirmed",
            "start",
          ]);
          await network.heal("alpha", ["beta", "witness"]);
          await powerOn(cluster, bmcs, alpha);

          assert.equal((await beta.bascule("fence", "beta", "--yes")).code, 1);
          assert.match(await say(beta, "fence", "alpha", "--yes"), /alpha was fenced/);
          assert.deepEqual([bmcs.isOn("alpha"), await network.pids("alpha")], [false, []]);
        }),
    ),
);
