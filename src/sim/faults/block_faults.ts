/** Damage to single blocks, and the decisions of an administrator about such damage. */
import type { RepairOrder } from "../../volume/integrity_types.ts";
import { planesOf } from "../checks/health.ts";
import { disksOf } from "../checks/stored_damage.ts";
import type { SeededRandom } from "../ground/seeded_random.ts";
import { NOISE, rotten } from "../hardware/block_values.ts";
import type { Machine } from "../machine/machine.ts";
import type { World } from "../world.ts";
import type { Fault, Undo } from "./faults.ts";
import { RequestKind } from "../../volume/types.ts";

interface Target {
  readonly world: World;
  readonly random: SeededRandom;
  readonly node: string;
  readonly volume: string;
  readonly during: (least?: number, most?: number) => number;
}

/** Prefers the blocks that clients use, and those that are damaged on the other disk. */
function drawBlock({ world, random, volume }: Target): number {
  const damaged = disksOf(world, volume).flatMap(({ surface }) => [...surface.harmedAt.keys()]);
  const likely = random.is(0.2) ? damaged : [...world.history(volume).written];
  return likely.length > 0 && random.is(0.7)
    ? random.pick(likely)
    : random.below(world.options.blocks);
}

/** Some sectors fail more slowly than the volume's timeout, and some become readable again. */
export function drawBadSector(target: Target): Fault[] {
  const { node, volume, random, during } = target;
  const delay = during(0, random.pick([0, 0, 0.05, 0.05, 0.5, 3]));
  const duration = random.is(0.3) ? during(0.1, 15) : null;
  return [{ fault: "badSector", node, volume, block: drawBlock(target), delay, for: duration }];
}

/** A block turns into noise, or returns to an earlier value because the disk has dropped a write. */
export function drawRot(target: Target): Fault[] {
  const { world, node, volume, random } = target;
  const block = drawBlock(target);
  const older = random.is(0.5) ? world.history(volume).previousValue(block) : undefined;
  return [{ fault: "rot", node, volume, block, value: older ?? NOISE + random.below(NOISE) }];
}

/** The administrator does not know which side is right. */
export function drawRepair({ world, random, node, volume }: Target): Fault[] {
  const primary = planesOf(world).find((each) => each.volume === volume && each.serving);
  if (primary === undefined) return [];
  const { lost, disputed, mismatched = [] } = primary.state.integrity!;
  const blocks = [...lost, ...[...disputed, ...mismatched].filter((_, i) => i % 2 === 0)];
  if (blocks.length === 0) return [];
  const order = { block: random.pick(blocks), ...random.pick([{ keep: node }, { zero: true }]) };
  return [{ fault: "repair", node: primary.machine.name, volume, order }];
}

/** Carries out the fault on a machine whose agent runs. */
export function harmBlock(
  world: World,
  fault: Extract<Fault, { fault: "badSector" | "rot" }>,
  undo: Undo,
): void {
  const { node, volume, block } = fault;
  const { surface, cache } = world.machine(node).disks.get(volume)!;
  if (fault.fault === "badSector") {
    const sector = { delay: fault.delay };
    surface.bad.set(block, sector);
    undo(fault.for, () => surface.bad.get(block) === sector && surface.bad.delete(block));
  } else {
    const value = cache[block]!;
    // No comparison could find a block that has returned to the value of an outdated replica.
    const isAtRest = disksOf(world, volume)
      .every(({ cache, stable }) => cache[block] === value && stable[block] === value);
    if (!isAtRest || value < 0 || value >= NOISE || value === fault.value) return;
    surface.rot.set(block, rotten(value, fault.value));
  }
  surface.harmedAt.set(block, world.now);
}

/** Runs `bascule volume verify` on a machine whose agent runs. */
export function orderScrub({ agent }: Machine, volume: string): void {
  agent!.volumes.get(volume)?.order({ type: "operate", id: 0, what: "verify" });
}

/** Runs `bascule volume repair` for one block. */
export function orderRepair(
  world: World,
  node: string,
  volume: string,
  order: RepairOrder & { readonly block: number },
): void {
  const plane = world.planeOf(node, volume);
  plane?.turn(() => {
    world.integrity.ordered(volume, order.block);
    plane.order({ type: "operate", id: 0, what: "repair", ...order });
  });
}

/** Writes the next value as a client does, if the node serves the volume. */
export function writeBlock(
  world: World,
  { node, volume, block }: Fault & { fault: "write" },
): void {
  const [plane, history] = [world.planeOf(node, volume), world.history(volume)];
  if (!plane?.serving) return;
  plane.turn(() => {
    const value = history.nextValue();
    const write = history.begin("write", block, value, false, world.now, node, plane);
    const answered = (errno: number) => {
      if (errno !== 0) return;
      history.end(write, world.now);
      world.replicas.acknowledged(plane, block, value, write.began);
    };
    plane.submit({ kind: RequestKind.Write, first: block, blocks: 1, value, fua: false, answered });
  });
}
