/** Prepares a restart in place: the voters reserve this node's groups until the agent is back. */
import { isSole } from "../groups/lease/lease.ts";
import { gatherFacts, runsAt } from "../groups/placement/facts.ts";
import { factsOf, ineligibilityReason } from "../ownership/candidates.ts";
import { mayBeSole } from "../ownership/record_volumes.ts";
import { isListed } from "../register/own_voter.ts";
import { countVotes, hasQuorum, majorityOf } from "../register/quorum.ts";
import {
  type ClusterState,
  knownCluster,
  knownGroup,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import { isRetrying, type ReadonlyGroup } from "../state/group_state.ts";
import { isUnderWay } from "../state/migration_state.ts";
import { needsMajority } from "../state/quorum_policy.ts";

/** The minimum remaining time of the hold when the restart begins, in milliseconds. */
const MIN_HOLD_LEFT_MS = 2800;
/**
 * The voters get `deadtime` to grant the hold, but at least this many milliseconds, because each
 * must write a file first.
 */
const HOLD_TIMEOUT_MS = 2000;

/**
 * Requests a hold until the voters have granted it for all local groups. The agent is then parked,
 * and begins no further action.
 */
export function hold(state: ClusterState, pending: PendingCommand): Progress {
  const first = state.commands.find(({ command }) => command.type === "hold");
  if (state.restart === "parked" || first !== pending) {
    return { done: true, error: "the agent is already restarting" };
  }
  const groups = [...state.groups.values()];
  const own = groups.filter(({ phase, leftoverEpoch }) =>
    phase !== "idle" || leftoverEpoch !== null
  );
  const refusal = restartRefusal(state, own);
  const awaited = refusal ?? awaitedFor(state, own, pending.at);
  if (awaited === null) {
    state.restart = "parked";
    // A node without groups has not asked for a hold yet, which is how a Primary learns of the restart.
    requestHeartbeat(state);
    const names = own.map(({ config }) => config.name).join(", ");
    const text = `The agent on ${state.self.node} is restarting in ` +
      `place${names && `. These groups keep running: ${names}`}`;
    logEvent(state, "info", "restart-in-place", text, {}, { node: state.self.node });
    return { done: true };
  }
  const waits = refusal === null &&
    state.now - pending.at < Math.max(HOLD_TIMEOUT_MS, state.timing.deadtime);
  state.restart = waits ? "asking" : null;
  return waits ? "waiting" : { done: true, error: awaited };
}

function restartRefusal(state: ReadonlyState, own: readonly ReadonlyGroup[]): string | null {
  const { quorum } = state.config.cluster;
  if (state.shutdown) return "the agent is shutting down";
  if (!needsMajority(state.config)) {
    return `with quorum = "${quorum}", the other node would consider ${state.self.node} dead`;
  }
  for (const [name, { migration: { departure, arrival } }] of state.groups) {
    if (isUnderWay(departure) || arrival !== null) return `group ${name} is migrating`;
  }
  for (const group of own) {
    const { phase, volumeSubset, config: { name }, lease: { frozenSince } } = group;
    if (group.isStoppedWithVolumes) {
      return `group ${name} is stopped, and its volumes may be in use on ${state.self.node}`;
    }
    if (
      phase !== "running" && !(phase === "starting" && isRetrying(group)) || volumeSubset !== null
    ) {
      return `group ${name} is starting, stopping or moving`;
    }
    if (frozenSince !== null) return `group ${name} has no lease`;
  }
  for (const group of own) {
    const facts = gatherFacts(state, group);
    const against = ineligibilityReason(facts, {
      ...factsOf(facts, state.self.node)!,
      standby: false,
      failed: null,
    });
    if (against !== null) {
      return `${state.self.node} could not resume group ${group.config.name} after the restart, ` +
        `because it ${against}`;
    }
  }
  const other = [...state.groups.values()].find((group) => needsThisVoter(state, group));
  return other === undefined
    ? null
    : `group ${other.config.name} would lose its lease without the vote of ${state.self.node}`;
}

/**
 * Whether another node's lease for the group depends on this node's vote. A clean shutdown, unlike
 * a restart in place, would first let that node become sole.
 */
function needsThisVoter(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const record = knownGroup(state, group);
  const needsNone = record !== null && mayBeSole(record);
  const { votes, needed } = countVotes(state);
  return votes === needed && isListed(state) && !needsNone && group.phase === "idle" &&
    runsAt(state, group) !== null;
}

/**
 * Describes what the restart is still waiting for, or returns null. Only grants given since the
 * command count, because the restarted agent needs these voters to be alive for its take.
 */
function awaitedFor(
  state: ReadonlyState,
  own: readonly ReadonlyGroup[],
  since: number,
): string | null {
  const voters = knownCluster(state)?.voters.map(({ node }) => node) ?? [];
  for (const { config, lease: { keeps, votes } } of own.filter((group) => !isSole(state, group))) {
    const missing = voters.filter((node) =>
      (keeps.get(node) ?? 0) < state.now + MIN_HOLD_LEFT_MS || votes.get(node)! < since
    );
    if (voters.length - missing.length >= majorityOf(voters.length)) continue;
    return `a majority of the voters did not extend the lease of group ${config.name} for the ` +
      `restart (down or slow: ${missing.join(", ")})`;
  }
  if (!hasQuorum(state)) return null;
  const busy = [...state.registers.values()].find(({ doubt, attempt }) => doubt || attempt?.change);
  return busy === undefined
    ? null
    : `a change to the cluster state (${busy.name}) is still in progress`;
}
