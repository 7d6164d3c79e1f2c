/**
 * A take is proposed that makes this replica the one that counts. Where it is decided apart from the
 * owner before, by a survivor or by a person's force, that one may be alive and write to the replica at
 * this very moment: a resync from it would leave a mixture under the name of the only good data.
 *
 * So it is told here before it is proposed: whoever serves an earlier epoch is let go, and a replica that
 * is a mixture already says so. If the take comes to nothing, the owner is served again after a timeout.
 */

import type { VolumeContext } from "../context.ts";
import type { TargetLink } from "../target/target_link.ts";
import type { VolumeOrder } from "../types.ts";

/** Makes a generation durable for a record that is about to be proposed, and says so. */
export function mint(
  context: VolumeContext,
  target: TargetLink,
  { generation, epoch }: Extract<VolumeOrder, { type: "mint" }>,
  done: () => void,
): void {
  const { superblock, role, io, init, now } = context;
  if (epoch !== undefined && role === "Secondary") {
    if (superblock.value.inconsistent || superblock.value.changed !== undefined) {
      io.ask({ type: "minted", generation, unfit: true });
      return done();
    }
    context.taking = { epoch, until: now + init.timeout };
    target.overtake(epoch);
  }
  const minted = (): void => {
    context.changed = true;
    io.ask({ type: "minted", generation });
    done();
  };
  if (superblock.durable.generations.current === generation) minted();
  else superblock.update({ pending: generation }, minted);
}
