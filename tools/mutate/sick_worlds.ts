/** Directed worlds with damaged blocks. Their clients only read and flush, and n1 is Primary at first. */
import type { TimedFault } from "../../src/sim/faults/faults.ts";
import type { Options } from "../../src/sim/ground/options.ts";
import { NOISE } from "../../src/sim/hardware/block_values.ts";
import { EIO } from "../../src/sim/hardware/disk.ts";
import type { DirectedWorld } from "./mutation.ts";

const volume = "data";
const write = (
  at: number,
  block = 5,
  node = "n1",
) => ({ at, fault: "write", node, volume, block } as const);
const scrub = (at: number, node = "n1") => ({ at, fault: "scrub", node, volume } as const);
const rot = (
  at: number,
  node: string,
  block = 5,
  value = NOISE,
) => ({ at, fault: "rot", node, volume, block, value } as const);
const bad = (
  at: number,
  node: string,
) => ({ at, fault: "badSector", node, volume, block: 5, delay: 0, for: null } as const);
const kill = (at: number, node: string, down = 100) => ({ at, fault: "kill", node, down } as const);
const enlarge = (
  at: number,
  node: string,
) => ({ at, fault: "enlarge", node, volume, size: 1 << 20 } as const);
const cut = (at: number) => ({ at, fault: "cut", routes: ["*-*/r"], for: 6000 } as const);
const move = (
  at: number,
) => ({ at, fault: "command", command: { type: "move", group: "web" } } as const);

const outage = (
  at: number,
) => ({
  at,
  fault: "diskError",
  node: "n1",
  volume,
  errno: EIO,
  writeback: true,
  for: 6000,
} as const);
const replace = (
  at: number,
) => ({ at, fault: "diskLoss", node: "n2", volume, seed: 1, down: 100 } as const);

const blackout = (at: number) =>
  ["n1", "n2"].map((node) => ({ ...kill(at, node), fault: "power" } as const));
const snapshot = (at: number) => ({ at, fault: "snapshot", volume, name: "kept" } as const);
const rollback = (
  at: number,
) => ({ at, fault: "rollback", volume, name: "kept", undo: false } as const);
const backup = (at: number) => ({ at, fault: "backup", node: "n1", volume } as const);

function world(faults: readonly TimedFault[], options: Partial<Options> = {}): DirectedWorld {
  const timing = { keepalive: 500, deadtime: 2000, duration: faults.at(-1)!.at + 8000 };
  const clients = { clients: 1, think: 100, writes: 0, hotBlocks: 8 };
  return { faults, options: { ...timing, ...clients, seals: true, blocks: 8, ...options } };
}

const STORE = { storeSlots: 48 };
const SEALED = [write(8000), scrub(9000)];
/** A write moves rot into the store before any read has met it. */
const PRESERVED = [scrub(9000), snapshot(10_000), rot(11_000, "n1"), write(11_001)];
/** Each replica has the only correct copy of one block. */
const DISPUTED = [write(8000, 1), rot(9000, "n1"), rot(9001, "n2", 6), scrub(10_000)];
/** Only n1 has a write, and cannot read it. A write before the end of the session could still arrive. */
const VOID = [cut(8000), write(12_500), bad(13_900, "n1")];

/** The worlds, by what happens in them. */
export const SICK_WORLDS = {
  sealedRot: world([...SEALED, rot(11_000, "n1"), rot(11_001, "n2", 6)]),
  sealedRotAndBadSector: world([...SEALED, rot(11_000, "n1"), bad(11_001, "n2")]),
  rotUnderSnapshots: world([scrub(9000), rot(14_000, "n1"), rot(16_000, "n2", 6)], STORE),
  sameRotTwice: world([...SEALED, rot(11_000, "n1"), rot(11_001, "n2")]),
  rotAndDetachedDisk: world([...SEALED, rot(11_000, "n2"), outage(12_000), move(19_000)]),
  rotAndReplacedDisk: world([...SEALED, rot(11_000, "n1"), replace(12_000)], STORE),
  rotAndWrite: world([scrub(9000), rot(14_000, "n1"), write(14_001)], STORE),
  rotAndRollback: world([...PRESERVED, rollback(12_000)], STORE),
  rotBlackoutAndRollback: world(
    [...PRESERVED, ...blackout(13_000), rollback(22_000)],
    { ...STORE, power: "many" },
  ),
  // The rot and the write fall between the snapshot of the backup and its last read.
  rotDuringBackup: world(
    [scrub(9000), backup(11_000), rot(11_400, "n1", 1000), write(11_401, 1000)],
    { ...STORE, blocks: 1024 },
  ),
  // The write breaks the seal, so only the entry keeps the rot out of the second backup.
  rotAndBackupAlone: world([
    scrub(9000),
    { ...cut(10_000), for: 14_000 },
    rot(15_000, "n1"),
    backup(16_000),
    write(18_000, 20),
    backup(19_000),
  ], { ...STORE, blocks: 32 }),
  // The Secondary forgets the break of its seal, and the detached disk has the old content.
  detachedDiskAndCrashes: world([
    ...SEALED,
    outage(11_000),
    write(14_000),
    ...["n1", "n2"].map((node) => kill(14_020, node, 4000)),
  ]),
  rotAndBlackout: world([
    ...SEALED,
    rot(11_000, "n1"),
    ...blackout(12_000),
  ], { ...STORE, power: "many" }),
  writeAndSwitchover: world([...SEALED, write(11_000), move(12_000)]),
  writeAndCrashes: world([...SEALED, write(11_000), kill(11_020, "n1"), kill(11_021, "n2", 6000)]),
  // The Secondary forgets the break of its seal, and later the write too.
  forgottenBreak: world([
    ...SEALED,
    write(11_000),
    kill(11_020, "n2"),
    move(17_000),
    rot(20_000, "n2", 5, 1),
    scrub(21_000, "n2"),
  ]),
  writeDuringScrub: world([
    { at: 7000, fault: "slowDisk", node: "n2", volume, latency: [200, 200], for: 4000 },
    scrub(8000),
    write(8300),
  ], { blocks: 1024 }),
  // The client is too slow to flush.
  scrubAndBlackout: world([
    ...[1, 2, 3, 4, 5].map((block) => write(8000 + block, block)),
    scrub(9000),
    ...blackout(11_000),
  ], { power: "many", think: 1e9 }),
  growthAndCrashes: world([
    ...SEALED,
    enlarge(10_000, "n2"),
    enlarge(11_000, "n1"),
    kill(11_280, "n1", 3000),
    kill(11_281, "n2", 3000),
  ], { think: 1e9 }),
  disputeAndCrash: world([...DISPUTED, kill(11_000, "n1")]),
  disputeAndWrite: world([...DISPUTED, write(11_000)]),
  disputeAndBadSector: world([...DISPUTED, bad(11_000, "n2")]),
  voidAndSwitchover: world([...VOID, move(32_000)]),
  voidAndLostWriteback: world([
    ...VOID,
    outage(32_000),
  ]),
  voidUnderSnapshots: world([...VOID, cut(36_000), write(40_500)], STORE),
} satisfies Record<string, DirectedWorld>;
