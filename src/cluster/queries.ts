/**
 * The read-only interface of the cluster core. Code outside the core and the simulator reads the
 * state only through these types and functions, none of which can change it. The agent's shell
 * creates and advances the state through `cluster.ts`.
 */
export { missedPush, pushedConfig } from "./groups/conditions/missed_push.ts";
export { reachOf } from "./groups/conditions/node_stability.ts";
export { powerOf } from "./groups/conditions/power_risk.ts";
export { searchingNodes } from "./groups/failures/search.ts";
export type { RunHistory } from "./groups/failures/withdrawal.ts";
export { ownerLostSince } from "./groups/lease/owner_loss.ts";
export { gatherFacts, isStartingOnPeer, lineageOf, runsAt } from "./groups/placement/facts.ts";
export { hasBetterResort } from "./groups/retries.ts";
export { holderOf, nodeReports } from "./groups/placement/group_location.ts";
export { brokenInvariant } from "./invariants.ts";
export { unsearchedGroups } from "./operator/maintenance.ts";
export { factsOf, riskOf } from "./ownership/candidates.ts";
export { whyLessConnected } from "./ownership/lost_network.ts";
export { hasJustStarted } from "./register/silent_voters.ts";
export { HOLD } from "./register/windows.ts";
export {
  activeProtocol,
  knownCluster,
  knownGroup,
  type ReadonlyState,
} from "./state/cluster_state.ts";
export {
  isAdoptable,
  isRetrying,
  isServing,
  isStarting,
  type ReadonlyGroup,
  volumesOf,
} from "./state/group_state.ts";
export { isUnderWay } from "./state/migration_state.ts";
export { isAlive, type ReadonlyPeer } from "./state/peer_state.ts";
export { type ClusterView, type GroupView, view } from "./view.ts";
export { copiedVoter, votedLog } from "./voters/copied_voter.ts";
export { renameRefusal, timingRefusal } from "./voters/config_push.ts";
export { referral } from "./voters/push_basis.ts";
export { effectiveSettings } from "./voters/pair_growth.ts";
