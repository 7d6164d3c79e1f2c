/**
 * `deno task bench terabyte` measures the memory for snapshots and backups of a sparse volume of
 * 1 TiB, with real agents in network namespaces. It needs root and GNU time.
 */
import { randomBytes, randomInt } from "node:crypto";
import { Manifest } from "../../src/backup/manifest.ts";
import { RANGE_BYTES } from "../../src/backup/patch.ts";
import { printLine } from "../../src/cli/base/output.ts";
import { request } from "../../src/api/client.ts";
import { type Cluster, withCluster } from "../../tests/e2e/cluster.ts";
import { must, run } from "../../tests/e2e/network.ts";
import { addStores, listed, PATIENT, waitForStores } from "../../tests/e2e/snapshots.ts";
import { open } from "../../tests/backup/repositories.ts";

const SIZE = 2 ** 40;

/** Stands in for a first backup, which would take long. Every range refers to a patch of zeroes. */
async function seedBackup({ alpha, network }: Cluster): Promise<void> {
  const command = { type: "snapshot", volume: "data", what: "backup", name: "seed" };
  await request(`${alpha.directory}/run`, "POST", "/v1/command", command);
  const { snapshots, lineage } = (await alpha.volume())!.store!;
  const head = { cluster: "e2e", lineage: lineage!, snapshot: snapshots.at(-1)!, increments: 0 };
  const manifest = new Manifest(head);
  await using repository = await open(network.directory);
  const patches = Array(4).fill(await repository.put([{ offset: 0, data: new Uint8Array(4096) }]));
  for (let at = 0; at < SIZE; at += RANGE_BYTES) manifest.set(at, patches);
  await repository.commit(manifest);
}

async function scatter({ alpha }: Cluster, blocks: number): Promise<void> {
  const client = await alpha.nbd();
  await Promise.all(Array.from({ length: 16 }, async () => {
    for (let done = 0; done < blocks; done += 16) {
      await client.write(4096 * randomInt(SIZE / 4096), randomBytes(4096));
    }
  }));
  await client.disconnect();
}

async function measureBackup({ beta }: Cluster, seconds: number, ...args: string[]): Promise<void> {
  const time = ["time", "-f", "%e s, peak %M KiB", "timeout", `${seconds}`];
  const { stdout, stderr } = await run(
    [...time, ...beta.command("backup", ...args)],
    2000 * seconds,
  );
  printLine(`backup ${args.join(" ")}: ${stdout}${stderr.trim().split("\n").slice(-3).join("; ")}`);
}

async function showAgents({ alpha, beta }: Cluster, when: string): Promise<void> {
  const peaks = [alpha, beta].map(({ pid }) =>
    /VmHWM:\s*(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]
  );
  printLine(`agents ${when}: peak ${peaks.join(" and ")} KiB; snapshots: ${await listed(alpha)}`);
}

if (import.meta.main) {
  await withCluster({ stateOnDisk: true, sizeMiB: SIZE / 2 ** 20 }, async (cluster) => {
    const { alpha, beta, network: { directory } } = cluster;
    addStores(cluster, 'size = "1MiB"', "[volumes.data.backup]", `to = "${directory}"`);
    cluster.reconfigure([PATIENT, ""]);
    for (const node of [alpha, beta]) {
      await must(node.command("volume", "create", "data", "--store"));
      await Deno.truncate(`${node.disk}.store`, SIZE / 4);
    }
    await cluster.start();
    await waitForStores(cluster, alpha);
    await showAgents(cluster, "at the start");
    await seedBackup(cluster);
    await scatter(cluster, 4096);
    await measureBackup(cluster, 600, "run", "data");
    await measureBackup(cluster, 600, "verify", "data");
    await measureBackup(cluster, 45, "run", "data", "--full");
    await showAgents(cluster, "after the backups");
    await must(alpha.command("restart"));
    await cluster.waitForOwner(alpha);
    await scatter(cluster, 16);
    await waitForStores(cluster, alpha);
    await showAgents(cluster, "after a restart and a write");
  });
}
