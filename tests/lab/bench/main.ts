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
import { printLine } from "../../../src/cli/base/output.ts";
import { Lab } from "../lab.ts";
import { PLAIN, type Plan } from "../plan.ts";
import { startDrbd } from "./contenders.ts";
import { compareDatabases } from "./database.ts";
import { compareJournalCommits } from "./journal.ts";
import { comparePauses } from "./pause.ts";
import { compareResyncs } from "./resync.ts";
import { compareWrites, showCounts, showDurability, warmUp } from "./writes.ts";

/** The cluster that is measured. */
export const BENCH: Plan = {
  ...PLAIN,
  sizeMiB: 256,
  memoryMiB: 1024,
  processors: 2,
  deadtime: 30,
  spareDisk: true,
  resources: ['"mount:/srv"'],
  packages: ["fio", "drbd-utils", "postgresql-15", "dash", "sqlite3"],
};

/** The times that `bascule init` writes. The load of the other parts would cause failovers with them. */
const ALERT: Plan = { ...BENCH, keepalive: 0.2, deadtime: 3, timeouts: "" };

/** The parts of the benchmark by name, in the order in which they run. */
export const PARTS: Readonly<Record<string, (lab: Lab, rounds: number) => Promise<void>>> = {
  async counts(lab) {
    await showDurability(lab);
    await showCounts(lab);
  },
  writes: compareWrites,
  journal: compareJournalCommits,
  database: compareDatabases,
  resync(lab, rounds) {
    const fewer = Math.ceil(rounds / 2);
    printLine(`Medians of ${fewer} rounds`);
    return compareResyncs(lab, fewer);
  },
  pause: comparePauses,
};

/** Runs the named parts, or all if none is named, on newly created guests. */
export async function bench(
  parts: readonly string[],
  rounds: number,
  emulated: boolean,
): Promise<void> {
  const wanted = Object.keys(PARTS).filter((name) => parts.length === 0 || parts.includes(name));
  for (const [plan, names] of Map.groupBy(wanted, (name) => name === "pause" ? ALERT : BENCH)) {
    const lab = await Lab.create(plan, emulated);
    try {
      await lab.withLogsOnFailure(async () => {
        await lab.settle();
        await startDrbd(lab);
        const processors = (await lab.a.must("nproc")).trim();
        printLine(`${emulated ? "QEMU" : "User-mode Linux"}; processors per server: ${processors}`);
        if (plan === BENCH) await warmUp(lab);
        printLine(`Medians of ${rounds} rounds, with their range or that of the ratios`);
        for (const name of names) await PARTS[name]!(lab, rounds);
        const load = Deno.loadavg()[1]!.toFixed(1);
        printLine(`Load ${load} on ${navigator.hardwareConcurrency} cores`);
      });
    } finally {
      await lab.remove();
    }
  }
}
