/**
 * Whether a replica holds acknowledged writes that the other replica never received. In `survivor` mode both
 * replicas can be Primary during a partition, and this decides which one may be overwritten afterwards.
 *
 * Dirty bits alone cannot tell: a Primary that crashes or is demoted by force also marks the blocks that it
 * wrote before the partition. So the superblock records `unwrittenSince` when the replica gets a generation
 * of its own, and that key is removed, durably, before the next write is acknowledged.
 */
import type { Generations } from "../../wire/link_frames.ts";
import type { VolumeContext } from "../context.ts";
import type { Superblock } from "../disk/superblock.ts";
import { withGeneration } from "./generations.ts";

/** The change of the superblock by which the replica adopts a generation. */
export function adoption(
  { superblock: { value: own }, init }: Pick<VolumeContext, "superblock" | "init">,
  generation: string,
): Pick<Superblock, "generations" | "unwrittenSince"> {
  const generations = withGeneration(own.generations, generation);
  const wasShared = own.generations.bitmap === "" && own.upToDate.length > 1;
  // Protocol A acknowledges writes that the other member has not received yet.
  const isRecorded = init.survivor === true && init.protocol !== "A";
  return isRecorded && wasShared && generations.bitmap !== ""
    ? { generations, unwrittenSince: generations.bitmap }
    : { generations };
}

/**
 * Whether the replica has continued without the other one. A replica that serves in place of the Primary's
 * failed disk does so without a new generation, and only its in-sync set shows it.
 */
export function hasContinuedAlone({ generations, upToDate, replicaId }: Superblock): boolean {
  return generations.bitmap !== "" || upToDate.length === 1 && upToDate[0] === replicaId;
}

/** Whether a write may have been acknowledged since this replica last shared a generation. */
export function wroteAlone({ superblock: { value: own }, bitmap }: VolumeContext): boolean {
  const since = own.generations.bitmap;
  return since !== "" && own.unwrittenSince !== since && bitmap.count > 0;
}

/**
 * Whether this replica has, or is about to get, a generation that the other replica does not know.
 */
export function hasDiverged({ generations, pending }: Superblock, other: Generations): boolean {
  const known = [other.current, other.bitmap, ...other.history];
  return generations.bitmap !== "" && !known.includes(generations.current) ||
    pending !== null && !known.includes(pending);
}

/** Removes `unwrittenSince` from the superblock before the first write is acknowledged. */
export class FirstWrite {
  readonly #context: VolumeContext;
  readonly #recorded: () => void;
  /** The value of `unwrittenSince` while answers wait for its removal. */
  #since: string | undefined;

  /** `recorded` is called when the removal is durable. */
  constructor(context: VolumeContext, recorded: () => void) {
    this.#context = context;
    this.#recorded = recorded;
  }

  /** Whether answers to clients must wait. */
  get isUnrecorded(): boolean {
    return this.#since !== undefined;
  }

  /** A write is ready to be acknowledged. */
  finished(): void {
    this.#since ??= this.#context.superblock.value.unwrittenSince;
    this.record();
  }

  /**
   * Begins or ends the wait. Nothing is recorded while the volume is frozen and acknowledges
   * nothing.
   */
  record(): void {
    const context = this.#context;
    if (this.#since === undefined || !context.serving) return;
    const { superblock, failure } = context;
    if (failure === null && superblock.value.unwrittenSince !== undefined) {
      context.changed = true;
      superblock.update({ unwrittenSince: undefined }, this.#recorded);
    } else if (failure !== null || superblock.durable.unwrittenSince === undefined) {
      this.#since = undefined;
    }
  }

  /**
   * The role ends by force. A write that still waits is answered with an error, so it does not
   * count.
   */
  abandon(): void {
    const { superblock, failure } = this.#context;
    const unwrittenSince = this.#since;
    this.#since = undefined;
    if (unwrittenSince !== undefined && failure === null) superblock.update({ unwrittenSince });
  }
}
