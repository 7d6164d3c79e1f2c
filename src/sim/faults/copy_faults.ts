/**
 * An administrator's snapshots, rollbacks and backups. The group is not stopped for a rollback, so the
 * snapshot layer itself has to refuse the writes of clients.
 */
import type { LayerCommand } from "../../volume/layer_types.ts";
import { planesOf } from "../checks/health.ts";
import type { SeededRandom } from "../ground/seeded_random.ts";
import { NOISE } from "../hardware/block_values.ts";
import { EIO } from "../hardware/disk.ts";
import type { DataPlane } from "../machine/data_plane.ts";
import type { World } from "../world.ts";
import type { Fault } from "./faults.ts";

/** The milliseconds between two looks at a running command. */
const POLL = 50;

interface Target {
  readonly world: World;
  readonly random: SeededRandom;
  readonly node: string;
  readonly volume: string;
  readonly during: (least?: number, most?: number) => number;
  readonly later: (delay: number, fault: Fault) => void;
}

function primaryOf(world: World, volume: string): DataPlane | undefined {
  return planesOf(world).find((each) => each.volume === volume && each.serving);
}

function order(plane: DataPlane | undefined, command: LayerCommand): void {
  plane?.turn(() => plane.order({ type: "snapshot", id: 0, ...command }));
}

function cut(world: World, volume: string, name: string, kind: string): void {
  const label = { id: name, name, at: Math.round(world.now), kind, frozen: false };
  order(primaryOf(world, volume), { what: "cut", label });
}

/**
 * A sealed block rots, and then meets an outage, a write, a backup and a rollback in any order.
 * Independent faults would rarely fall between one scrub and the next.
 */
export function drawRottenCopy(target: Target): Fault[] {
  const { world, random, node, volume, later, during } = target;
  const nodes = world.machines.filter(({ disks }) => disks.has(volume)).map(({ name }) => name);
  const onBoth = (fault: (node: string) => Fault) => nodes.map(fault);
  const [name, block] = [`kept-${Math.round(world.now)}`, random.below(world.options.blocks)];
  const written = random.is(0.5) ? block : random.below(world.options.blocks);
  const steps: Fault[][] = [
    drawOutage({ ...target, node: random.pick(nodes) }, nodes),
    onBoth((node) => ({ fault: "write", node, volume, block: written })),
    [{ fault: "backup", node: random.is(0.7) ? node : random.pick(nodes), volume }],
    [{ fault: "rollback", volume, name, undo: random.is(0.3) }],
  ];
  later(100, { fault: "snapshot", volume, name });
  let at = 1000;
  later(at, { fault: "rot", node, volume, block, value: NOISE + random.below(NOISE) });
  // A backup and a rollback are repeated, because the cluster may not have recovered the first time.
  for (const left = [...steps, ...steps.slice(2)]; left.length > 0;) {
    at += during(0, random.pick([0.02, 0.3, 3]));
    for (const fault of left.splice(random.below(left.length), 1)[0]!) later(at, fault);
  }
  return onBoth((node) => ({ fault: "scrub", node, volume }));
}

/** A detached disk, a replaced disk, a lost connection, or a power cut of both nodes. */
function drawOutage({ world, random, node, volume, during }: Target, nodes: string[]): Fault[] {
  if (world.options.power === "many") {
    return nodes.map((node) => ({ fault: "power", node, down: during(0, 2) }));
  }
  return random.pick<Fault[]>([
    [{ fault: "diskError", node, volume, errno: EIO, writeback: true, for: during(0.2, 2) }],
    [{ fault: "diskLoss", node, volume, seed: random.below(2 ** 32), down: during(0, 2) }],
    [{ fault: "cut", routes: ["*-*/r"], for: during() }],
  ]);
}

/** Carries out a command. Like a real one, it has no effect while no node serves the volume. */
export function runCopyCommand(
  world: World,
  fault: Extract<Fault, { fault: "snapshot" | "rollback" | "backup" }>,
): void {
  const { volume } = fault;
  if (fault.fault === "snapshot") return cut(world, volume, fault.name, "scheduled");
  if (fault.fault === "backup") return backUp(world, world.planeOf(fault.node, volume));
  order(primaryOf(world, volume), { what: "rollback", name: fault.name, undo: fault.undo });
  abandonLater(world, volume, world.now);
}

/** The time of the latest rollback in each world. Only that one needs an administrator's attention. */
const latestRollbacks = new WeakMap<World, number>();

/** The mark of an interrupted rollback keeps clients out, and may reappear with a failover. */
function abandonLater(world: World, volume: string, began: number): void {
  latestRollbacks.set(world, began);
  const look = () => {
    if (latestRollbacks.get(world) !== began) return;
    const primary = primaryOf(world, volume);
    const { rollback, rollingBack } = primary?.state.store ?? {};
    if (rollback !== undefined && rollingBack === undefined) order(primary, { what: "abandon" });
    world.schedule.after(10 * POLL, look);
  };
  world.schedule.after(10 * POLL, look);
}

/** Takes a snapshot, and copies it on either node. Only the snapshot of the last backup is kept. */
function backUp(world: World, plane: DataPlane | null): void {
  if (plane === null) return;
  const [{ volume }, name] = [plane, `backup-${world.now}`];
  const limit = world.now + world.options.deadtime;
  const finish = (isStored: boolean) => {
    world.say("sim", () => `... ${name} of ${volume} ${isStored ? "is stored" : "has failed"}`);
    const names = plane.state.store!.snapshots.map((label) => label.name);
    const earlier = names.slice(0, names.indexOf(name)).filter((each) =>
      each.startsWith("backup-")
    );
    for (const each of isStored ? earlier : [name]) {
      world.schedule.after(1, () => order(plane, { what: "delete", name: each }));
    }
  };
  const look = () =>
    plane.turn(() => {
      const label = plane.state.store?.snapshots.find(({ id }) => id === name);
      if (label !== undefined) world.snapshots.copiesOf(plane)!.backUp(label, finish);
      else if (world.now < limit) world.schedule.after(POLL, look);
    });
  cut(world, volume, name, "backup");
  look();
}
