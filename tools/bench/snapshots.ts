/**
 * `deno task bench:snapshots` measures what snapshots and backups cost, with real agents in network
 * namespaces. It needs root and fio.
 */
import { Manifest } from "../../src/backup/manifest.ts";
import { RANGE_BYTES } from "../../src/backup/patch.ts";
import { printLine } from "../../src/cli/base/output.ts";
import { SlotTable } from "../../src/snapshot/slot_table.ts";
import { type Cluster, withCluster } from "../../tests/e2e/cluster.ts";
import { uri } from "../../tests/e2e/mounts.ts";
import { must } from "../../tests/e2e/network.ts";
import { addStores, listed, PATIENT, snapshot, waitForStores } from "../../tests/e2e/snapshots.ts";

const SIZE_MIB = 512;
const ROUNDS = 3;

async function fio(cluster: Cluster, target: string, options: string): Promise<string> {
  const file = `${cluster.network.directory}/fio.json`;
  const common = "--name=job --ioengine=nbd --refill_buffers --randrepeat=0 --output-format=json";
  await must(["fio", ...`${common} ${options}`.split(" "), `--uri=${target}`, `--output=${file}`]);
  const { iops, clat_ns: { max } } = JSON.parse(await Deno.readTextFile(file)).jobs[0].write;
  return `${Math.round(iops)} IOPS, slowest ${Math.round(max / 1e6)} ms`;
}

async function measureWrites(cluster: Cluster): Promise<void> {
  const { alpha } = cluster;
  const targets = {
    "no store": uri(alpha).replaceAll("/data", "/plain"),
    "no snapshot": uri(alpha),
  };
  const random = "--rw=randwrite --bs=4k --iodepth=32 --end_fsync=1";
  for (const target of Object.values(targets)) {
    await fio(cluster, target, "--rw=write --bs=1M --end_fsync=1");
  }
  for (let round = 0; round < ROUNDS; round++) {
    for (const [name, target] of Object.entries(targets)) {
      printLine(`${name}: ${await fio(cluster, target, `${random} --io_size=200M`)}`);
    }
    await snapshot(alpha, "create", "bench");
    printLine(
      `first writes after a snapshot: ${await fio(cluster, uri(alpha), `${random} --io_size=8M`)}`,
    );
    const lost = alpha.journal().filter(({ rule }) => rule === "session-lost").length;
    printLine(`  snapshots: ${await listed(alpha)}; lost replication sessions: ${lost}`);
    await alpha.bascule("snapshot", "delete", "data", "bench");
  }
}

async function measureBackups(cluster: Cluster): Promise<void> {
  const percent = `--io_size=${Math.round(SIZE_MIB / 100)}M`;
  const changes = {
    "first backup": null,
    "1 % changed in one place": `--rw=write --bs=1M ${percent}`,
    "1 % changed in random blocks of 4 KiB": `--rw=randwrite --bs=4k --iodepth=32 ${percent}`,
  };
  for (const [name, change] of Object.entries(changes)) {
    if (change !== null) await fio(cluster, uri(cluster.alpha), change);
    const began = performance.now();
    const result = await must(cluster.beta.command("backup", "run", "data"));
    printLine(`${name}: ${((performance.now() - began) / 1000).toFixed(1)} s; ${result.trim()}`);
  }
}

function measureTable(): void {
  const before = Deno.memoryUsage().rss;
  const [table, data] = [new SlotTable(2 ** 24), new Uint8Array(1)];
  for (let chunk = 0; chunk < table.slots; chunk++) table.publish(table.reserve(chunk, 1, data));
  const mib = Math.round((Deno.memoryUsage().rss - before) / 2 ** 20);
  printLine(`index of a full store of 1 TiB (${table.used} slots): ${mib} MiB`);
}

function measureManifest(): void {
  const snapshot = { id: "1", name: "a", at: 0, kind: "backup", frozen: true, size: 2 ** 40 };
  const manifest = new Manifest({ cluster: "a", lineage: "a", snapshot, increments: 0 });
  const patches = Array(8).fill({ sum: "1".repeat(64), bytes: 1 });
  for (let at = 0; at < snapshot.size; at += RANGE_BYTES) manifest.set(at, patches);
  printLine(`largest manifest of a backup of 1 TiB: ${manifest.encode().length >> 20} MiB`);
}

if (import.meta.main) {
  await withCluster({ sizeMiB: SIZE_MIB, second: "plain" }, async (cluster) => {
    cluster.reconfigure(['"8MiB"', `"${SIZE_MIB}MiB"`]);
    addStores(
      cluster,
      'size = "256MiB"',
      "[volumes.data.backup]",
      `to = "${cluster.network.directory}"`,
    );
    cluster.reconfigure([PATIENT, ""]);
    await cluster.start();
    await waitForStores(cluster, cluster.alpha);
    await measureWrites(cluster);
    await measureBackups(cluster);
  });
  measureTable();
  measureManifest();
}
