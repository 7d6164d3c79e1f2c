/** Derives what the faults of client interfaces mean for the placement of one group. */
import { type ClientInterface, disconnections } from "../../../protocol/client_network.ts";
import type { NetworkFacts } from "../../ownership/input.ts";
import { knownGroup, type ReadonlyState } from "../../state/cluster_state.ts";
import type { ReadonlyGroup } from "../../state/group_state.ts";
import { followedUsers } from "./followed_users.ts";
import { recoveryTime } from "./interface_faults.ts";

/** An outage that is shorter than this many milliseconds, or than deadtime, moves no group. */
const LONGEST_FLAP = 2000;

/** Returns the facts about a node, or undefined if no network affects the group's placement. */
export function networkFacts(
  state: ReadonlyState,
  group: ReadonlyGroup,
  node: string,
): NetworkFacts | undefined {
  const { network: { faults, outages, recoveredAt }, membership: { peers }, timing } = state;
  if (!faults.get(node)?.length && outages.size === 0 && recoveredAt.size === 0) return undefined;
  const names = watchedGroups(state, group);
  if (names.length === 0) return undefined;
  // The time of the last heartbeat is used, because a silent peer may have the same fault.
  const reportedAt = peers.get(node)?.lastHeard ?? state.now;
  const recovery = Math.max(
    ...names.map((each) => recoveredAt.get(`${node} ${each}`) ?? -Infinity),
  );
  const hasSettled = reportedAt - recovery >= recoveryTime(state);
  const own = disconnections(faults.get(state.self.node), names);
  const lostAt = Math.max(...own.map(({ name }) => outages.get(name)!.since));
  const isSilent = faults.get(node)?.some(({ fault, groups }) =>
    fault === "silent" && names.some((name) => groups.includes(name))
  );
  const flap = Math.max(LONGEST_FLAP, timing.deadtime);
  return {
    lost: disconnections(faults.get(node), names),
    isSteady: hasSettled && !isSilent,
    outlasts: state.now - lostAt >= flap && reportedAt - lostAt >= flap / 2 &&
      (recovery < lostAt || hasSettled),
  };
}

/** The local interfaces through which the clients of a group arrive. */
export function watchedInterfaces(state: ReadonlyState, group: ReadonlyGroup): ClientInterface[] {
  const names = watchedGroups(state, group);
  return state.network.interfaces.filter(({ groups }) => groups.some((it) => names.includes(it)));
}

/** Colocated groups need the networks of each other, and a Primary needs those of its users. */
function watchedGroups(state: ReadonlyState, group: ReadonlyGroup): string[] {
  const served = [group, ...followedUsers(state, group)];
  return served.flatMap(({ constraints }) => constraints.partners).filter((name) => {
    const each = state.groups.get(name)!;
    return each.config.onNetworkLoss === undefined && !knownGroup(state, each)?.stopped;
  });
}
