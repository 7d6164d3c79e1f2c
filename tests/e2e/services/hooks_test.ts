/** Hooks follow the roles and the problems of real agents, and never delay them. */
import assert from "node:assert/strict";
import { type Cluster, DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest, must, run } from "../network.ts";

/** Starts the cluster with hooks, and returns functions that read what they have recorded. */
async function start(cluster: Cluster) {
  const { network } = cluster;
  const file = `${network.directory}/told`;
  Deno.writeTextFileSync(file, "");
  const record =
    `command = ["/bin/sh", "-c", "echo $BASCULE_NODE $BASCULE_GROUP$BASCULE_PROBLEM $BASCULE_EVENT >>${file}"]`;
  const told = (prefix: string) =>
    Deno.readTextFileSync(file).split("\n").filter((line) => line.startsWith(prefix))
      .map((line) => line.split(" ")[2]).join(" ");
  const expect = (prefix: string, events: RegExp) =>
    cluster.until(`${prefix}: ${events}`, () => events.test(told(prefix)));
  cluster.reconfigure([
    "[groups.web]",
    `[notify]\ndelay = "1s"\n[hooks]
      role = { on = ["active", "passive", "fault", "shutdown"], ${record} }
      lost = { on = ["problem", "resolved"], problems = ["node-unreachable"], ${record} }
      hangs = { on = ["passive"], nodes = ["beta"], command = ["/bin/sleep", "600"], timeout = "10m" }
      [groups.web]`,
  ]);
  await cluster.start();
  await expect("alpha web", /^(passive )?active$/);
  await expect("beta web", /^passive$/);
  return { told, expect };
}

e2eTest(
  "a restart repeats only unfinished hooks, and a pushed hook runs and can fail",
  ["pgrep"],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      // A loaded machine can need several seconds for a restart in place.
      cluster.reconfigure([`"${DEADTIME}ms"`, '"20s"']);
      const { told } = await start(cluster);
      const first = told("alpha web");

      await must(alpha.command("restart"));
      cluster.reconfigure([
        "[groups.web]",
        'slow = { on = ["active"], command = ["/bin/sleep", "600"], timeout = "100ms" }\n[groups.web]',
      ]);
      await must(alpha.command("config", "push"));
      await cluster.until("the witness reports the hook that was killed", async () =>
        (await witness.status())?.health?.problems.some(({ id }) =>
          id === "hook-failed:alpha:slow"
        ) === true);
      assert.equal(told("alpha web"), first, "neither a restart nor a push repeats a hook");

      const hanging = async () =>
        (await run(["pgrep", "-xP", `${beta.pid}`, "sleep"])).stdout;
      const before = await hanging();
      await must(beta.command("restart"));
      await cluster.until("the hook runs again", async () =>
        !["", before].includes(await hanging()));
      assert.match(await hanging(), /^\d+\n$/, "the first run has ended");
    }),
);

e2eTest(
  "hooks report roles and problems, and a hanging hook delays no failover",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const { told, expect } = await start(cluster);
      await network.plug("alpha", false);
      await cluster.waitForOwner(beta);
      await expect("alpha web", /active fault/);
      await expect("witness node-unreachable:alpha", /problem$/);
      await network.plug("alpha", true);
      await expect("witness node-unreachable:alpha", /problem resolved$/);
      await cluster.waitInSync(beta);
      await must(beta.command("move", "web", "alpha"));
      await expect("alpha web", /fault passive active$/);
      assert.equal(await alpha.stop(), 0);
      assert.match(told("alpha web"), /active passive shutdown$/);
      assert.equal(told("beta web"), "passive", "later hooks wait for the hanging one");
      assert.equal(told("witness web"), "");
    }),
);
