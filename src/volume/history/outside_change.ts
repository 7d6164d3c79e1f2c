/**
 * A disk that another program has held or written. No bitmap lists those writes, so every block is
 * marked dirty and the replica counts again only after a full comparison with the Primary.
 *
 * `changed` is separate from `inconsistent`: the disk may hold the only copy of acknowledged writes.
 * It keeps its generations, so a split brain is still recognized, and an operator can accept it.
 * Older programs drop `changed`, but the dirty blocks and `unclean` remain.
 */

import { SEE_HEALTH } from "../../protocol/wording.ts";
import type { VolumeContext } from "../context.ts";
import { CHANGE_REASON_MAX, type Superblock } from "../disk/superblock.ts";

/** Returns the superblock fields that record an outside change found when the disk was opened. */
export function changeFound({ init, hasPeer, superblock }: VolumeContext): Partial<Superblock> {
  // Without a peer, or before the first epoch, no other replica is believed to be identical.
  if (init.changed === undefined || !hasPeer || superblock.value.epoch === 0) return {};
  if (init.isPlausible) return { unclean: true, storage: init.freshStorage };
  const changed = init.changed.slice(0, CHANGE_REASON_MAX);
  return { changed, unclean: true, storage: init.freshStorage };
}

/** Logs a change that has been neither repaired nor accepted. */
export function noteChange(context: VolumeContext): void {
  const { changed: reason } = context.superblock.value;
  if (reason === undefined) return;
  const { node } = context.init;
  const text = `the disk of ${node} was used outside bascule: ${reason}. It cannot take over ` +
    "until it has been compared with an up-to-date replica, which happens automatically. " +
    SEE_HEALTH;
  context.logEvent("error", "disk-changed", text, { reason });
}

/**
 * An operator accepts the disk as it is. The replica stays unclean, so a member with an unchanged
 * disk still takes precedence, and all its blocks stay dirty.
 */
export function acceptChange(context: VolumeContext, done: (error: string | null) => void): void {
  const { superblock, init: { node } } = context;
  if (superblock.value.changed === undefined) {
    return done(`the disk of ${node} is not marked as changed, so there is nothing to accept`);
  }
  if (superblock.value.inconsistent) {
    return done(
      `the disk of ${node} is partly resynchronized and cannot be accepted. It becomes up to ` +
        "date when the resync from the other replica finishes",
    );
  }
  superblock.update({ changed: undefined }, () => {
    context.logEvent(
      "warning",
      "disk-accepted",
      `an operator accepted the changed disk of ${node}`,
    );
    done(null);
  });
}
