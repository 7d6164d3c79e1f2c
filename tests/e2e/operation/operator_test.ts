/** Tests administrative commands and their output. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";

e2eTest(
  "standby, unstandby and move take effect, or fail with a reason",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when a command reports before it is done, or an error ends with exit code 0.
      const { alpha, beta, witness } = cluster;
      await cluster.start();

      const standby = await beta.bascule("standby", "alpha");
      assert.deepEqual(
        [standby.code, standby.stdout],
        [0, "alpha is in standby mode\n"],
        standby.stderr,
      );
      await cluster.waitForOwner(beta);
      await cluster.until("status shows the standby", async () => {
        const nodes = (await witness.status())?.nodes ?? [];
        return nodes.find(({ name }) => name === "alpha")?.state === "standby";
      });
      const refused = await alpha.bascule("move", "web", "alpha");
      assert.equal(refused.code, 1);
      assert.match(refused.stderr, /^.*alpha cannot run web now: it is in standby mode\n$/);

      for (const words of [["standby"], ["shutdown", "--yes"]]) {
        const kept = await beta.bascule(...words);
        assert.equal(kept.code, 1);
        assert.match(
          kept.stderr,
          /web would be left without a node .*alpha is in standby.*--force/,
        );
      }
      assert.match((await beta.bascule("shutdown", "--dry-run")).stdout, /would be refused/);
      assert.equal((await beta.group())?.state, "running");

      const last = await witness.bascule("standby", "beta", "--force");
      assert.match(
        last.stdout,
        /^beta is in standby mode\nweb is not running on any node: No node can run .*alpha is in standby/,
      );
      assert.equal((await witness.bascule("unstandby", "beta")).code, 0);
      await cluster.waitForOwner(beta);

      const back = await alpha.bascule("unstandby");
      assert.deepEqual([back.code, back.stdout], [
        0,
        "alpha has left standby mode and can run groups again\n",
      ], back.stderr);
      await cluster.waitInSync(beta);
      const home = await witness.bascule("move", "web", "alpha");
      assert.deepEqual([home.code, home.stdout], [0, "web has moved to alpha\n"], home.stderr);
      await cluster.waitForOwner(alpha);
      await cluster.waitInSync(alpha);
      const away = await alpha.bascule("move", "web");
      assert.deepEqual([away.code, away.stdout], [0, "web has moved to beta\n"], away.stderr);
      await cluster.waitForOwner(beta);

      // Breaks when two nodes that are emptied at the same moment each rely on the other.
      await cluster.waitInSync(beta);
      const both = await Promise.all([alpha, beta].map((node) => node.bascule("standby")));
      assert.deepEqual(both.map(({ code }) => code).sort(), [0, 1], JSON.stringify(both));
      const [resting, active] = both[0]!.code === 0 ? [alpha, beta] : [beta, alpha];
      await cluster.waitForOwner(active);

      const wrong: [string[], number, RegExp][] = [
        [
          ["standby", "gamma"],
          1,
          /there is no node gamma; the configuration has alpha, beta, witness/,
        ],
        [["move", "mail"], 1, /there is no group mail; the configuration has web/],
        [["move", "web", "witness"], 1, /witness cannot run web; its candidates are alpha, beta/],
        [["move"], 2, /GROUP/],
      ];
      for (const [command, code, words] of wrong) {
        const outcome = await alpha.bascule(...command);
        assert.equal(outcome.code, code, `${command.join(" ")}: ${outcome.stderr}`);
        assert.match(outcome.stderr, words);
        assert.equal(outcome.stdout, "");
      }
      assert.equal((await active.group())?.owner, active.name);

      await active.stop();
      const { text = "" } = active.journal().find(({ rule }) => rule === "shutdown-outage") ?? {};
      assert.match(text, new RegExp(`web will be left without a node .*${resting.name} is in`));
    }),
);

e2eTest(
  "a failover runs the alert command of a pushed configuration",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when an unattended failover alerts no one.
      const { alpha, beta, network } = cluster;
      await cluster.start();
      const told = `${network.directory}/told`;
      const script = `cat >>${told}`;
      const alert = `alert = { command = ["/bin/sh", "-c", "${script}"] }`;
      cluster.reconfigure([`quorum = "majority"`, `quorum = "majority"\n${alert}`]);
      const pushed = await alpha.bascule("config", "push");
      assert.equal(pushed.code, 0, pushed.stderr);
      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      await cluster.until("the cluster has alerted", () => {
        const text = existsSync(told) ? Deno.readTextFileSync(told) : "";
        return /warning alpha peer-dead .*\n(.*\n)*.* failover +Failover.*: Group web moved/.test(
          text,
        );
      });
    }),
);
