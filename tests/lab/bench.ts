/**
 * `deno task lab bench` compares ext4 on a bascule volume with ext4 on the kernel's DRBD. Both use
 * protocol C, the same guests, the same kind of disk and the same link. They run alternately, so
 * that a temporary slowdown affects both.
 *
 * Neither kind of guest is neutral. User-mode Linux has one processor and slow system calls, of which
 * DRBD makes none. With `--emulated`, QEMU gives each server two processors, but computes slowly.
 *
 * @module
 */
import { printError, printLine } from "../../src/cli/base/output.ts";
import { median } from "../../tools/bench/table.ts";
import { Lab } from "./lab.ts";
import { PLAIN, type Plan } from "./plan.ts";

/** The cluster that is measured. */
export const BENCH: Plan = {
  ...PLAIN,
  sizeMiB: 128,
  memoryMiB: 768,
  processors: 2,
  deadtime: 30,
  spareDisk: true,
  resources: ['"mount:/srv"'],
  packages: ["fio", "drbd-utils"],
};

const SECONDS = 4;
const MOUNTS = ["/srv", "/drbd"] as const;
const WORKLOADS = {
  "4k write + fdatasync, depth 1": "--rw=randwrite --bs=4k --iodepth=1 --fdatasync=1",
  "4k random write, depth 16": "--rw=randwrite --bs=4k --iodepth=16",
  "128k write, depth 4": "--rw=write --bs=128k --iodepth=4",
};
const FIO = "fio --thread --output-format=json --size=32m --direct=1 --ioengine=libaio";

/** Sets up DRBD on the spare disks of both servers, and mounts it on the first server. */
export async function startDrbd({ a, b }: Lab): Promise<void> {
  await Promise.all([a, b].map((server, index) =>
    server.must(`set -e
      modprobe drbd usermode_helper=/bin/true
      mkdir -p /var/lib/drbd /var/lock /var/run/drbd /drbd
      drbdmeta --force 0 v08 /dev/vdd internal create-md
      PATH=$PATH:/lib/drbd
      drbdsetup-84 new-resource rival
      drbdsetup-84 new-minor rival 0 0
      drbdsetup-84 attach 0 /dev/vdd /dev/vdd internal
      drbdsetup-84 connect rival 10.89.1.${1 + index}:7788 10.89.1.${2 - index}:7788 \
        --protocol=C --ping-timeout=100
      until grep -q cs:Connected /proc/drbd; do sleep 1; done`)
  ));
  await a.must(`set -e
    /lib/drbd/drbdsetup-84 new-current-uuid 0 --clear-bitmap
    /lib/drbd/drbdsetup-84 primary 0
    mke2fs -q -t ext4 -b $(stat -f -c %S /srv) -E lazy_itable_init=0,lazy_journal_init=0 /dev/drbd0
    mount /dev/drbd0 /drbd
    for at in ${MOUNTS.join(" ")}; do dd if=/dev/zero of=$at/load bs=1M count=32 conv=fsync; done`);
}

/**
 * Measures the IOPS of each workload on each mount. Each run includes a final sync, so that its
 * cached writes do not slow down the next run.
 */
async function playRound(lab: Lab, round: number): Promise<Map<string, number>> {
  const mounts = round % 2 === 0 ? MOUNTS : MOUNTS.toReversed();
  const jobs = Object.entries(WORKLOADS).flatMap(([name, load]) =>
    mounts.map((at) => `--name='${name}${at}' --stonewall --filename=${at}/load ${load}`)
  );
  const timed = `--time_based --runtime=${SECONDS} --end_fsync=1`;
  const said = await lab.a.must(`${FIO} ${timed} ${jobs.join(" ")}`);
  // Check that both systems still replicate, because either would be faster without its peer.
  await lab.a.must("grep 'cs:Connected.*UpToDate/UpToDate' /proc/drbd");
  if ((await lab.status(lab.a))?.volumes[0]?.upToDate.length !== 2) {
    throw new Error("a replica went out of sync under the load; measure on a less busy machine");
  }
  const done: { jobname: string; write: { iops: number } }[] = JSON.parse(said).jobs;
  return new Map(done.map(({ jobname, write }) => [jobname, write.iops]));
}

/**
 * V8 optimizes code that has run some thousand times, which takes a server a moment and a guest minutes.
 * The warm-up is therefore a number of requests, and not a time. It mixes all kinds of request, because
 * a kind that appears later makes V8 discard the optimized code.
 */
export async function warmUp(lab: Lab): Promise<void> {
  const load = "--rw=randwrite --bssplit=4k/85:128k/15 --iodepth=4 --fdatasync=6 --norandommap";
  const said = await lab.a.must(`${FIO} --name=warm --filename=/srv/load ${load} --io_size=440m`);
  const { total_ios, runtime } = JSON.parse(said).jobs[0].write;
  printError(`warmed up with ${total_ios} writes in ${Math.round(runtime / 1000)} s`);
  await playRound(lab, 0);
}

/** Runs `count` rounds, and prints the medians. */
export async function compare(lab: Lab, count: number): Promise<void> {
  const rounds: Map<string, number>[] = [];
  while (rounds.length < count) {
    rounds.push(await playRound(lab, rounds.length));
    const rates = [...rounds.at(-1)!].map(([job, iops]) => `${job} ${iops.toFixed(0)}`);
    printError(`round ${rounds.length} of ${count}: ${rates.join("; ")}`);
  }
  const load = `load ${Deno.loadavg()[1]!.toFixed(1)} on ${navigator.hardwareConcurrency} cores`;
  printLine(`Requests a second, medians of ${count} rounds of ${SECONDS} s; ${load}`);
  for (const name of Object.keys(WORKLOADS)) {
    const [ours = [], theirs = []] = MOUNTS.map((at) => rounds.map((one) => one.get(name + at)!));
    const ratios = ours.map((iops, round) => iops / theirs[round]!);
    printLine(
      `${name}: bascule ${median(ours).toFixed(0)}, DRBD ${median(theirs).toFixed(0)}, ` +
        `× ${median(ratios).toFixed(2)} (${Math.min(...ratios).toFixed(2)} to ` +
        `${Math.max(...ratios).toFixed(2)})`,
    );
  }
}

/** Runs the whole benchmark on newly created guests. */
export async function bench(rounds: number, emulated: boolean): Promise<void> {
  const lab = await Lab.create(BENCH, emulated);
  try {
    await lab.withLogsOnFailure(async () => {
      await lab.settle();
      await startDrbd(lab);
      const processors = (await lab.a.must("nproc")).trim();
      printLine(`${emulated ? "QEMU" : "User-mode Linux"}; processors per server: ${processors}`);
      await warmUp(lab);
      await compare(lab, rounds);
    });
  } finally {
    await lab.remove();
  }
}
