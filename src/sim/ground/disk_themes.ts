/** The themes about damaged blocks and about the durability of commits. */
import type { FaultName } from "./fault_kinds.ts";
import { DEFAULT_OPTIONS } from "./options.ts";
import type { SeededRandom } from "./seeded_random.ts";
import { type Sketch, WEB } from "./sketch.ts";

/** The faults last long enough for probes of the disks, and for a resync to record a loss. */
export function sickDisks(random: SeededRandom): Sketch {
  const blocks = random.pick([40, 100, 100, 1100]);
  const replication: FaultName[] = ["replicationCut", "sessionReset", "slowDisk", "move", "power"];
  const disks: FaultName[] = ["lostWriteback", "diskUnreadable", "diskHang", "diskLoss", "grow"];
  return {
    layout: WEB,
    seals: true,
    duration: 50_000,
    scrubEvery: random.pick([2000, 4000, 12_000]),
    blocks,
    hotBlocks: random.pick([3, 12]),
    depth: 2,
    writes: random.pick([0.03, 0.15, 0.6]),
    storeSlots: blocks <= 100 && random.is(0.4) ? 48 : 0,
    protocol: random.pick(["A", "C", "C", "C"] as const),
    power: random.pick(["none", "many"] as const),
    diskTimeout: random.pick([0, 4]),
    metaDisk: random.pick(["internal", DEFAULT_OPTIONS.metaDisk]),
    faultInterval: random.pick([500, 1500]),
    always: random.pick<FaultName[]>([["badSector"], ["rot"], ["badSector", "rot"]]),
    sometimes: ["kill", "fuse", "shutdown", "isolate", "repair", ...replication, ...disks],
  };
}

/** Rot meets the steps that copy data. Writes are rare, so that most of it contradicts a seal. */
export function rottenCopies(random: SeededRandom): Sketch {
  return {
    layout: WEB,
    seals: true,
    duration: 50_000,
    scrubEvery: 12_000,
    blocks: random.pick([16, 40]),
    hotBlocks: 6,
    writes: random.pick([0.03, 0.15]),
    storeSlots: 48,
    power: random.is(0.3) ? "many" : "none",
    metaDisk: random.pick(["internal", DEFAULT_OPTIONS.metaDisk]),
    faultInterval: random.pick([6000, 10_000]),
    always: ["rottenCopy"],
    sometimes: ["kill", "shutdown", "move", "rot", "repair"],
  };
}

/** A client flushes so regularly that the Primary flushes early. `depth` is its longest burst. */
export function regularCommits(random: SeededRandom): Sketch {
  const seals = random.is(0.25);
  const disks: FaultName[] = seals ? ["lostWriteback", "repair"] : ["diskFull", "diskLoss"];
  return {
    layout: WEB,
    commits: random.pick(["1", "1", "2", "2,1,1"]),
    depth: random.pick([1, 3]),
    think: 20,
    blocks: 40,
    hotBlocks: 12,
    seals,
    scrubEvery: 4000,
    storeSlots: random.is(0.2) ? 48 : 0,
    protocol: random.is(0.05) ? "A" : "C",
    power: random.is(0.8) ? "many" : "none",
    guards: random.is(0.3),
    diskTimeout: random.pick([0, 4]),
    faultInterval: random.pick([2000, 5000]),
    always: seals ? ["badSector", "rot"] : ["sessionReset", "slowDisk"],
    sometimes: [
      ...["kill", "fuse", "shutdown", "isolate", "power", "blackout", "move", "restart"] as const,
      ...["replicationCut", "pauseWorker", "diskError", "diskHang"] as const,
      ...disks,
    ],
  };
}
