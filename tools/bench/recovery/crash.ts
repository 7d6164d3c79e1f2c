/**
 * Measures the resync after a power cut of the active node, alone and beside a client. The activity log
 * covers the whole volume, so the replicas compare all of it.
 */
import { sleep } from "../../../src/os/process/timers.ts";
import { EXTENT_BLOCKS } from "../../../src/volume/disk/layout.ts";
import type { Cluster } from "../../../tests/e2e/cluster.ts";
import { uri } from "../../../tests/e2e/mounts.ts";
import type { Node } from "../../../tests/e2e/node.ts";
import { fill } from "../fio.ts";
import { median } from "../table.ts";
import { type Commit, Committer } from "./committer.ts";

const BLOCK = 4096;
/** The milliseconds for which each kind of client rests between two commits. */
const CLIENTS = { "no client": null, "a mostly idle client": 10, "a busy client": 0 } as const;
/** The client's normal speed is measured for this many milliseconds after the resync. */
const CALM = 2000;
const TIMEOUT_MS = 600_000;

/** The beginning and the end, in milliseconds since 1970. */
type Period = readonly [number, number];

/** Returns the node that has taken over. */
async function crash(cluster: Cluster): Promise<Node> {
  const active = await cluster.waitForAnyOwner();
  const volume = await active.nbd();
  for (let at = 0; at < cluster.size; at += EXTENT_BLOCKS * BLOCK) {
    await volume.write(at, crypto.getRandomValues(new Uint8Array(BLOCK)));
  }
  await volume.flush();
  await volume.disconnect();
  await active.powerCut();
  await cluster.waitForOwner(cluster.other(active));
  return cluster.other(active);
}

/** Starts the crashed node. The times come from the event log, because polling the status costs time. */
async function resync(cluster: Cluster, active: Node): Promise<{ period: Period; mib: number }> {
  const known = active.journal().length;
  await cluster.other(active).powerOn();
  for (const end = Date.now() + TIMEOUT_MS; Date.now() < end; await sleep(1000)) {
    const events = active.journal().slice(known);
    const [began, ended] = ["connected", "resync-done"]
      .map((wanted) => events.find(({ rule }) => rule === wanted));
    if (began === undefined || ended === undefined) continue;
    await cluster.waitInSync(active);
    const mib = Number(began.known.dirtyBlocks) * BLOCK / 2 ** 20;
    return { period: [Date.parse(began.time), Date.parse(ended.time)], mib };
  }
  throw new Error("the resync did not finish");
}

const secondsIn = ([began, ended]: Period) => (ended - began) / 1000;

async function measureOnce(cluster: Cluster, rest: number | null): Promise<Record<string, number>> {
  const active = await crash(cluster);
  const client = rest === null ? null : new Committer(await active.nbd(), rest);
  const { period, mib } = await resync(cluster, active);
  const figures = { "MiB": mib, "MiB/s": mib / secondsIn(period) };
  if (client === null) return figures;
  const calm: Period = [Date.now(), Date.now() + CALM];
  await sleep(CALM);
  const commits = await client.stop();
  const within = ([from, to]: Period) => commits.filter(({ at }) => at >= from && at < to);
  const rateIn = (each: Period) => within(each).length / secondsIn(each);
  const latency = (some: Commit[]) => 1000 * median(some.map(({ took }) => took));
  return {
    ...figures,
    "% of the normal commits": 100 * rateIn(period) / rateIn(calm),
    "µs per commit": latency(within(period)),
    "µs afterwards": latency(within(calm)),
  };
}

/** Returns a line for each kind of client. The kinds take turns. */
export async function* measureCrashes(cluster: Cluster, rounds: number): AsyncGenerator<string> {
  await fill(uri(cluster.alpha));
  const results = Object.entries(CLIENTS)
    .map(([name, rest]) => ({ name, rest, all: [] as Record<string, number>[] }));
  for (let round = 0; round < rounds; round++) {
    for (const { rest, all } of results) all.push(await measureOnce(cluster, rest));
  }
  for (const { name, all } of results) {
    const medians = Object.keys(all[0]!)
      .map((unit) => `${median(all.map((each) => each[unit]!)).toFixed(0)} ${unit}`);
    const rates = all.map((each) => each["MiB/s"]!.toFixed(0)).join(", ");
    yield `resync beside ${name}: ${medians.join(", ")} (rates: ${rates})`;
  }
}
