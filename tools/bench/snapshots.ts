/**
 * `deno task bench snapshots` measures what snapshots and backups cost, with real agents in network
 * namespaces. It needs root and fio.
 */
import { parseArgs } from "node:util";
import { Manifest } from "../../src/backup/manifest.ts";
import { RANGE_BYTES } from "../../src/backup/patch.ts";
import { printLine } from "../../src/cli/base/output.ts";
import { CHUNK_BYTES } from "../../src/snapshot/format.ts";
import { SlotTable } from "../../src/snapshot/slot_table.ts";
import { type Cluster, withCluster } from "../../tests/e2e/cluster.ts";
import { uri } from "../../tests/e2e/mounts.ts";
import { must } from "../../tests/e2e/network.ts";
import { addStores, listed, PATIENT, snapshot, waitForStores } from "../../tests/e2e/snapshots.ts";
import { runWith } from "./run.ts";

const SIZE_MIB = 512;
const ROUNDS = 3;
const DEPTH = 32;
/** The number of writes that are measured after a snapshot. */
const FIRST_WRITES = 2048;
const USAGE = `deno task bench snapshots [--against EXECUTABLE]…
--against: measure only the writes, also with this executable of bascule`;

/** fio's figures for the writes of one run. */
interface Written {
  readonly iops: number;
  /** Milliseconds. */
  readonly runtime: number;
  readonly clat_ns: { readonly max: number };
}

async function runFio(cluster: Cluster, options: string, target: string): Promise<Written> {
  const file = `${cluster.network.directory}/fio.json`;
  const all = `--name=job --output-format=json ${options}`.split(" ");
  await must(["fio", ...all, target, `--output=${file}`]);
  return JSON.parse(await Deno.readTextFile(file)).jobs[0].write;
}

function fio(cluster: Cluster, target: string, options: string): Promise<Written> {
  const common = "--ioengine=nbd --refill_buffers --randrepeat=0";
  return runFio(cluster, `${common} ${options}`, `--uri=${target}`);
}

function describe({ iops, clat_ns: { max } }: Written): string {
  return `${Math.round(iops)} IOPS, slowest ${Math.round(max / 1e6)} ms`;
}

/** The IOPS of the first writes if they cost nothing but durable copies in both stores. */
async function diskLimit(cluster: Cluster): Promise<number> {
  const chunks = cluster.size / CHUNK_BYTES;
  const copied = Math.round(chunks * (1 - Math.exp(-FIRST_WRITES / chunks)));
  const options = "--rw=write --direct=1 --sync=dsync --numjobs=2 --group_reporting " +
    `--bs=${DEPTH * CHUNK_BYTES} --size=${copied * CHUNK_BYTES}`;
  const { runtime } = await runFio(cluster, options, `--directory=${cluster.network.directory}`);
  return Math.round(1000 * FIRST_WRITES / runtime);
}

async function measureWrites(cluster: Cluster): Promise<void> {
  const { alpha } = cluster;
  const plain = uri(alpha).replaceAll("/data", "/plain");
  const random = `--rw=randwrite --bs=4k --iodepth=${DEPTH} --end_fsync=1`;
  for (const target of [plain, uri(alpha)]) {
    await fio(cluster, target, "--rw=write --bs=1M --end_fsync=1");
  }
  for (let round = 0; round < ROUNDS; round++) {
    printLine(`no store: ${describe(await fio(cluster, plain, `${random} --io_size=200M`))}`);
    const usual = await fio(cluster, uri(alpha), `${random} --io_size=200M`);
    printLine(`no snapshot: ${describe(usual)}`);
    await snapshot(alpha, "create", "bench");
    const first = await fio(cluster, uri(alpha), `${random} --io_size=${4 * FIRST_WRITES}k`);
    const share = (iops: number) => `${(iops / usual.iops).toFixed(2)} of the usual rate`;
    printLine(`first writes after a snapshot: ${describe(first)}, ${share(first.iops)}`);
    const limit = await diskLimit(cluster);
    printLine(`  their copies alone, written by fio: ${limit} IOPS, ${share(limit)}`);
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

async function measure(executable: string | undefined, withBackups: boolean): Promise<void> {
  await withCluster({ stateOnDisk: true, sizeMiB: SIZE_MIB, second: "plain" }, async (cluster) => {
    for (const node of cluster.nodes) node.executable = executable ?? node.executable;
    printLine(cluster.alpha.executable);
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
    if (withBackups) await measureBackups(cluster);
  });
}

function otherExecutables(): string[] {
  const options = { against: { type: "string", multiple: true } } as const;
  const { against = [] } = parseArgs({ args: Deno.args, options }).values;
  return against.map((path) => Deno.realPathSync(path));
}

async function main(others: readonly string[]): Promise<number> {
  for (const executable of [undefined, ...others]) await measure(executable, others.length === 0);
  if (others.length > 0) return 0;
  measureTable();
  measureManifest();
  return 0;
}

if (import.meta.main) Deno.exit(await runWith(otherExecutables, USAGE, main));
