/**
 * The search for stray copies: resources of a group that run on a node where the cluster has not
 * started them. When maintenance mode ends, and at a cleanup, every candidate searches its own
 * machine and stops the copies that it finds. No candidate starts or restarts a resource of the
 * group until the reachable candidates have finished.
 *
 * A node reports `searching` from the step in which it learns of the record that requests the
 * search. A heartbeat that knows this record and does not list the group therefore means
 * "finished".
 */
import { stopTimeOf } from "../../../config/constraints/resource_times.ts";
import type { GroupHints } from "../../../protocol/group_hints.ts";
import { stoppingRemnants } from "../../register/remnants.ts";
import {
  type ClusterState,
  emit,
  knownCluster,
  knownGroup,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import type { Group, ReadonlyGroup, Search } from "../../state/group_state.ts";
import { isAlive, type ReadonlyPeer } from "../../state/peer_state.ts";

/** How long a reachable node may take to read the record, in deadtimes. It may be unable to receive. */
const READ_PATIENCE = 3;

/** Defers the starts of a group until the search that this node begins now has ended everywhere. */
export function deferStarts(state: ClusterState, group: Group): boolean {
  if (!group.config.candidates.includes(state.self.node)) return false;
  group.search = {
    since: state.now,
    clusterVersion: knownCluster(state)?.version ?? 0,
    groupVersion: knownGroup(state, group)?.version ?? 0,
    isDone: false,
  };
  requestHeartbeat(state);
  emit(state, { type: "deferStarts", group: group.config.name, on: true });
  return true;
}

/** Begins a search at a cleanup, and ends the wait for one. Must run before `driveGroup`. */
export function driveSearch(state: ClusterState, group: Group): void {
  const { name } = group.config;
  // The first record that an agent reads counts old cleanups, and the agent searches at its start.
  const isCleanup = group.followedRecord !== null &&
    (knownGroup(state, group)?.cleanups ?? 0) > group.failures.cleanups;
  if (isCleanup && !state.maintenance && deferStarts(state, group)) {
    emit(state, { type: "search", group: name });
  }
  if (group.search === null) return;
  const awaited = searchingNodes(state, group).join(", ");
  if (awaited !== "") {
    const limit = searchLimit(state, group);
    if (state.now - group.search.since < limit) return;
    const text = `The search for stray copies of ${name} has not finished on ${awaited} after ` +
      `${Math.round(limit / 1000)} s. ${state.self.node} no longer waits for it, so ${name} may ` +
      `run twice. Check the services of ${name} on ${awaited}`;
    logEvent(state, "warning", "search-overdue", text, { nodes: awaited }, { group: name });
  }
  group.search = null;
  emit(state, {
    type: "deferStarts",
    group: name,
    on: group.migration.departure?.step === "sending",
  });
}

/** This node's own search has ended, whether or not it could stop everything that it found. */
export function handleSearched(state: ClusterState, name: string): void {
  const search = state.groups.get(name)?.search;
  if (!search) return;
  search.isDone = true;
  requestHeartbeat(state);
}

/** The key `searching` of the next heartbeat. */
export function statedSearches({ groups }: ReadonlyState): Pick<GroupHints, "searching"> {
  const searching = [...groups].filter(([, { search }]) => search?.isDone === false)
    .map(([name]) => name);
  return searching.length === 0 ? {} : { searching };
}

/** The nodes for whose search this node waits before it starts a resource of the group. */
export function searchingNodes(state: ReadonlyState, group: ReadonlyGroup): string[] {
  const { search } = group;
  if (search === null) return [];
  const { name, candidates } = group.config;
  // A former candidate does not search, but stops its copy of the group as remnants.
  const former = stoppingRemnants(state)
    .filter((each) => each.group === name && !candidates.includes(each.node));
  return candidates.filter((node) => {
    if (node === state.self.node) return !search.isDone;
    const peer = state.membership.peers.get(node);
    return peer !== undefined && isAlive(peer) && maySearch(state, group, search, peer);
  }).concat(former.map(({ node }) => node));
}

function maySearch(
  state: ReadonlyState,
  group: ReadonlyGroup,
  search: Search,
  peer: ReadonlyPeer,
): boolean {
  const { searching = [], known = {} } = peer.heartbeat ?? {};
  if (searching.includes(group.config.name)) return true;
  const hasRead = (known["cluster"]?.version ?? 0) >= search.clusterVersion &&
    (known[group.register]?.version ?? 0) >= search.groupVersion;
  return !hasRead && state.now - search.since < READ_PATIENCE * state.timing.deadtime;
}

/** Milliseconds in which a node can check each resource, stop it, and stop it by force. */
function searchLimit({ timing }: ReadonlyState, { config, usedVolumes }: ReadonlyGroup): number {
  return config.resources.filter(({ kind }) => kind !== "volume").reduce(
    (sum, each) => sum + each.monitorTimeout + 2 * stopTimeOf(each, usedVolumes),
    READ_PATIENCE * timing.deadtime,
  );
}
