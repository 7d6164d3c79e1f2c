/** What an operator may want of a volume here: connect, disconnect, discard, accept, verify, resize. */

import { PEER, type VolumeContext } from "./context.ts";
import type { Walks } from "./copying/walks.ts";
import { acceptChange } from "./history/outside_change.ts";
import type { Resizing } from "./size/resizing.ts";
import type { SourceLink } from "./source/source_link.ts";
import type { TargetLink } from "./target/target_link.ts";
import type { VolumeOperation } from "./types.ts";

/** The parts that an operator's wish concerns. */
export interface OperateParts {
  readonly source: SourceLink;
  readonly target: TargetLink;
  readonly walks: Walks;
  readonly resizing: Resizing;
}

/** Carries it out or begins it; `done` is told why it cannot be, or null. */
export function operate(
  context: VolumeContext,
  { source, target, walks, resizing }: OperateParts,
  what: VolumeOperation,
  done: (error: string | null) => void,
): void {
  const { parting, superblock, init, role } = context;
  if (what === "resize") {
    resizing.retry();
    return done(null);
  }
  if (what === "accept") return acceptChange(context, done);
  if (!context.hasPeer) return done("the volume has one replica only");
  const peer = init.peers[PEER]!;
  const primary = role === "Primary";
  context.changed = true;
  switch (what) {
    case "connect":
      parting.disconnected = false;
      if (primary) source.reconsider();
      return done(null);
    case "disconnect":
      parting.disconnected = true;
      context.note("warning", "disconnected", "disconnected by an operator", { peer });
      if (primary) source.reconsider();
      else target.close();
      return done(null);
    case "discard":
      if (primary) {
        return done(
          `it is Primary here: discard on ${peer}. To keep what ${peer} has instead, say "bascule ` +
            `standby ${init.node}", on ${peer} "bascule volume promote ${init.name} --force", and ` +
            `then this again`,
        );
      }
      if (parting.split === null) {
        return done(
          "nothing is known of other data: see bascule volume status; " +
            `if ${peer} was not met yet, connect first`,
        );
      }
      return superblock.update({ discard: true }, () => {
        context.note("warning", "discard", `the data here are given up for those of ${peer}`, {
          ownBlocks: context.bitmap.count,
        });
        context.changed = true;
        done(null);
      });
    default:
      if (!primary) return done(`the Primary leads a verify: ask on ${peer}`);
      return done(
        what === "verify-cancel"
          ? walks.verify.cancel()
          : walks.verify.begin(what === "verify-repair"),
      );
  }
}
