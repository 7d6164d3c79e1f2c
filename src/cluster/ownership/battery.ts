/** Moves a group away from a node whose UPS has been on battery for `move_after`. */
import type { Decision } from "../../protocol/decision.ts";
import { POWER_RISK } from "../../protocol/power.ts";
import { factsOf, type RankedCandidate, riskOf } from "./candidates.ts";
import { release } from "./decision.ts";
import type { NodeFacts, OwnershipInput } from "./input.ts";

/** Returns the release, or null if `best`, the first other node that can run it, is no safer. */
export function leaveBattery(
  input: OwnershipInput,
  own: NodeFacts,
  best: RankedCandidate | undefined,
): Decision | null {
  if (own.powerRisk !== POWER_RISK.draining || best === undefined || input.rests) return null;
  const { node, reaches, unready, sameConfig, rating } = factsOf(input, best.node)!;
  // A node with a different configuration may rank the nodes differently, and not take the group.
  if (riskOf(input, node) !== POWER_RISK.none || unready || !sameConfig) return null;
  const gain = own.rating.penalty - rating.penalty;
  if ((reaches ?? 0) + gain < (own.reaches ?? input.group.ping.length)) return null;
  const text =
    `${own.node} is on battery and ${node} has mains power, so the group moves to ${node}`;
  return release("leaves-battery", text, node);
}
