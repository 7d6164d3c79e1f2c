/**
 * Measures the longest pause of a client whose Secondary disappears from the network. Both systems
 * meet the same fault at the same moment.
 */
import { printLine } from "../../../src/cli/base/output.ts";
import { median } from "../../../tools/bench/table.ts";
import type { Lab } from "../lab.ts";
import { CONTENDERS, DRBDSETUP, FIO } from "./contenders.ts";

/** DRBD notices a dead peer when a PING is unanswered. The first interval is its default, in seconds. */
const PING_INTERVALS = [10, 1];
/** DRBD's default for that answer, in tenths of a second. */
const PING_TIMEOUT = 5;
/** The clients run for this many seconds before the fault, and for as long after DRBD's PING is due. */
const MARGIN = 4;

/** Returns the longest latency of each contender's durable writes, in milliseconds. */
async function loseSecondary(lab: Lab, pingInterval: number): Promise<number[]> {
  const jobs = CONTENDERS.map(({ name, mount }) => `--name=${name} --filename=${mount}/load`);
  const clients = lab.a.must(`${FIO} --rw=randwrite --bs=4k --size=1m --sync=dsync \
    --thinktime=10ms --time_based --runtime=${pingInterval + 2 * MARGIN} ${jobs.join(" ")}`);
  const fault = lab.sleep(MARGIN).then(() => lab.isolate(lab.b, true));
  const [output] = await Promise.all([clients, fault]);
  // Without this, a client that ended before the fault would report no pause.
  await lab.a.must("grep -v cs:Connected /proc/drbd | grep cs:");
  await lab.isolate(lab.b, false);
  await lab.waitInSync();
  await lab.a.must("until grep -q 'cs:Connected.*UpToDate/UpToDate' /proc/drbd; do sleep 1; done");
  const report = JSON.parse(output) as { jobs: { write: { lat_ns: { max: number } } }[] };
  return report.jobs.map(({ write }) => Math.round(write.lat_ns.max / 1e6));
}

/** Prints the pauses with DRBD's default timeouts, and with its shortest interval between PINGs. */
export async function comparePauses(lab: Lab, rounds: number): Promise<void> {
  for (const interval of PING_INTERVALS) {
    // With different timeouts, one side gives the handshake up while the other still waits.
    for (const [index, server] of [lab.a, lab.b].entries()) {
      await server.must(`${DRBDSETUP} net-options 10.89.1.${1 + index}:7788 \
        10.89.1.${2 - index}:7788 --ping-int=${interval} --ping-timeout=${PING_TIMEOUT}`);
    }
    // The new interval applies from the next connection on.
    await loseSecondary(lab, Math.max(...PING_INTERVALS));
    const all: number[][] = [];
    while (all.length < rounds) all.push(await loseSecondary(lab, interval));
    const figures = CONTENDERS.map(({ name }, index) => {
      const pauses = all.map((each) => each[index]!);
      return `${name} ${median(pauses)} (${Math.min(...pauses)} to ${Math.max(...pauses)})`;
    });
    printLine(`pause in ms without the Secondary, ping-int ${interval}: ${figures.join(", ")}`);
  }
}
