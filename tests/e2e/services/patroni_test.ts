/** The configuration of the Patroni guide, with real Patroni, etcd and PostgreSQL. */
import assert from "node:assert/strict";
import { textOf } from "../../../tools/source_tree.ts";
import { FULL } from "../../size.ts";
import { type Cluster, RESTART_DEADTIME, withCluster } from "../cluster.ts";
import { BIN } from "../database.ts";
import { e2eTest, must, run } from "../network.ts";
import type { Node } from "../node.ts";
import { say } from "../restarts.ts";
import { spawn, waitForHealth } from "../roles.ts";

const [WRITER, READER, ETCD] = ["10.88.0.30", "10.88.0.31", "10.88.0.9:2379"];

async function startPatroni(cluster: Cluster, { name, directory }: Node): Promise<number> {
  const [home, address] = [`${directory}/patroni`, cluster.network.address(name, 0)];
  await must(["install", "-d", "-o", "postgres", home]);
  const settings = {
    scope: "test",
    name,
    restapi: { listen: "0.0.0.0:8008", connect_address: `${address}:8008` },
    etcd3: { host: ETCD },
    bootstrap: { dcs: { ttl: 20, loop_wait: 1, retry_timeout: 9 }, initdb: ["no-sync"] },
    watchdog: { mode: "off" },
    postgresql: {
      listen: "0.0.0.0:5432",
      connect_address: `${address}:5432`,
      data_dir: `${home}/data`,
      bin_dir: BIN,
      pgpass: `${home}/pgpass`,
      basebackup: ["no-sync", { checkpoint: "fast" }],
      authentication: { superuser: { username: "postgres" }, replication: { username: "copy" } },
      parameters: {
        unix_socket_directories: home,
        fsync: "off",
        dynamic_shared_memory_type: "mmap",
      },
      pg_hba: ["host all,replication all all trust"],
    },
  };
  Deno.writeTextFileSync(`${home}.yml`, JSON.stringify(settings));
  const user = "unshare --ipc setpriv --reuid=postgres --regid=postgres --init-groups";
  return await spawn(cluster, name, `${user} patroni ${home}.yml`);
}

/** Waits until a client that connects to `address` is served by that node in that role. */
function waitFor(cluster: Cluster, address: string, node: Node, role: string): Promise<void> {
  const query = "select current_setting('data_directory'), pg_is_in_recovery()";
  const psql = [`${BIN}/psql`, `host=${address} user=postgres connect_timeout=2`, "-Atc", query];
  const expected = `${node.directory}/patroni/data|${role === "replica" ? "t" : "f"}\n`;
  return cluster.until(
    `${address} leads to the ${role} on ${node.name}`,
    async () =>
      (await run(cluster.network.on("client", ["timeout", "5", ...psql]))).stdout === expected,
  );
}

e2eTest(
  "the addresses follow a switchover and a failover of Patroni",
  ["patroni", "etcd", "psql"],
  () =>
    // The full form restarts an agent in place, which needs a longer lease on a busy machine.
    withCluster(FULL ? { deadtime: RESTART_DEADTIME } : {}, async (cluster) => {
      const { alpha, beta, witness, network, configuration } = cluster;
      const tables = /```toml\n([^`]*)/.exec(textOf("docs/services/patroni.md"))![1]!;
      const [nodes] = Deno.readTextFileSync(configuration).split("[volumes.");
      Deno.writeTextFileSync(configuration, nodes + tables.replaceAll("192.0.2.", "10.88.0."));
      Deno.chmodSync(network.directory, 0o755);
      const urls = `--listen-client-urls http://${ETCD} --advertise-client-urls http://${ETCD}`;
      await spawn(cluster, "witness", `etcd --data-dir ${witness.directory}/etcd ${urls}`);
      const patroni = await startPatroni(cluster, alpha);
      for (const node of cluster.nodes) node.start();
      await waitFor(cluster, WRITER, alpha, "primary");
      await waitForHealth(cluster, /primary gets no answer on beta.*"writer","ready":false/);
      await startPatroni(cluster, beta);
      await waitFor(cluster, READER, beta, "replica");
      await waitForHealth(cluster, /"verdict":"OK".*"writer","ready":true/);

      const control = ["patronictl", "-c", `${alpha.directory}/patroni.yml`];
      const setMode = (mode: string) =>
        cluster.until(`Patroni accepts ${mode}`, async () => {
          const { stdout, stderr } = await run(network.on("alpha", [...control, mode]));
          return /Success|is (already|not) paused/.test(stdout + stderr);
        });
      await setMode("pause");
      await waitForHealth(cluster, /"DEGRADED".*"writer","ready":false[^}]*Patroni is paused/);
      await setMode("resume");
      await waitForHealth(cluster, /"verdict":"OK"/);
      await cluster.until("Patroni accepts a switchover", async () => {
        const words = ["switchover", "--force", "--candidate", "beta"];
        const { stdout, stderr } = await run(network.on("alpha", [...control, ...words]));
        return /Successfully|are the same/.test(stdout + stderr);
      });
      await waitFor(cluster, WRITER, beta, "primary");
      await waitFor(cluster, READER, alpha, "replica");
      await waitForHealth(cluster, /"verdict":"OK"/);

      if (FULL) {
        Deno.kill(patroni, "SIGSTOP");
        await waitFor(cluster, READER, beta, "primary");
        await waitForHealth(cluster, /primary gets no answer on alpha/);
        Deno.kill(patroni, "SIGCONT");
        await waitForHealth(cluster, /"verdict":"OK"/);
        await say(beta, "restart");
        assert.ok((await network.addresses("beta")).includes(WRITER));
      }

      await beta.powerCut();
      await waitForHealth(cluster, /"verdict":"DOWN".*check-passes-nowhere:e2e:primary/);
      await waitFor(cluster, WRITER, alpha, "primary");
      await waitFor(cluster, READER, alpha, "primary");
    }),
);
