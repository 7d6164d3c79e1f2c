/** Carries out operator commands: connect, disconnect, discard, accept, verify, repair and resize. */

import { PEER, type VolumeContext } from "./context.ts";
import type { Walks } from "./copying/walks.ts";
import { acceptChange } from "./history/outside_change.ts";
import { keepPrimary, keepSecondary } from "./split_brain_messages.ts";
import { disconnectedText } from "./disconnect_reason.ts";
import type { Resizing } from "./size/resizing.ts";
import type { SourceLink } from "./source/source_link.ts";
import type { TargetLink } from "./target/target_link.ts";
import type { ReplicaCommand, VolumeOperation } from "./types.ts";
import type { RepairOrder } from "./integrity_types.ts";
import type { Upkeep } from "./upkeep.ts";

/** The components that operator commands act on. */
export interface OperateParts {
  readonly source: SourceLink;
  readonly target: TargetLink;
  readonly walks: Walks;
  readonly resizing: Resizing;
  readonly upkeep: Upkeep;
}

/** Queues an operator command behind any pending role changes. `report` publishes a changed state. */
export function queueOperatorCommand(
  context: VolumeContext,
  parts: OperateParts,
  { id, ...order }: Extract<ReplicaCommand, { type: "operate" }>,
  report: () => void,
): void {
  const answer = (error: string | null) =>
    context.io.sendToCluster({ type: "operated", id, error });
  context.tasks.add(
    (done) => {
      runOperatorCommand(context, parts, order, (error) => {
        // The caller may read the status as soon as it has the answer.
        if (order.what === "repair") report();
        answer(error);
        done();
      });
    },
    () => answer(`${context.node} no longer uses its disk. For the remedy, run "bascule status"`),
  );
}

/**
 * Executes or starts an operator command. `done` receives null, or the reason why it was refused.
 */
function runOperatorCommand(
  context: VolumeContext,
  parts: OperateParts,
  { what, ...order }: { readonly what: VolumeOperation } & RepairOrder,
  done: (error: string | null) => void,
): void {
  const [{ damage }, { resizing, upkeep }] = [context, parts];
  if (what === "clear-errors") {
    damage.errors = { ...damage.errors, lastErrorAt: 0 };
    context.corruption.clear();
    damage.commit();
    return damage.whenStored(() => context.failure === null && done(null));
  }
  if (what === "repair" && (context.role === "Primary" || !context.hasPeer)) {
    const refusal = upkeep.repair(order);
    context.changed = true;
    return done(refusal);
  }
  if (what === "resize") {
    resizing.retry();
    return done(null);
  }
  if (what === "accept") return acceptChange(context, done);
  if (!context.hasPeer) return done("this command needs two replicas, but the volume has only one");
  runWithPeer(context, parts, what, done);
}

function runWithPeer(
  context: VolumeContext,
  { source, target, walks }: OperateParts,
  what: VolumeOperation,
  done: (error: string | null) => void,
): void {
  const { disconnection, superblock, init, role } = context;
  const peer = init.peers[PEER]!;
  const primary = role === "Primary";
  context.changed = true;
  switch (what) {
    case "connect":
      disconnection.byOperator = false;
      if (primary) source.applyOperatorChoice();
      return done(null);
    case "disconnect":
      disconnection.byOperator = true;
      context.logEvent("warning", "disconnected", disconnectedText(init), { peer });
      if (primary) source.applyOperatorChoice();
      else target.close();
      return done(null);
    case "discard":
      if (primary) {
        const nodes = { volume: init.name, primary: init.node, secondary: peer };
        return done(
          `nothing was discarded, because ${init.node} is Primary and serves the ` +
            `volume. ${keepPrimary(nodes)}. ${keepSecondary(nodes)}`,
        );
      }
      if (disconnection.split === null) {
        return done(
          `nothing was discarded, because ${init.node} has not detected a split brain. Check ` +
            `"bascule volume status ${init.name}". If the replicas are disconnected, run ` +
            `"bascule volume connect ${init.name}" on ${init.node} and ${peer} first`,
        );
      }
      return superblock.update({ discard: true }, () => {
        const text = `an operator discarded the changes on ${init.node}. Its replica will ` +
          `be overwritten with the data of ${peer}`;
        context.logEvent("warning", "discard", text, { ownBlocks: context.bitmap.count });
        context.changed = true;
        done(null);
      });
    default:
      if (!primary) {
        return done(
          `${init.node} is not Primary. Run this command on ${peer} while ` +
            "it serves the volume",
        );
      }
      return done(
        what === "verify-cancel"
          ? walks.verify.cancel()
          : walks.verify.begin(what === "verify-repair" ? "own" : null, true),
      );
  }
}
