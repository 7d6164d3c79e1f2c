/**
 * The end of a world with damaged blocks. Scrubs must repair all damage for which there is evidence,
 * and list the rest. The decisions of an administrator must then leave two equal and readable disks.
 */
import { CHUNK_BLOCKS } from "../volume/disk/seals.ts";
import { MOST_REPLACED } from "../volume/integrity/examination.ts";
import { planesOf } from "./checks/health.ts";
import { damageOn, disksOf } from "./checks/stored_damage.ts";
import { orderRepair } from "./faults/block_faults.ts";
import { Violation } from "./ground/violation.ts";
import type { DataPlane } from "./machine/data_plane.ts";
import type { World } from "./world.ts";

/** The deadtimes that a scrub may take. */
const SCRUB_TIME = 20;

/** Lets all bad sectors fail at once from now on, so that the usual time limits apply. */
export function endSlowErrors({ machines }: World): void {
  for (const { surface } of machines.flatMap(({ disks }) => [...disks.values()])) {
    for (const sector of surface.bad.values()) sector.delay = 0;
  }
}

/** The cluster must be healthy, and the clients must have stopped. */
export function endDamage(world: World, volume: string): void {
  const primary = planesOf(world).find((each) => each.volume === volume && each.serving)!;
  // The first scrub may have begun before the last fault.
  awaitScrub(world, primary);
  awaitScrub(world, primary);
  for (const block of damagedBlocks(world, volume)) {
    const why = complaint(world, volume, block);
    if (why === null) continue;
    throw new Violation("damage", `after a scrub, block ${block} of ${volume} ${why}`);
  }
  const nodes = world.machines.filter(({ disks }) => disks.has(volume)).map(({ name }) => name);
  for (const choice of [...nodes.map((keep) => ({ keep })), { zero: true }]) {
    const blocks = damagedBlocks(world, volume);
    if (blocks.length === 0) return;
    for (const block of blocks) {
      orderRepair(world, primary.machine.name, volume, { ...choice, block });
    }
    world.schedule.run(world.now + world.options.deadtime);
  }
  const [left] = damagedBlocks(world, volume);
  if (left === undefined) return;
  throw new Violation("damage", `no decision repairs block ${left} of ${volume}`);
}

function awaitScrub({ schedule, options: { deadtime } }: World, primary: DataPlane): void {
  const [before, limit] = [primary.state.verified?.at, schedule.now + SCRUB_TIME * deadtime];
  primary.turn(() => primary.order({ type: "operate", id: 0, what: "verify" }));
  while (primary.state.verified?.at === before) {
    if (schedule.now > limit) throw new Violation("P4", `no scrub of ${primary.volume} finishes`);
    schedule.run(schedule.now + deadtime / 10);
  }
}

/** The blocks that are unreadable, differ or are listed. */
function damagedBlocks(world: World, volume: string): number[] {
  const disks = disksOf(world, volume);
  const lists = disks.map(damageOn);
  return [...disks[0]!.cache.keys()].filter((block) =>
    lists.some((list) => list.lists(block)) ||
    disks.some((disk) => disk.surface.bad.has(block) || disk.at(block) !== disks[0]!.at(block))
  );
}

/** Why the damage of a block should not have remained as it is, or null. */
function complaint(world: World, volume: string, block: number): string | null {
  const [disks, { integrity }] = [disksOf(world, volume), world];
  if (!disks.every((disk) => damageOn(disk).lists(block))) return "is damaged but not listed";
  const hasCopy = (each: number) =>
    disks.some((disk) => disk.surface.isIntact(each) && !damageOn(disk).isVoid(each));
  if (
    damageOn(disks[0]!).lostIn(block, block + 1).length > 0 &&
    !damageOn(disks[0]!).isDisputed(block)
  ) {
    return hasCopy(block) ? "counts as lost although one replica can read it" : null;
  }
  const chunk = Array.from({ length: CHUNK_BLOCKS }, (_, i) => block - block % CHUNK_BLOCKS + i);
  // A dispute remains even if a copy becomes readable later, and many repairs need a decision too.
  const mustAsk = chunk.some((each) => disks.every(({ surface }) => surface.harmedAt.has(each))) ||
    disks.some(({ surface }) => surface.harmedAt.size > MOST_REPLACED.unconfirmed);
  const isProvable = integrity.isSealed(volume, block) && integrity.isSealable(volume, block) &&
    chunk.every(hasCopy);
  return isProvable && !mustAsk ? "is listed although its seal shows which side is right" : null;
}
