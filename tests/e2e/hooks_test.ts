/** Hooks follow the roles and the problems of real agents, and never delay them. */
import assert from "node:assert/strict";
import { withCluster } from "./cluster.ts";
import { e2eTest, must } from "./network.ts";

e2eTest(
  "hooks report roles and problems, and a hanging hook delays no failover",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, witness, network } = cluster;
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
