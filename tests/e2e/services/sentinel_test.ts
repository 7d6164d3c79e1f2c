/** The manual's example for Redis Sentinel, with real Redis servers and Sentinels. */
import assert from "node:assert/strict";
import { blocksOf } from "../../docs/pages.ts";
import { long } from "../../long.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, run } from "../network.ts";
import type { Node } from "../node.ts";
import { spawn, waitForHealth } from "../roles.ts";

const ADDRESS = "10.88.0.32";
const SCRIPT = "/usr/local/bin/redis-is-primary";

function configure({ configuration, network }: Cluster): string {
  const blocks = blocksOf("docs/services/patroni.md").map(({ text }) => text);
  const script = `${network.directory}/redis-is-primary`;
  Deno.writeTextFileSync(script, blocks.find((it) => it.startsWith("#!"))!, { mode: 0o755 });
  const tables = blocks.find((it) => it.includes(SCRIPT))!.replaceAll(SCRIPT, script)
    .replaceAll("192.0.2.", "10.88.0.").replace("node1", "alpha").replace("node2", "beta");
  const [nodes] = Deno.readTextFileSync(configuration).split("[volumes.");
  Deno.writeTextFileSync(configuration, nodes + tables);
  return script;
}

function startRedis(cluster: Cluster, { name, directory }: Node, more = ""): Promise<number> {
  const options = `--dir ${directory} --save '' --protected-mode no --repl-diskless-sync-delay 0`;
  return spawn(cluster, name, `redis-server ${options} ${more}`);
}

/** The program redis-sentinel is a link to redis-server, which this option turns into a Sentinel. */
function startSentinel(cluster: Cluster, { name, directory }: Node): Promise<number> {
  const file = `${directory}/sentinel.conf`;
  const settings = ["monitor mymaster 10.88.0.1 6379 2", "down-after-milliseconds mymaster 3000"]
    .concat("failover-timeout mymaster 10000").map((line) => `sentinel ${line}\n`);
  Deno.writeTextFileSync(file, settings.join(""));
  return spawn(cluster, name, `redis-server ${file} --sentinel --protected-mode no`);
}

async function ask({ network }: Cluster, host: string, command: string): Promise<string> {
  const words = ["timeout", "3", "redis-cli", ...command.split(" ")];
  return (await run(network.on(host, words))).stdout;
}

/** Waits until a client of the address reaches that node, and can write. */
function waitForPrimary(cluster: Cluster, { name, directory }: Node): Promise<void> {
  return cluster.until(
    `${ADDRESS} leads to the primary on ${name}`,
    async () =>
      (await ask(cluster, "client", `-h ${ADDRESS} config get dir`)).includes(directory) &&
      await ask(cluster, "client", `-h ${ADDRESS} set ${name} written`) === "OK\n",
  );
}

/** Waits until every Sentinel knows the others, and a replica on that node that it could promote. */
async function waitForReplica(cluster: Cluster, replica: Node): Promise<void> {
  const known = new RegExp(`ip\n${cluster.network.address(replica.name, 0)}\n[^]*link-status\nok`);
  for (const { name } of cluster.nodes) {
    await cluster.until(
      `the Sentinel of ${name} knows the replica on ${replica.name}`,
      async () =>
        known.test(await ask(cluster, name, "-p 26379 sentinel replicas mymaster")) &&
        (await ask(cluster, name, "-p 26379 sentinel ckquorum mymaster")).startsWith("OK 3"),
    );
  }
}

long(e2eTest)(
  "the address follows the primary that Redis Sentinel elects",
  ["redis-server", "redis-cli"],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const script = configure(cluster);
      const first = await startRedis(cluster, alpha);
      await startRedis(cluster, beta, "--replicaof 10.88.0.1 6379");
      const sentinels = await Promise.all(cluster.nodes.map((it) => startSentinel(cluster, it)));
      for (const node of cluster.nodes) node.start();
      await waitForPrimary(cluster, alpha);
      await waitForReplica(cluster, beta);
      await waitForHealth(cluster, /"verdict":"OK".*"redis","ready":true/);

      Deno.kill(first, "SIGKILL");
      await waitForPrimary(cluster, beta);
      assert.equal(await ask(cluster, "client", `-h ${ADDRESS} get alpha`), "written\n");
      await waitForHealth(cluster, /"DEGRADED".*"redis","ready":false/);

      // Breaks when the check believes a former primary that has restarted. Its ACL keeps the
      // Sentinels from correcting it in the meantime.
      await startRedis(cluster, alpha, "--user default on nopass +ping +role +acl");
      await cluster.until(
        "alpha calls itself the primary",
        async () => (await ask(cluster, "alpha", "role")).startsWith("master"),
      );
      assert.equal((await run(network.on("alpha", [script, "10.88.0.1"]))).code, 1);
      await ask(cluster, "alpha", "acl setuser default +@all ~* &*");
      await waitForReplica(cluster, alpha);
      await waitForHealth(cluster, /"verdict":"OK".*"redis","ready":true/);
      assert.ok((await network.addresses("beta")).includes(ADDRESS));

      await beta.powerCut();
      await waitForPrimary(cluster, alpha);
      assert.equal(await ask(cluster, "client", `-h ${ADDRESS} get beta`), "written\n");

      Deno.kill(sentinels[0]!, "SIGKILL");
      await waitForHealth(cluster, /"verdict":"DOWN".*check-passes-nowhere/);
    }),
);
