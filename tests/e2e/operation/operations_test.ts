/**
 * Tests the administration of a running cluster: maintenance mode, failback, ping targets and
 * pushes.
 */
import assert from "node:assert/strict";
import { sleep } from "../../../src/os/process/timers.ts";
import { CLIENT_ADDRESS, type Cluster, DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

const APP = `{ kind = "process", name = "app", command = ["/bin/sleep", "86400"] }`;

function pass(milliseconds: number): Promise<void> {
  return sleep(milliseconds);
}

/** Process ids of the group's program on a node. */
async function appPids(cluster: Cluster, node: Node): Promise<number[]> {
  const pids = await cluster.network.pids(node.name);
  return pids.filter((pid) => {
    try {
      return Deno.readTextFileSync(`/proc/${pid}/cmdline`).startsWith("/bin/sleep\0");
    } catch {
      return false;
    }
  });
}

async function stateOf(node: Node, id: string): Promise<string | undefined> {
  return (await node.group())?.resources.find((resource) => resource.id === id)?.state;
}

/** Runs `bascule` on a node, asserts that it succeeds, and returns its standard output. */
async function say(node: Node, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await node.bascule(...args);
  assert.equal(code, 0, `${args.join(" ")} on ${node.name}: ${stdout}${stderr}`);
  return stdout;
}

e2eTest(
  "restarts and failovers are deferred until maintenance mode ends",
  [],
  () =>
    withCluster({ resources: [APP] }, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      await cluster.start();
      assert.match(await say(beta, "maintenance", "on"), /maintenance is on/);
      for (const node of [alpha, witness]) {
        await cluster.until(
          `${node.name} knows`,
          async () => (await node.status())?.maintenance === true,
        );
      }
      assert.match(await say(witness, "status"), /Maintenance mode is on\.\s+No group is started/);

      const [pid] = await appPids(cluster, alpha);
      Deno.kill(pid!, "SIGKILL");
      await cluster.until("it is shown", async () =>
        await stateOf(alpha, "process:app") === "failed");
      await pass(2 * DEADTIME);
      assert.deepEqual(await appPids(cluster, alpha), []);
      assert.equal((await alpha.group())?.owner, "alpha");
      assert.match(await say(alpha, "explain", "web"), /because .*in maintenance/);

      await say(alpha, "maintenance", "off");
      await cluster.until("it is restarted in place", async () =>
        (await appPids(cluster, alpha)).length === 1);
      assert.equal((await alpha.group())?.owner, "alpha");

      await say(witness, "maintenance", "on");
      await alpha.powerCut();
      await pass(3 * DEADTIME);
      assert.deepEqual(await appPids(cluster, beta), []);
      await say(witness, "maintenance", "off", "--force");
      await cluster.waitForOwner(beta);
      assert.equal((await appPids(cluster, beta)).length, 1);
    }),
);

e2eTest(
  "the witness is replaced by config push, and the new one's vote lets the other node take over",
  [],
  () =>
    withCluster({ spare: true }, async (cluster) => {
      const { alpha, beta, witness, network } = cluster;
      const spare = cluster.spare!;
      await cluster.start();
      const epoch = await cluster.epoch(alpha);
      cluster.reconfigure(
        ["[nodes.witness]", "[nodes.spare]"],
        [network.address("witness", 0), network.address("spare", 0)],
        [network.address("witness", 1), network.address("spare", 1)],
      );
      spare.start();
      await cluster.until("the new agent runs", async () => await spare.status() !== null);
      const told = await say(beta, "config", "push");
      assert.match(told, /nodes\.witness is removed\n +nodes\.spare is new/);
      assert.match(told, /is applied\. Voters: alpha, beta, spare\n$/);
      await cluster.until("alpha runs it", async () => {
        const { config, nodes = [] } = await alpha.status() ?? {};
        return config?.running === config?.pushed && config?.leaving.length === 0 &&
          nodes.map(({ name }) => name).join() === "alpha,beta,spare";
      });
      assert.equal(await witness.stop(), 0);
      assert.equal(await cluster.epoch(alpha), epoch, "the group was not touched");
      await pass(2 * DEADTIME);
      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      await alpha.powerOn();
      await cluster.waitInSync(beta);
    }),
);

e2eTest(
  "a push refuses unsafe changes, and reports changes that take effect after a restart",
  [],
  () =>
    withCluster({ resources: [APP] }, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      await cluster.start();
      cluster.reconfigure(['name = "e2e"', 'name = "other"']);
      const refused = await alpha.bascule("config", "push");
      assert.equal(refused.code, 1);
      assert.match(
        refused.stderr,
        /cluster\.name .*cannot work together; .*stop the agents on all nodes/,
      );

      const key = `${cluster.key}.moved`;
      Deno.copyFileSync(cluster.key, key);
      cluster.reconfigure(
        ['name = "other"', 'name = "e2e"'],
        ["86400", "86399"],
        [cluster.key, key],
      );
      const told = await say(alpha, "config", "push");
      assert.match(told, /cluster\.key_file .*\(requires an agent restart\)/);
      assert.match(told, /An agent restart is required .*: alpha, beta, witness\./);
      for (const node of [beta, witness, alpha]) {
        assert.equal(await node.stop(), 0);
        node.start();
        await cluster.until(`${node.name} runs it`, async () => {
          const config = (await node.status())?.config;
          return config !== undefined && config.running === config.pushed;
        });
        if (node === beta) await cluster.waitInSync(alpha);
      }
      await cluster.waitForOwner(beta);
      const [pid] = await appPids(cluster, beta);
      assert.match(Deno.readTextFileSync(`/proc/${pid}/cmdline`), /86399/);

      Deno.writeTextFileSync(cluster.configuration, "nonsense = {");
      const broken = await alpha.bascule("config", "push");
      assert.equal(broken.code, 2);
      await pass(1500);
      assert.equal((await beta.group())?.state, "running", "a broken file changes nothing");
    }),
);

e2eTest(
  "the group moves once to the node that still reaches the ping target, and not when both lose it",
  [],
  () =>
    withCluster(
      {
        cluster: [`ping = ["${CLIENT_ADDRESS}"]`, `ping_interval = "200ms"`, `ping_settle = "2s"`],
      },
      async (cluster) => {
        const { alpha, beta, network } = cluster;
        await cluster.start();
        await cluster.until("both measured it", async () => {
          const reach = (await beta.status())?.nodes.map((node) => node.reach?.[CLIENT_ADDRESS]);
          return reach?.every((answers) => answers === true) ?? false;
        });
        const epoch = await cluster.epoch(alpha);
        await network.cut("alpha", ["client"]);
        await cluster.waitForOwner(beta);
        const said = alpha.journal().find(({ rule }) => rule === "connectivity");
        assert.match(
          said?.text ?? "",
          /beta reaches 1 of 1 ping targets and alpha reaches 0.* 2 s /,
        );
        assert.deepEqual([said?.known.own, said?.known.reaches], [0, 1]);
        assert.match(
          await say(beta, "status"),
          /alpha cannot ping 10\.88\.0\.100[^]*alpha .*0 of 1/,
        );

        await network.cut("beta", ["client"]);
        await pass(6000);
        await network.heal("alpha", ["client"]);
        await network.heal("beta", ["client"]);
        await pass(4000);
        assert.equal((await beta.group())?.owner, "beta");
        assert.equal(await cluster.epoch(beta), epoch + 1, "it moved once");
      },
    ),
);

e2eTest(
  "a group fails back once its preferred node has been healthy long enough, and the reason is logged",
  [],
  () =>
    withCluster({ group: [`failback = "5s"`] }, async (cluster) => {
      const { alpha, beta } = cluster;
      await cluster.start();
      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      await alpha.powerOn();
      const began = performance.now();
      await cluster.waitForOwner(alpha);
      assert.ok(performance.now() - began >= 5000);
      const said = beta.journal().find(({ rule }) => rule === "failback");
      assert.match(said?.text ?? "", /alpha is preferred and has been healthy for ([5-9]|\d\d+) s/);
      // The decision can still be explained after the agent has restarted.
      assert.equal(await beta.stop(), 0);
      beta.start();
      await cluster.until("beta is back", async () => (await beta.status()) !== null);
      await cluster.until(
        "beta still explains the failback",
        async () =>
          /failback: alpha is preferred/.test(await say(beta, "explain", "web", "--verbose")),
      );
    }),
);

e2eTest(
  "a failure bans a node temporarily, and the remaining time is shown",
  [],
  () =>
    withCluster(
      {
        group: [`failure_timeout = "15s"`, `failback = "now"`],
        resources: [
          `{ kind = "process", name = "app", command = ["/bin/sleep", "86400"], restarts = 0 }`,
        ],
      },
      async (cluster) => {
        const { alpha, beta } = cluster;
        await cluster.start();
        const [pid] = await appPids(cluster, alpha);
        await must(["kill", "-9", String(pid)]);
        await cluster.waitForOwner(beta);
        const failure = (await beta.group())?.failures?.alpha;
        assert.equal(failure?.count, 1);
        assert.ok((failure?.againIn ?? 0) > 0 && failure!.againIn! <= 15_000);
        assert.match(
          await say(beta, "explain"),
          /failed +on alpha once: banned for another \d+ s/,
        );
        await cluster.waitForOwner(alpha);
        assert.ok(alpha.journal().some(({ rule }) => rule === "failure-aged"));
      },
    ),
);
