/**
 * `deno task bench commit` measures the latency of commits on real agents, whose link and disks have
 * known delays. It needs root.
 *
 * The same commits are replayed on a model, which is a minimal C server with DRBD's order of steps.
 * Their physical limit is calculated from the round trip and the flush that the same round measures.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { printError, printLine } from "../../../src/cli/base/output.ts";
import { type Cluster, LONG_DEADTIME, withCluster } from "../../../tests/e2e/cluster.ts";
import { type Network, run } from "../../../tests/e2e/network.ts";
import { namespacesMissing } from "../../../tests/os/namespace.ts";
import { delayReplication } from "../distance.ts";
import { runWith, wholeNumber } from "../run.ts";
import { OURS } from "../suites.ts";
import { median } from "../table.ts";
import { Disk, type Pair, runClient, SIZE_MIB, startAgents, startModel } from "./pairs.ts";
import { commitTable, type Sample } from "./table.ts";
import { type Hardware, physicalLimit, type Workload, WORKLOADS } from "./workloads.ts";

const USAGE = `deno task bench commit [--rounds N] [--against EXECUTABLE]… [--only COMMIT]
  [--round-trip MICROSECONDS] [--flush MICROSECONDS] [--slow-flush MICROSECONDS] [--protocol A|B|C]
  [--warm-up PASSES]
--against: also measure this executable of bascule
--only: measure the commits whose name contains this text
--round-trip, --flush, --slow-flush: the delays that are added; default: 1000, 500 and 10000
--warm-up: the passes of about 4,600 requests that precede the measurement; default: 1`;

/**
 * One pass of the warm-up has this many rounds' worth of commits. After it, most of the agents' code is
 * compiled, but not yet by V8's last tier.
 */
const WARM_UP_ROUNDS = 5;
/** At most this many commits precede the measured ones, so that a server adapts to the workload. */
const LEAD_IN = 25;

function settings() {
  const { values } = parseArgs({
    args: Deno.args,
    options: {
      rounds: { type: "string", default: "5" },
      against: { type: "string", multiple: true, default: [] },
      only: { type: "string", default: "" },
      "round-trip": { type: "string", default: "1000" },
      flush: { type: "string", default: "500" },
      "slow-flush": { type: "string", default: "10000" },
      protocol: { type: "string", default: "C" },
      "warm-up": { type: "string", default: "1" },
    },
  });
  const protocol = (["A", "B", "C"] as const).find((each) => each === values.protocol);
  if (protocol === undefined) throw new TypeError(`--protocol ${values.protocol}`);
  const workloads = WORKLOADS.filter(({ name }) => name.includes(values.only));
  if (workloads.length === 0) throw new TypeError(`--only ${values.only}`);
  return {
    rounds: wholeNumber("rounds", values.rounds),
    against: [...new Set(values.against.map((path) => Deno.realPathSync(path)))],
    roundTrip: wholeNumber("round-trip", values["round-trip"]),
    flush: wholeNumber("flush", values.flush),
    slowFlush: wholeNumber("slow-flush", values["slow-flush"]),
    warmUp: wholeNumber("warm-up", values["warm-up"]),
    protocol,
    workloads,
  };
}

type Settings = ReturnType<typeof settings>;

function commitsOf(workload: Workload, count: number): string[] {
  const between = (least: number, most: number) =>
    least + Math.floor(Math.random() * (most - least + 1));
  return Array.from({ length: count }, () => workload.commit(between));
}

async function measureHardware(network: Network, probe: Disk): Promise<Hardware> {
  return {
    roundTrip: median(await runClient(network, "round-trips", network.address("beta", 1), "30")),
    flush: median(await runClient(network, "flushes", probe.path, "15")),
  };
}

async function replay(network: Network, pair: Pair, commits: string[], measured: number) {
  const before = pair.disks.map(({ flushes }) => flushes);
  const times = await runClient(network, "commits", pair.socket, ...commits);
  return {
    contender: pair.name,
    times: times.slice(-measured),
    flushes: pair.disks.map(({ flushes }, disk) => (flushes - before[disk]!) / commits.length),
  };
}

async function measure({ network }: Cluster, pairs: readonly Pair[], how: Settings) {
  const probe = await Disk.create(network, `${network.directory}/probe.img`);
  const disks = [probe, ...pairs.flatMap((pair) => pair.disks)];
  const warmUp = WORKLOADS.flatMap((each) => commitsOf(each, WARM_UP_ROUNDS * each.count));
  for (let pass = 0; pass < how.warmUp; pass++) {
    await Promise.all(pairs.map((pair) => replay(network, pair, warmUp, 0)));
  }
  const samples: Sample[] = [];
  const probes: (Hardware & { disks: string })[] = [];
  for (let round = 0; round < how.rounds; round++) {
    const hardwareOf = new Map<boolean, Hardware>();
    for (const each of how.workloads) {
      const { name: workload, count, slowDisks = false } = each;
      for (const disk of disks) disk.setFlushTime(slowDisks ? how.slowFlush : how.flush);
      const hardware = hardwareOf.get(slowDisks) ?? await measureHardware(network, probe);
      hardwareOf.set(slowDisks, hardware);
      const commits = commitsOf(each, Math.min(count, LEAD_IN) + count);
      const times = commits.slice(-count).map((commit) => physicalLimit(commit, hardware));
      samples.push({ workload, contender: "limit", times, flushes: [] });
      // Rotate the order, so that no contender is always the first after a change of workload.
      for (let n = 0; n < pairs.length; n++) {
        const pair = pairs[(n + round) % pairs.length]!;
        samples.push({ workload, ...await replay(network, pair, commits, count) });
      }
    }
    for (const [slow, hardware] of hardwareOf) {
      probes.push({ ...hardware, disks: slow ? "Slow disks" : "Disks" });
    }
    printError(`round ${round + 1} of ${how.rounds}`);
  }
  printLine(`Medians of ${how.rounds} rounds with protocol ${how.protocol}`);
  printLine(`Round trip: ${median(probes.map(({ roundTrip }) => roundTrip)).toFixed(2)} ms`);
  for (const [name, all] of Map.groupBy(probes, ({ disks }) => disks)) {
    printLine(`${name}: ${median(all.map(({ flush }) => flush)).toFixed(2)} ms for a flush`);
  }
  for (const line of commitTable(samples, OURS)) printLine(line);
}

/** Runs `work` with one cluster for this tree's executable, and one for each other executable. */
function withClusters(
  how: Settings,
  work: (clusters: readonly Cluster[]) => Promise<void>,
  clusters: readonly Cluster[] = [],
): Promise<void> {
  if (clusters.length > how.against.length) return work(clusters);
  const options = { sizeMiB: SIZE_MIB, deadtime: LONG_DEADTIME, protocol: how.protocol };
  return withCluster(options, async (cluster) => {
    const executable = how.against[clusters.length - 1];
    for (const node of cluster.nodes) node.executable = executable ?? node.executable;
    await delayReplication(cluster.network, how.roundTrip);
    await withClusters(how, work, [...clusters, cluster]);
  });
}

async function main(how: Settings): Promise<number> {
  const missing = namespacesMissing(["cc", "chrt", "nsenter", "python3"]);
  if (missing !== undefined || (await run(["/usr/bin/python3", "-c", "import nbd"])).code !== 0) {
    printError(`this benchmark cannot run: ${missing ?? "python3-libnbd is not installed"}`);
    return 1;
  }
  await withClusters(how, async (clusters) => {
    const names = [OURS, ...how.against];
    const pairs = [await startModel(clusters[0]!)];
    for (const [n, cluster] of clusters.entries()) {
      pairs.push(await startAgents(names[n]!, cluster));
    }
    await measure(clusters[0]!, pairs, how);
    for (const { alpha } of clusters) {
      // A Primary would be faster without its peer.
      if ((await alpha.volume())?.upToDate.length !== 2) {
        throw new Error("a replica is out of sync");
      }
    }
  });
  return 0;
}

Deno.exit(await runWith(settings, USAGE, main));
