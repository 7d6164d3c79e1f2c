/**
 * Checks whether the responding voters can still decide. `hasQuorum` counts by the record that is
 * known to be chosen, which is not enough while a change of the voters is incomplete.
 */
import { knownCluster, type ReadonlyState } from "../state/cluster_state.ts";
import { holders } from "./blank_voters.ts";
import { canAnswer, canReach } from "./electorate.ts";
import { isEraSuperseded } from "./era.ts";
import { acceptedCluster } from "./own_voter.ts";
import { decidesAlone } from "./pair_quorum.ts";
import { hasQuorum, majorityIn, majorityOf } from "./quorum.ts";

/** Whether the heard voters are a quorum, also of a new list that the own voter has accepted. */
export function canDecide(state: ReadonlyState): boolean {
  if (!hasQuorum(state)) return false;
  const accepted = acceptedCluster(state.acceptor);
  if (accepted === null || decidesAlone(state)) return true;
  return accepted.votersVersion <= knownCluster(state)!.votersVersion ||
    canReach(state, majorityIn(accepted));
}

/** Whether it is too early to call a silent node lost: it may have just been started, too. */
export function hasJustStarted({ now, startedAt, timing }: ReadonlyState): boolean {
  return now - startedAt < 2 * timing.deadtime;
}

/** Whether a node of the configuration has not yet joined the era that this node is in. */
export function isEraIncomplete(state: ReadonlyState): boolean {
  return [knownCluster(state), acceptedCluster(state.acceptor)].some((record) =>
    record?.dropped !== undefined &&
    state.pushed.nodes.some(({ name }) => !record.voters.some(({ node }) => node === name))
  );
}

/** A group whose register the heard voters cannot read, because too few of them hold it. */
export function unreadableGroup(state: ReadonlyState): string | null {
  const voters = knownCluster(state)?.voters ?? [];
  if (!hasQuorum(state) || silentVoters(state).length === 0) return null;
  const answering = voters.filter((voter) => canAnswer(state, voter));
  if (holders(state, answering) >= majorityOf(voters.length)) return null;
  for (const [name, group] of state.groups) {
    if (state.registers.get(group.register)!.failures > 1) return name;
  }
  return null;
}

function silentVoters(state: ReadonlyState): string[] {
  return (acceptedCluster(state.acceptor)?.voters ?? [])
    .filter((voter) => !canAnswer(state, voter))
    .map(({ node }) => node);
}

/** For `status`: what cannot be decided without the silent voters, where the votes do not show it. */
export function silentVotersProblem(state: ReadonlyState): string | null {
  const silent = silentVoters(state).join(", ");
  if (silent === "" || hasJustStarted(state) || isEraSuperseded(state)) return null;
  const force = `run "bascule quorum force" on ${state.self.node}`;
  if (!canDecide(state) && (isEraIncomplete(state) || hasQuorum(state))) {
    return `a change of the voters is incomplete, and the cluster needs the vote of ${silent}. ` +
      `If that vote is permanently lost, ${force}`;
  }
  const group = unreadableGroup(state);
  if (group === null) return null;
  return `the state of group ${group} cannot be read without ${silent}, because the voters have ` +
    `changed. Restore or replace ${silent}; if that does not help, ${force}`;
}
