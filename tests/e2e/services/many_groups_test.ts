/** A cluster that is large enough for compressed heartbeats and for volumes that share threads. */
import assert from "node:assert/strict";
import { canShareThreads } from "../../../src/dataplane/control/shared_threads.ts";
import { createReplica } from "../../../src/disk/volume_create.ts";
import { loadConfig } from "../../../src/config/load.ts";
import { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

const [GROUPS, VOLUMES] = [40, 9];

function addGroups({ network, configuration }: Cluster): void {
  const { directory } = network;
  const tables = Array.from({ length: GROUPS }, (_, n) => {
    const replicas = ["alpha", "beta"].map((node) =>
      `replicas.${node} = { disk = "${directory}/${node}-${n}.img", ` +
      `address = "${network.address(node, 1)}:${7100 + n}" }`
    );
    const volume = [`[volumes.v${n}]`, 'size = "16MiB"', `own_thread = ${n === 0}`, ...replicas];
    const script = `cat /proc/self/stat > ${directory}/stat-${n}; exec sleep 999`;
    const service =
      `{ kind = "process", name = "p${n}", command = ["/bin/sh", "-c", "${script}"] }`;
    const resource = n < VOLUMES ? `"volume:v${n}"` : service;
    return [...n < VOLUMES ? volume : [], `[groups.g${n}]`, `resources = [${resource}]`];
  });
  const hook = `["/bin/sh", "-c", "cat /proc/self/stat > ${directory}/stat-hook"]`;
  tables.push(["[hooks.policy]", 'on = ["active"]', 'groups = ["g0"]', `command = ${hook}`]);
  Deno.writeTextFileSync(configuration, `${tables.flat().join("\n")}\n`, { append: true });
  for (const volume of loadConfig(configuration).config!.volumes) {
    if (volume.name === "data") continue;
    for (const { node } of volume.replicas) {
      createReplica(volume, node, { force: false, keepData: false });
    }
  }
}

function untilAllRun(cluster: Cluster, node: Node, replicas: number): Promise<void> {
  return cluster.until(`all groups run on ${node.name}`, async () => {
    const status = await node.status();
    return status !== null && status.volumes.every(({ upToDate }) => upToDate.length >= replicas) &&
      status.groups.every(({ owner, state }) => owner === node.name && state === "running");
  });
}

async function onEachVolume(
  node: Node,
  work: (client: NbdConnection, data: Uint8Array) => Promise<unknown>,
) {
  for (let n = 0; n < VOLUMES; n++) {
    const client = await NbdConnection.open(
      node.socket.replace(/data(?=\.\w+$)/, `v${n}`),
      `v${n}`,
    );
    await work(client, new Uint8Array(4096).fill(n + 1)).finally(() => client.close());
  }
}

e2eTest(
  "many groups and volumes move and fail over with their data",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, network } = cluster;
      addGroups(cluster);
      await cluster.createVolumes();
      for (const node of cluster.nodes) node.start();
      await cluster.until("all volumes are in sync", async () =>
        (await beta.status())?.volumes.every(({ upToDate }) =>
          upToDate.length === 2
        ) === true);
      await must(alpha.command("standby"));
      await untilAllRun(cluster, beta, 2);
      const { volumes } = (await beta.status())!;
      const alone = volumes.filter(({ engine }) => engine!.why !== "shared thread");
      assert.deepEqual(alone, volumes.filter(({ name }) => name === "v0" || !canShareThreads()));
      // Field 41 is the scheduling policy. The launcher was started with the agent's real-time priority.
      for (const name of [VOLUMES, "hook"]) {
        const stat = () => Deno.readTextFile(`${network.directory}/stat-${name}`).catch(() => "");
        const isOrdinary = async () => (await stat()).split(" ")[40] === "0";
        await cluster.until(`program ${name} has ordinary scheduling`, isOrdinary);
      }

      await onEachVolume(beta, (client, data) => client.write(8192, data));
      await must(alpha.command("unstandby"));
      await untilAllRun(cluster, beta, 2);
      await beta.powerCut();
      await untilAllRun(cluster, alpha, 1);
      await onEachVolume(alpha, async (client, data) =>
        assert.deepEqual(await client.read(8192, 4096), data));
      assert.equal(await alpha.stop(), 0);
    }),
);
