/**
 * Finds out early whether this node could attach to a shared volume. If one node has failed to reach
 * the Primary, the fault may be on the Primary's side. Each further candidate would then take the group
 * and wait for `attach_timeout` in turn, so the candidates all probe the Primary at once.
 *
 * The ban of a candidate ends when the Primary answers, so a probe that was only slow costs little.
 */
import { type ClusterState, knownGroup, type ReadonlyState } from "../state/cluster_state.ts";
import type { Group, ReadonlyGroup } from "../state/group_state.ts";
import { isAlive } from "../state/peer_state.ts";
import { markFailed } from "./failures/failures.ts";
import { gatherFacts, runsAt } from "./placement/facts.ts";
import { eligibleNodes } from "./placement/group_location.ts";
import { needsPrimary } from "./placement/primary_place.ts";

/** Begins or ends the probe. `mustAnswer`: a Primary is running on another node. */
export function driveProbe(
  state: ClusterState,
  user: Group,
  volume: string,
  mustAnswer: boolean,
): void {
  if (!mustAnswer || !isInDoubt(state, user)) return void user.primaryProbes.delete(volume);
  const probe = user.primaryProbes.get(volume) ?? state.now;
  user.primaryProbes.set(volume, probe);
  if (probe === "answered" || state.now - probe < state.timing.deadtime) return;
  // A take that is already being proposed may succeed, and the relay then judges the attachment.
  if (state.registers.get(user.register)!.attempt?.change) return;
  const resource = `attachment:${volume}`;
  const reason = `${resource}: the Primary did not respond to ${state.self.node}`;
  markFailed(state, user, { code: "attachment-lost", resource, reason, retry: "never" });
}

/** Whether the relay must connect to the Primary for a probe. */
export function isProbing({ primaryProbes }: ReadonlyGroup, volume: string): boolean {
  return typeof primaryProbes.get(volume) === "number";
}

/** Records that the Primary has answered the relay. */
export function answerProbe(user: Group, volume: string): void {
  if (isProbing(user, volume)) user.primaryProbes.set(volume, "answered");
}

/** Whether the group is down after another node could not attach, and this node could take it. */
function isInDoubt(state: ReadonlyState, user: ReadonlyGroup): boolean {
  if (user.phase !== "idle" || state.maintenance || state.quorumSince === null) return false;
  const hasPeerFailed = state.membership.peers.values().some((peer) =>
    isAlive(peer) && needsPrimary(peer.heartbeat?.failed[user.config.name] ?? null)
  );
  if (!hasPeerFailed || knownGroup(state, user)?.stopped) return false;
  return runsAt(state, user) === null &&
    eligibleNodes(gatherFacts(state, user)).includes(state.self.node);
}
