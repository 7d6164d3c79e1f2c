/** Proposes the next change of a group's record, and handles the outcome. */
import { compareBallots, sameIncarnation } from "../../protocol/ballot.ts";
import type { Decision } from "../../protocol/decision.ts";
import { electorateFor } from "../register/electorate.ts";
import {
  abandonEarlyPrepare,
  abandonFailedMint,
  isFree,
  needsRead,
  resumeProposal,
  startChange,
} from "../register/proposer.ts";
import { filesDiffer } from "../register/reservations.ts";
import { refusalEnds } from "../register/windows.ts";
import { type ClusterState, knownGroup, logEvent } from "../state/cluster_state.ts";
import { type Group, isServing } from "../state/group_state.ts";
import { transition } from "../state/lifecycle.ts";
import { decidesApart } from "../state/quorum_policy.ts";
import {
  type Change,
  chosenPurpose,
  type Outcome,
  type Register,
} from "../state/register_state.ts";
import { canContinueInNewEpoch, needsLaterEpoch } from "./after_reunion.ts";
import { nextMemberChange } from "./in_sync_set.ts";
import { addVote, hasSameDeadtime, holdsLease, isSole } from "./lease/lease.ts";
import { setAwaitingRead, yieldLease } from "./lease/suspension.ts";
import { abandonedMove } from "./migration/migration_source.ts";
import { releaseChange, takeChange } from "./record/record_changes.ts";
import { leave } from "./stop_order.ts";
import { endByForce } from "./stopping/stop_group.ts";
import { followRecord, isPromoted } from "./tenure.ts";
import { warmUp } from "./warm_up.ts";
import { nextVolumeChange } from "./transition/volume_changes.ts";

/** Continues a waiting proposal, or begins a new one. `decision` is null while a read is due. */
export function driveProposals(state: ClusterState, group: Group, decision: Decision | null): void {
  const register = state.registers.get(group.register)!;
  // An owner would only propose the same change again.
  if (!isServing(group)) abandonFailedMint(state, register);
  if (group.phase === "stopping") prepareRelease(state, group, register);
  if (group.phase === "releasing") resumeProposal(state, register);
  // A reunion waits for claims, which change with heartbeats and with reports of the own replicas.
  if (decidesApart(state.config)) resumeProposal(state, register);
  if (decision === null || !isFree(state, register)) return;
  const change = nextChange(state, group, decision);
  const electorate = change && electorateFor(state, group.register);
  if (!change || !electorate) return;
  startChange(state, register, electorate, change);
  if (change.purpose === "take") warmUp(state, group);
}

/**
 * Sends the PREPARE for the release while the group is still stopping, so that only the ACCEPT
 * remains afterwards. This is tried once, and abandoned if the stop is slow or another change needs
 * the register.
 */
function prepareRelease(state: ClusterState, group: Group, register: Register): void {
  const record = knownGroup(state, group);
  if (group.isStoppingByForce || group.servesAsSoleReplica || record === null) return;
  const { attempt } = register;
  // The command that caused the stop does not count here, because it only waits for the next owner.
  const wanted = group.memberRequests.length > 0 ||
    state.commands.some(({ wants }) => wants === group.register);
  // The attempt is dropped before it can time out, because a failure would delay the release.
  const late = attempt !== null && state.now - attempt.startedAt >= state.timing.lease;
  const promised = state.acceptor.promised.get(group.register);
  const isOvertaken = attempt && promised && compareBallots(promised, attempt.ballot) > 0;
  if (wanted || late || isOvertaken || needsRead(register)) return abandonEarlyPrepare(register);
  if (group.isReleasePrepared || !isFree(state, register)) return;
  const electorate = electorateFor(state, group.register);
  if (electorate === null) return;
  transition(group, { type: "prepareRelease" });
  const change = releaseChange(group, record);
  const { epoch } = group;
  const mayAccept = () => group.phase === "releasing" && group.epoch === epoch;
  startChange(state, register, electorate, { ...change, mayAccept });
}

/** What to propose next in the group's register, if anything. */
function nextChange(state: ClusterState, group: Group, decision: Decision): Change | null {
  const record = knownGroup(state, group);
  const { phase } = group;
  const isSuperseded = phase !== "idle" && group.lease.supersededIn === group.epoch;
  if (isSuperseded && record === null && decision.action === "take") {
    // The group still runs from an earlier era, and no other node would depose it. Stop it before
    // the first take of this era.
    endByForce(state, group);
    return null;
  }
  if (phase === "releasing") {
    return record === null ? null : releaseChange(group, record);
  }
  if (isServing(group) && !group.servesAsSoleReplica) {
    if (record === null) return null;
    if (!needsLaterEpoch(state, group)) {
      return nextMemberChange(state, group, record) ?? abandonedMove(state, group, record) ??
        nextVolumeChange(state, group, record);
    }
    if (state.shutdown || state.restart !== null) return null;
    if (canContinueInNewEpoch(group, record)) return takeChange(state, group, record);
    if (holdsLease(state, group)) {
      leave(state, group, "the other node has seen a later epoch of the group");
    }
    return null;
  }
  const retake = group.servesAsSoleReplica && (phase === "running" || phase === "starting");
  if ((phase !== "idle" && !retake) || decision.action !== "take" || state.shutdown) return null;
  if (state.restart !== null) return null;
  // A pending forced promotion has priority over a take for a resync.
  if (decision.leaves && isPromoted(state, group)) return null;
  const change = takeChange(state, group, record, { leaves: decision.leaves });
  // Do not ask the other voters while even the local voter would refuse the take.
  if (change.takes && refusalEnds(state, group.config.name, change.takes) > 0) return null;
  return change;
}

/** Handles the result of a read or a change of the group's register. */
export function handleGroupOutcome(state: ClusterState, group: Group, outcome: Outcome): void {
  const { attempt: { phase, proposal, accepted, acceptSentAt }, failure } = outcome;
  if (failure !== null) {
    const isRefused = phase === "accept" && (failure === "granted" || failure === "restarted");
    const from = isRefused && proposal?.takes;
    if (
      from && sameIncarnation(from, state.self) &&
      (group.lease.frozenSince !== null || isSole(state, group))
    ) {
      // A take from this node is partly accepted. The local voter refuses to complete it, and until
      // it completes no other voter grants the lease. Yield to break this deadlock: either the
      // lease is already lost, or this node is sole and an administrator forced the take.
      yieldLease(state, group);
      const text =
        `${state.self.node} is allowing an interrupted failover of group ${group.config.name} ` +
        "to complete";
      logEvent(state, "warning", "yield", text, { epoch: group.epoch }, {
        group: group.config.name,
      });
    }
    return;
  }
  setAwaitingRead(group, false);
  const record = knownGroup(state, group);
  if (chosenPurpose(outcome) !== "take" || record === null) return;
  // An ACCEPTED for a take counts as a grant from the time at which the ACCEPT was sent.
  followRecord(state, group);
  if (group.epoch !== record.epoch || !isServing(group)) return;
  // While configurations differ, wait for grants in heartbeats, because only those report
  // conflicting reservations.
  if (filesDiffer(state)) return;
  // After slow votes, the group would start under a lease that is nearly over.
  if (state.now - acceptSentAt > state.timing.lease / 4) return;
  for (const node of accepted) {
    if (hasSameDeadtime(state, node)) addVote(state, group, node, acceptSentAt, 0);
  }
}
