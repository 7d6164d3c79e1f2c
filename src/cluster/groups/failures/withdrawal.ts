/**
 * Withdraws a node whose agent keeps crashing. A ban is not enough in a fast crash loop: each run
 * forgets the ban and takes the group again, and a voter that has just started refuses the takes of
 * other nodes. The node therefore ignores all frames for a while, even across further crashes. Its
 * peers never confirm such a run, so they treat the node as down in every quorum mode.
 */
import { acceptedCluster, acceptedGroup } from "../../register/own_voter.ts";
import { HOLD } from "../../register/windows.ts";
import type { ClusterState, ReadonlyState } from "../../state/cluster_state.ts";
import type { ReadonlyGroup } from "../../state/group_state.ts";
import { fencesForQuorum } from "../../state/quorum_policy.ts";
import { handleCrashLoop } from "./adoption.ts";
import { banAtStart } from "./failures.ts";

/** Crashes before a withdrawal. The ban of `adoption.ts` comes first, because it costs no vote. */
const CRASHES = 6;
/** A run counts only if the next one starts within this many milliseconds of its own start. */
const SHORT_RUN = 10_000;

/**
 * The crash history that an agent process stores for the next one. A clean exit or a reboot clears
 * it.
 */
export interface RunHistory {
  readonly startedAt: number;
  /** The number of short runs that directly preceded it. */
  readonly crashes: number;
  readonly withdrawnUntil: number;
}

/** Counts a new run before its first step, and withdraws the node if that can end an outage. */
export function countRun(state: ClusterState, last: RunHistory | null): RunHistory {
  const { now: startedAt, timing, config: { cluster }, self } = state;
  const crashes = last !== null && startedAt - last.startedAt < SHORT_RUN ? last.crashes + 1 : 0;
  const held = [...state.groups.values()].filter((group) => hasSuccessor(state, group));
  const blocked = held.filter((group) => isReplicated(state, group));
  // A banned node starts only the volumes, and releases the group after their resync. Most runs are
  // not banned, because they give the only service if the peer is down.
  if (crashes > 0 && crashes % CRASHES === 0) {
    for (const group of held) {
      if (!blocked.includes(group)) handleCrashLoop(state, group.config.name, crashes);
    }
  }
  const turns = fencesForQuorum(state.config) ? 4 * cluster.fenceDelay : 0;
  const withdrawnUntil = crashes >= CRASHES && blocked.length > 0
    ? startedAt + HOLD + 3 * timing.deadtime + turns
    : last?.withdrawnUntil ?? 0;
  if (withdrawnUntil <= startedAt) return { startedAt, crashes, withdrawnUntil: 0 };
  state.withdrawnUntil = withdrawnUntil;
  const reason = `the agent keeps crashing, so ${self.node} ignores the other nodes to let them ` +
    "take over";
  for (const group of blocked) banAtStart(state, group, reason, withdrawnUntil - startedAt);
  // The count begins again, because this may be the only node that can run the groups.
  return { startedAt, crashes: 0, withdrawnUntil };
}

/** Whether another node with the data might take over from this one, by the local voter's records. */
function hasSuccessor({ acceptor, self: { node } }: ReadonlyState, group: ReadonlyGroup): boolean {
  const [cluster, record] = [acceptedCluster(acceptor), acceptedGroup(acceptor, group.register)];
  if (!cluster || cluster.maintenance || cluster.solo === node) return false;
  if (!record || record.stopped || (record.owner?.node ?? node) !== node) return false;
  const { candidates } = group.config;
  return candidates.includes(node) &&
    candidates.some((other) => other !== node && !cluster.standby.includes(other));
}

function isReplicated({ acceptor }: ReadonlyState, group: ReadonlyGroup): boolean {
  const { volumes } = acceptedGroup(acceptor, group.register)!;
  return Object.values(volumes).every(({ upToDate }) => upToDate.length > 1);
}
