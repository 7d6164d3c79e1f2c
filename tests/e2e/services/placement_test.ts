/** Instances, `nodes` and named checks with real agents. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { metricsText } from "../../../src/status/metrics/text.ts";
import { type Cluster, DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";

/** Each instance of proxy holds a lock, which the check tests. */
const additions = (directory: string) =>
  `checks = [{ name = "proxy", weight = 10 }]
[checks.proxy]
command = ["/bin/sh", "-c", "flock -n ${directory}/proxy@$BASCULE_NODE true"]
invert = true
interval = "200ms"
[groups.proxy]
everywhere = true
[[groups.proxy.resources]]
kind = "process"
name = "proxy"
command = ["/bin/sh", "-c", "echo I am $BASCULE_GROUP; exec flock -F ${directory}/$BASCULE_GROUP sleep 999"]
[hooks.up]
on = ["active"]
groups = ["proxy"]
command = ["/bin/sh", "-c", "touch ${directory}/up-$BASCULE_GROUP"]
[checks.loopback]
interface = "lo"
[checks.instance]
instance = "proxy"
[groups.batch]
nodes = ["beta"]
checks = ["loopback", "instance"]
resources = [{ kind = "process", name = "batch", command = ["/bin/sleep", "999"] }]
`;

function untilRunning(cluster: Cluster, expected: string): Promise<void> {
  return cluster.until(
    `the groups run on ${expected}`,
    async () =>
      (await cluster.witness.status())?.groups.map(({ state, owner }) =>
        state === "running" ? owner : "-"
      ).join(" ") === expected,
  );
}

e2eTest(
  "a group follows the check of a service that runs everywhere",
  [],
  () =>
    withCluster({ group: ['failback = "now"'] }, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      const run = (...words: string[]) => must(beta.command(...words));
      await cluster.start();
      Deno.writeTextFileSync(cluster.configuration, additions(cluster.network.directory), {
        append: true,
      });
      cluster.reconfigure(['"lo"', '"typo0"']);
      assert.match(
        (await beta.bascule("config", "push")).stderr,
        /check loopback would fail on beta/,
      );
      cluster.reconfigure(['"typo0"', '"lo"']);
      await run("config", "push");
      await untilRunning(cluster, "alpha alpha beta beta");
      await cluster.until(
        "all is well",
        async () => (await beta.status())?.health?.verdict === "OK",
      );
      await cluster.until("the hook has run", () =>
        existsSync(`${cluster.network.directory}/up-proxy@beta`));
      assert.match(await run("logs", "proxy"), /I am proxy@beta/);
      assert.match((await beta.bascule("move", "proxy")).stderr, /cannot be moved/);

      await run("stop", "proxy@alpha");
      await untilRunning(cluster, "beta - beta beta");
      assert.match(
        (await witness.bascule("status")).stdout,
        /Check proxy fails on alpha[^]*proxy +beta +alpha/,
      );
      assert.match(
        await run("explain", "web"),
        /proxy \(weight 10\): passes on beta, FAILS on alpha/,
      );
      assert.match(
        metricsText((await witness.status())!),
        /check_passing\{node="alpha",check="proxy"\} 0/,
      );
      assert.equal(await run("start", "proxy"), "proxy is running on alpha, beta\n");
      await untilRunning(cluster, "alpha alpha beta beta");
      assert.equal(
        await run("restart", "proxy"),
        "proxy@beta was restarted on beta\n" +
          "The other instances were not restarted. To restart them, run this command on alpha\n",
      );

      await run("stop", "proxy@beta");
      await untilRunning(cluster, "alpha alpha - -");
      await run("start", "proxy@beta");
      await beta.powerCut();
      // Wait until alpha sees that beta is down. Otherwise its failing check would start a
      // switchover to beta.
      await cluster.until(
        "alpha knows that beta is down",
        async () =>
          (await alpha.status())?.nodes[1]?.state === "offline",
      );
      await must(alpha.command("stop", "proxy"));
      await untilRunning(cluster, "alpha - - -");
      assert.equal(await must(alpha.command("start", "proxy")), "proxy is running on alpha\n");
      const { problems } = (await alpha.status())!.health!;
      assert.deepEqual(
        problems.flatMap(({ stops = [] }) => stops),
        ["batch"],
      );
    }),
);

e2eTest(
  "a push that adds an instance and requires it does not stop a running group",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha } = cluster;
      await cluster.start();
      const added = `checks = ["proxy"]
      [checks.proxy]
      instance = "proxy"
      [groups.proxy]
      everywhere = true
      resources = [{ kind = "process", name = "proxy", command = ["/bin/sleep", "999"] }]`;
      Deno.writeTextFileSync(cluster.configuration, added, { append: true });
      await must(alpha.command("config", "push"));
      await cluster.until(
        "the check passes",
        async () => (await alpha.status())?.nodes[0]?.checks?.["proxy"] === true,
      );
      assert.deepEqual(alpha.journal().filter(({ rule }) => rule === "check-required"), []);
    }),
);

e2eTest(
  "instances, and the groups that require them, keep running through a restart in place",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { beta, configuration, network } = cluster;
      // The restart must finish within the lease, also on a busy machine.
      cluster.reconfigure([`"${DEADTIME}ms"`, '"20s"']);
      const tables = additions(network.directory).replace(/^checks = .*/, "");
      Deno.writeTextFileSync(configuration, tables, { append: true });
      await cluster.start();
      await untilRunning(cluster, "alpha alpha beta beta");
      await cluster.until(
        "all is well",
        async () => (await beta.status())?.health?.verdict === "OK",
      );
      assert.match(
        await must(beta.command("restart")),
        /proxy@beta kept running\nbatch kept running/,
      );
      await cluster.until(
        "all is well again",
        async () => (await beta.status())?.health?.verdict === "OK",
      );
      const stopped = beta.journal().filter(({ rule, group }) =>
        rule === "stop" && group === "batch"
      );
      assert.deepEqual(stopped, []);
    }),
);
