/**
 * `deno task bench shared` compares the requests of a shared volume, which are forwarded to the
 * Primary, with those of an ordinary volume. It runs real agents in network namespaces, and needs
 * root and fio.
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { formatTable, printError, printLine } from "../../src/cli/base/output.ts";
import { type Cluster, withCluster } from "../../tests/e2e/cluster.ts";
import { uri } from "../../tests/e2e/mounts.ts";
import {
  fill,
  isSelected,
  loadCache,
  measure,
  type Measurement,
  type Workload,
  workloads,
} from "./fio.ts";
import { cpuSecondsOf } from "./processes.ts";
import { runWith, wholeNumber } from "./run.ts";
import { median } from "./table.ts";

const SIZE_MIB = 256;
const SECONDS = 1;
const USAGE = "deno task bench shared [--rounds N] [--only WORKLOAD] [--against EXECUTABLE]...";
const HEADER = ["PROGRAM", "VOLUME", "IOPS", "P50 US", "P99 US", "CPU US", "P50 ÷ NOT SHARED"];

interface Settings {
  readonly rounds: number;
  readonly selected: readonly Workload[];
  readonly against: readonly string[];
}

interface Target {
  readonly names: readonly [program: string, volume: string];
  readonly cluster: Cluster;
  readonly uri: string;
}

interface Round extends Measurement {
  /** The processor time of both data nodes for one request, in microseconds. */
  readonly cpu: number;
}

function settings(): Settings {
  const { values: { rounds, only, against = [] } } = parseArgs({
    args: Deno.args,
    options: {
      rounds: { type: "string", default: "5" },
      only: { type: "string", default: "" },
      against: { type: "string", multiple: true },
    },
  });
  const selected = workloads([1, 16]).filter(({ name }) => isSelected(name, only));
  if (selected.length === 0) throw new TypeError(`--only ${only} matches no workload`);
  const missing = against.find((path) => !existsSync(path));
  if (missing !== undefined) throw new TypeError(`--against ${missing} does not exist`);
  return { rounds: wholeNumber("rounds", rounds), selected, against };
}

async function start(cluster: Cluster): Promise<void> {
  cluster.reconfigure(
    ['"8MiB"', `"${SIZE_MIB}MiB"\nshared = true\nprefer = ["alpha"]`],
    ['  "volume:both",\n', ""],
    ['"ip:10.88.0.10/24"\n]', ']\n[groups.users]\neverywhere = true\nresources = ["volume:both"]'],
  );
  await cluster.start();
  await cluster.until("both nodes are attached to the Primary on alpha", async () => {
    const { shared, upToDate } = (await cluster.alpha.status())?.volumes[1] ?? {};
    return shared?.primary === "alpha" && upToDate?.length === 2 &&
      shared.attachments.filter(({ state }) => state === "attached").length === 2;
  });
}

/** Keeps a cluster of each executable running during `use`. Null stands for this source tree. */
function withTargets(
  [executable, ...others]: readonly (string | null)[],
  use: (targets: readonly Target[]) => Promise<void>,
): Promise<void> {
  if (executable === undefined) return use([]);
  return withCluster({ stateOnDisk: true, sizeMiB: SIZE_MIB, second: "both" }, async (cluster) => {
    for (const node of cluster.nodes) node.executable = resolve(executable ?? node.executable);
    await start(cluster);
    const targets = Object.entries({
      "not shared": uri(cluster.alpha),
      "shared, on the Primary": uri(cluster.alpha).replaceAll("/data", "/both"),
      "shared, on the other node": uri(cluster.beta).replaceAll("/data", "/both"),
    }).map(([volume, uri]): Target => ({ names: [executable ?? "bascule", volume], cluster, uri }));
    printError(`the cluster of ${executable ?? "bascule"} is running`);
    for (const { uri } of targets.slice(0, 2)) await fill(uri);
    await withTargets(others, (more) => use([...targets, ...more]));
  });
}

async function measureRound({ cluster, uri }: Target, workload: Workload): Promise<Round> {
  const used = () => cpuSecondsOf(cluster.alpha.pid).own + cpuSecondsOf(cluster.beta.pid).own;
  if (workload.rw.includes("read")) await loadCache(uri);
  const before = used();
  const measured = await measure(uri, workload, SECONDS);
  return { ...measured, cpu: 1e6 * (used() - before) / (measured.iops * SECONDS) };
}

async function compare(targets: readonly Target[], workload: Workload, rounds: number) {
  const results = targets.map((): Round[] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [index, target] of targets.entries()) {
      results[index]!.push(await measureRound(target, workload));
    }
    printError(`${workload.name}: round ${round + 1} of ${rounds}`);
  }
  const rows = targets.map(({ names, cluster }, index) => {
    const own = results[index]!;
    const ordinary = results[targets.findIndex((other) => other.cluster === cluster)]!;
    const medians = (["iops", "p50", "p99", "cpu"] as const)
      .map((key) => median(own.map((each) => each[key])).toFixed(0));
    const ratio = median(own.map(({ p50 }, round) => p50 / ordinary[round]!.p50));
    return [...names, ...medians, ratio.toFixed(2)];
  });
  for (const line of [workload.name, ...formatTable(HEADER, rows), ""]) printLine(line);
}

async function main({ rounds, selected, against }: Settings): Promise<number> {
  await withTargets([null, ...against], async (targets) => {
    for (const workload of selected) await compare(targets, workload, rounds);
  });
  return 0;
}

if (import.meta.main) Deno.exit(await runWith(settings, USAGE, main));
