/** What a new era invalidates outside the registers. See `register/era.ts`. */
import type { Accept } from "../../protocol/messages.ts";
import { clearVotes } from "../groups/lease/lease.ts";
import { forgetFence } from "../groups/lease/required_fence.ts";
import { setSuperseded } from "../groups/lease/superseded.ts";
import { handleAccept } from "../register/acceptor.ts";
import { ownEra } from "../register/era.ts";
import { forgetReportedVersions } from "../register/known.ts";
import { type ClusterState, requestHeartbeat } from "../state/cluster_state.ts";
import { forgetLentVote } from "./fencing.ts";
import { endJoint } from "./joint.ts";

/** Ends the leases, fences and joint state of the previous era. It follows `forgetEra`. */
export function leaveEra(state: ClusterState): void {
  for (const group of state.groups.values()) {
    clearVotes(group);
    setSuperseded(group, true);
    forgetFence(group);
  }
  endJoint(state);
  forgetReportedVersions(state);
  forgetLentVote(state);
  requestHeartbeat(state);
}

/** Answers an ACCEPT, which may admit this node to a new era. */
export function acceptAndFollowEra(state: ClusterState, from: string, message: Accept): void {
  const era = ownEra(state);
  handleAccept(state, from, message);
  if (ownEra(state) !== era) leaveEra(state);
}
