/**
 * `deno task bench flush` measures what the flushes of a mount cost its programs, and the age of the
 * files that a power cut still loses. It needs root.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { formatTable, printError, printLine } from "../../../src/cli/base/output.ts";
import { LONG_DEADTIME, withCluster } from "../../../tests/e2e/cluster.ts";
import { must } from "../../../tests/e2e/network.ts";
import { namespacesMissing } from "../../../tests/os/namespace.ts";
import { Disk } from "../commit/pairs.ts";
import { runWith, wholeNumber } from "../run.ts";
import { median } from "../table.ts";
import { CLIENT, type Load, LOADS, POSTGRESQL, prepareInputs, startDatabase } from "./loads.ts";
import { Site } from "./site.ts";

const USAGE = `deno task bench flush [--rounds N] [--only TEXT] [--flush MICROSECONDS]
--only: measure the rows whose names contain this text, such as "xfs: pgbench" or "cut"
--flush: the time that each disk needs for a flush; default: 1000`;

const SIZE_MIB = 1024;
const SCENES = ["closed", "appended", "open", "copying", "rewriting"];

function settings() {
  const { values } = parseArgs({
    args: Deno.args,
    options: {
      rounds: { type: "string", default: "5" },
      only: { type: "string", default: "" },
      flush: { type: "string", default: "1000" },
    },
  });
  const rounds = wholeNumber("rounds", values.rounds);
  return { rounds, only: values.only, flush: wholeNumber("flush", values.flush) };
}

type Settings = ReturnType<typeof settings>;

async function emptyDirectory(site: Site): Promise<string> {
  const work = `${site.path}/work`;
  await must(["sh", "-c", 'rm -rf "$0" && mkdir "$0"', work]);
  await site.sync();
  return work;
}

/** Returns the speed, and the flushes of the Secondary's disk for each unit of work. */
async function sample(site: Site, load: Load, work: string) {
  const before = site.peer.flushes;
  const began = performance.now();
  const speed = await load.run(site, work);
  const units = speed * (performance.now() - began) / 1000;
  return { speed, flushes: (site.peer.flushes - before) / units };
}

async function costOf(site: Site, load: Load, rounds: number): Promise<string[]> {
  const pairs = [];
  for (let round = 0; round < rounds; round++) {
    const samples = [];
    // The order alternates, because a database slows down as it fills.
    for (const isOn of round % 2 === 0 ? [false, true] : [true, false]) {
      const work = await emptyDirectory(site);
      const measure = () => sample(site, load, work);
      samples[Number(isOn)] = isOn ? await site.flushed(measure) : await measure();
    }
    pairs.push({ off: samples[0]!, on: samples[1]! });
  }
  const speeds = pairs.map(({ off, on }) => on.speed / off.speed);
  return [
    median(pairs.map(({ off }) => off.speed)).toPrecision(3),
    median(speeds).toFixed(2),
    `${Math.min(...speeds).toFixed(2)}-${Math.max(...speeds).toFixed(2)}`,
    median(pairs.map(({ off, on }) => on.flushes / off.flushes)).toFixed(2),
  ];
}

async function windowOf(site: Site, scene: string, rounds: number): Promise<string[]> {
  const ages = [];
  for (let round = 0; round < rounds; round++) {
    const work = await emptyDirectory(site);
    const told = await site.flushed(() => must([...CLIENT, "files", work, scene]));
    await site.remount();
    ages.push(Number(await must([...CLIENT, "lost", work, told])));
  }
  return [median(ages).toFixed(2), Math.max(...ages).toFixed(2)];
}

async function measure(site: Site, { rounds, only }: Settings): Promise<void> {
  const costs: string[][] = [];
  const windows: string[][] = [];
  const add = async (table: string[][], name: string, row: () => Promise<string[]>) => {
    if (!name.includes(only)) return;
    table.push([name, ...await row()]);
    printError(table.at(-1)!.join("  "));
  };
  await prepareInputs(site);
  for (const type of ["ext4", "xfs"]) {
    await site.format(type);
    for (const load of LOADS) {
      await add(costs, `${type}: ${load.name}`, async () => {
        await using _database = load.name.startsWith("pgbench") ? await startDatabase(site) : null;
        return await costOf(site, load, rounds);
      });
      await must(["rm", "-rf", `${site.path}/database`]);
    }
    for (const scene of SCENES) {
      await add(windows, `${type}: cut, ${scene}`, () => windowOf(site, scene, rounds));
    }
  }
  const header = ["LOAD", "PER SECOND WITHOUT", "RELATIVE SPEED", "RANGE", "RELATIVE FLUSHES"];
  for (const line of formatTable(header, costs)) printLine(line);
  for (const line of formatTable(["OLDEST LOSS", "MEDIAN S", "MOST S"], windows)) printLine(line);
}

async function main(how: Settings): Promise<number> {
  const programs = ["cc", "nbdfuse", "losetup", "mkfs.xfs", "fio", `${POSTGRESQL}/pgbench`];
  const missing = namespacesMissing([...programs, CLIENT[0]!]);
  if (missing !== undefined) {
    printError(`this benchmark cannot run: ${missing}`);
    return 1;
  }
  await withCluster({ sizeMiB: SIZE_MIB, deadtime: LONG_DEADTIME }, async (cluster) => {
    const { alpha, beta, network } = cluster;
    const disks = [];
    for (const { disk } of [alpha, beta]) disks.push(await Disk.create(network, disk, SIZE_MIB));
    await cluster.start();
    for (const disk of disks) disk.setFlushTime(how.flush);
    await using cleanup = new AsyncDisposableStack();
    await measure(await Site.open(cluster, disks[1]!, cleanup), how);
    // A Primary would be faster without its peer.
    if ((await alpha.volume())?.upToDate.length !== 2) throw new Error("a replica is out of sync");
  });
  return 0;
}

Deno.exit(await runWith(settings, USAGE, main));
