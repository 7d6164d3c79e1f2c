/** Tells apart two states of a guest that have developed independently of each other. */

/** Identifies a state and all its later versions. It is assigned at the first boot. */
export interface Lineage {
  /** The time of that boot, in milliseconds since 1970. */
  readonly since: number;
  /** Whether libvirt had to create the TPM state or the UEFI variables for that boot. */
  readonly wasBlank: boolean;
}

/** When the state of a running guest was saved, and where. */
export interface Saved {
  /** The epoch of the group. */
  readonly epoch: number;
  /** In milliseconds since 1970. */
  readonly time: number;
  /** The title of the replicated store, if the guest had one. */
  readonly store?: string | undefined;
}

/** The origin of a recorded firmware state, and when it was last saved. */
export interface Provenance {
  readonly lineage?: Lineage | undefined;
  /** Absent if the guest has never run with this state. */
  readonly saved?: Saved | undefined;
}

/** Whether a state was created blank although the guest had already run with `original`. */
export function isSubstitute(lineage: Lineage | undefined, original: Provenance): boolean {
  return lineage?.wasBlank === true && original.saved !== undefined &&
    original.lineage !== undefined && original.lineage.since < lineage.since;
}

/**
 * Whether the guest has run on this node without `store` since the store's record was written. The
 * result is false for a store that stayed in use, so that it can be rolled back together with the
 * disks. Both the epochs and the times are compared, because a clock can be wrong and a renamed
 * group has new epochs.
 */
export function hasOutrun(own: Provenance, record: Provenance, store: string): boolean {
  const { epoch = 0, time = 0 } = record.saved ?? {};
  return own.saved !== undefined && own.saved.store !== store && own.saved.epoch >= epoch &&
    own.saved.time >= time && !isSubstitute(own.lineage, record);
}
