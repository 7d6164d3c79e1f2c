/**
 * Takes snapshots of one or several volumes at the same moment (a cut), and rolls several volumes
 * back to such a cut.
 */
import { randomBytes } from "node:crypto";
import { HOLD_ENDED } from "../../snapshot/request_hold.ts";
import type { LayerCommand } from "../../volume/layer_types.ts";
import type { VolumeReport } from "../../volume/types.ts";

/** A hold can expire on a busy machine. */
const ATTEMPTS = 3;

/** What snapshots need from the volumes of this node. */
export interface SnapshotVolumes {
  /** The newest report of a volume. */
  report(volume: string): VolumeReport | null;
  /** The block device of a volume. */
  device(volume: string): { readonly path: string | null } | null;
  /** Resolves to null, or to an error that begins with the name of the volume. */
  operate(volume: string, order: LayerCommand): Promise<string | null>;
}

/** A snapshot to take. */
export interface CutPlan {
  readonly members: readonly string[];
  readonly name: string;
  readonly kind: string;
}

/**
 * Gives all members a snapshot with the same id, or none of them. Resolves to an error or null.
 * `frozen` lists the members whose file systems are frozen. `placed` is called when they may be
 * thawed, which is before the stores have responded.
 */
export async function cutTogether(
  volumes: SnapshotVolumes,
  { members, name, kind }: CutPlan,
  frozen: readonly string[] = [],
  placed = () => {},
): Promise<string | null> {
  const held = members.length > 1;
  for (let attempt = 1;; attempt++) {
    const common = { id: randomBytes(8).toString("hex"), name, at: Date.now(), kind };
    // If one hold is refused, its cut is refused too, and the other cuts end their holds.
    if (held) await orderAll(volumes, members, { what: "hold", snapshot: common.id });
    let repeats = false;
    const cuts = members.map(async (volume) => {
      const label = { ...common, frozen: frozen.includes(volume) };
      const error = await volumes.operate(volume, { what: "cut", label, held });
      if (error?.endsWith(HOLD_ENDED) && attempt < ATTEMPTS) repeats = true;
      return error;
    });
    await orderAll(volumes, members, { what: "ping" });
    if (!repeats) placed();
    const errors = await Promise.all(cuts);
    const error = errors.find((each) => each !== null);
    if (error === undefined) return null;
    const taken = members.filter((_, index) => errors[index] === null);
    await orderAll(volumes, taken, { what: "delete", name });
    if (!repeats) return error;
  }
}

/**
 * Begins the rollback of all members. None is changed until all are checked and marked, so the group
 * cannot start between two of them. `obstacle` reports why a member must not be overwritten now.
 */
export async function rollBackTogether(
  volumes: SnapshotVolumes,
  { members, name, undo }: Omit<CutPlan, "kind"> & { readonly undo: boolean },
  obstacle: () => Promise<string | null>,
): Promise<string | null> {
  const stores = members.map((volume) => volumes.report(volume)?.store);
  const ids = stores.map((store) => store?.snapshots.find((each) => each.name === name)?.id);
  if (new Set(ids).size > 1) {
    return `the volumes ${members.join(", ")} have no snapshot ${name} of one moment`;
  }
  // The state that an unfinished rollback has left is not worth keeping.
  undo &&= stores.every((store) => store?.rollback === undefined);
  const order = { what: "rollback", name, undo: false } as const;
  const kind = "before-rollback";
  const present = { members, kind, name: `${kind}-${randomBytes(3).toString("hex")}` };
  return await orderAll(volumes, members, { ...order, undo, stage: "check" }) ??
    (undo ? await cutTogether(volumes, present) : null) ??
    await obstacle() ??
    await orderAll(volumes, members, { ...order, stage: "mark" }) ??
    await orderAll(volumes, members, order);
}

/** Sends a command to all member volumes concurrently. Resolves to the first error, or null. */
export async function orderAll(
  volumes: SnapshotVolumes,
  members: readonly string[],
  order: LayerCommand,
): Promise<string | null> {
  const errors = await Promise.all(members.map((volume) => volumes.operate(volume, order)));
  return errors.find((error) => error !== null) ?? null;
}
