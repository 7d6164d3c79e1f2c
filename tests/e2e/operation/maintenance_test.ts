/** Real agents do not start a second copy of a service when maintenance ends. */
import assert from "node:assert/strict";
import { forgetRunningConfig } from "../../../src/revisions/running_config.ts";
import type { Cluster } from "../cluster.ts";
import { SCRIPT, services, withScript } from "../daemon.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { say } from "../restarts.ts";

/** Logs starts and stops of all nodes in one file. A stop waits while the file `slow` exists. */
const LOGGING_SCRIPT = SCRIPT.replace(
  "case $1 in",
  `cd "$BASCULE_RUNTIME_DIR"
while [ $1 = stop ] && [ -e slow ]; do sleep 0.05; done
[ $1 = status ] || echo "$1 $BASCULE_NODE" >>../../actions
case $1 in`,
);

/** Runs the service's init script on a node, as an operator would. */
async function byHand(cluster: Cluster, node: Node, action: "start" | "stop"): Promise<void> {
  const [, script] = /script = "(.*?)"/.exec(Deno.readTextFileSync(cluster.configuration))!;
  const environment = [`BASCULE_RUNTIME_DIR=${node.directory}/run`, `BASCULE_NODE=${node.name}`];
  await must([...node.enter, "env", ...environment, script!, action]);
}

const straysOf = (node: Node) => node.journal().filter(({ rule }) => rule === "stray-stopped");

async function endsWithStrayCopy(cluster: Cluster): Promise<void> {
  const { alpha, beta, network } = cluster;
  // Otherwise maintenance mode postpones the cleanup of beta's start, which then finds the copy.
  await cluster.until(
    "beta has read the cluster state",
    async () => (await beta.status())?.nodes.every(({ voter }) => voter) === true,
  );
  await say(alpha, "maintenance", "on");
  await cluster.until("beta knows", async () => (await beta.status())?.maintenance === true);
  await byHand(cluster, alpha, "stop");
  await byHand(cluster, beta, "start");
  await cluster.until(
    "alpha has noticed the stop",
    async () => (await alpha.group())!.resources.some(({ state }) => state === "failed"),
  );
  Deno.writeTextFileSync(`${network.directory}/actions`, "");
  Deno.writeTextFileSync(`${beta.directory}/run/slow`, "");
  await say(alpha, "maintenance", "off");
  assert.match(
    await say(alpha, "status"),
    /search for stray copies of web has not finished on .*beta/,
  );
  assert.equal(await services(cluster, alpha), 0);
  Deno.removeSync(`${beta.directory}/run/slow`);
  await cluster.until("alpha restarts it", async () => await services(cluster, alpha) === 1);
  assert.equal(await services(cluster, beta), 0);
  assert.match(Deno.readTextFileSync(`${network.directory}/actions`), /^stop beta\n/);
  await cluster.until("beta reports the copy", () => straysOf(beta).length === 1);
}

e2eTest(
  "stray copies are stopped first, and maintenance does not end without the owner",
  [],
  () =>
    withScript(LOGGING_SCRIPT, async (cluster) => {
      const { alpha, beta } = cluster;
      cluster.reconfigure([`kind = "lsb",`, `kind = "lsb", monitor_interval = "300ms",`]);
      await cluster.start();
      await endsWithStrayCopy(cluster);

      await byHand(cluster, beta, "start");
      await say(alpha, "cleanup", "web");
      await cluster.until("beta reports the second copy", () => straysOf(beta).length === 2);
      assert.deepEqual([await services(cluster, alpha), await services(cluster, beta)], [1, 0]);

      await say(alpha, "maintenance", "on");
      await alpha.kill();
      const { code, stderr } = await beta.bascule("maintenance", "off");
      assert.equal(code, 1);
      assert.match(stderr, /alpha is unreachable and may still be running web/);
      assert.match((await beta.bascule("status")).stdout, /alpha is unreachable[^]*--force/);
      assert.deepEqual([await services(cluster, alpha), await services(cluster, beta)], [1, 0]);

      // The lease has expired, so the restarted agent cannot adopt the service.
      alpha.start();
      await cluster.until(
        "alpha reports the unmonitored service",
        async () => /may still be running unmonitored/.test((await alpha.group())?.reason ?? ""),
      );
      assert.equal(await services(cluster, alpha), 1);
      // Breaks when a clean stop leaves the service behind.
      await alpha.stop();
      assert.equal(await services(cluster, alpha), 0);
      await say(beta, "maintenance", "off", "--force");
      await cluster.waitForOwner(beta);
    }),
);

/** The agent on `node` crashes in maintenance mode, and returns with an edited configuration. */
async function crashesWithEdit(
  cluster: Cluster,
  node: Node,
  edit: [string, string],
): Promise<void> {
  await say(node, "maintenance", "on");
  await node.kill();
  cluster.reconfigure(edit);
  // Older versions store no configuration. With a stored one, the agent would ignore the edit.
  assert.ok(await forgetRunningConfig(node.state));
  node.start();
  await cluster.until("the agent is back", async () => (await node.status())?.quorum.have === true);
  // A node that already runs the new file cannot tell what it changes.
  await say(cluster.witness, "config", "push");
  assert.equal(await services(cluster, node), 1);
  Deno.writeTextFileSync(`${cluster.network.directory}/actions`, "");
  await say(node, "maintenance", "off");
}

e2eTest(
  "an agent stops the services that its configuration no longer has, and stray copies at its exit",
  [],
  () =>
    withScript(LOGGING_SCRIPT, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const actions = () => Deno.readTextFileSync(`${network.directory}/actions`);
      const group =
        `[groups.app]\nnodes = ["alpha"]\nresources = ["ip:10.88.0.11/24", { kind = "lsb"`;
      cluster.reconfigure([`  , { kind = "lsb"`, `]\n${group}`]);
      await cluster.start();
      await cluster.until("alpha runs it", async () => await services(cluster, alpha) === 1);

      // Breaks when an agent looks only for the cells of the groups that it may run.
      await crashesWithEdit(cluster, alpha, [`nodes = ["alpha"]`, `nodes = ["beta"]`]);
      await cluster.until("beta runs it", async () => await services(cluster, beta) === 1);
      assert.match(actions(), /^stop alpha\n/);
      assert.equal(await services(cluster, alpha), 0);

      // Breaks when the sweep covers only the resources that the group has now.
      const text = Deno.readTextFileSync(cluster.configuration);
      await crashesWithEdit(cluster, beta, [/, { kind = "lsb".*/.exec(text)![0], ""]);
      await cluster.until("beta stops it", async () => await services(cluster, beta) === 0);
      assert.match(actions(), /^stop beta\n/);

      const both = `nodes = ["alpha", "beta"]\nprefer = ["beta"]`;
      Deno.writeTextFileSync(cluster.configuration, text.replace(`nodes = ["beta"]`, both));
      await say(beta, "config", "push");
      await cluster.until("beta runs it again", async () => await services(cluster, beta) === 1);
      await say(alpha, "maintenance", "on");
      await byHand(cluster, alpha, "start");
      await alpha.stop();
      assert.equal(await services(cluster, alpha), 0);
      await cluster.until("alpha is offline", async () =>
        (await beta.status())!.nodes[0]!.state === "offline");
      assert.match(
        await say(beta, "maintenance", "off"),
        /alpha is unreachable and cannot be searched/,
      );
    }),
);
