/**
 * Tracks which resources a voter has granted to which node.
 *
 * A lease protects a group's name. While nodes use different configuration files, one address,
 * service or mount may belong to different groups on different nodes. Every grant therefore also
 * reserves the resources that the group has in its owner's file. Voters report conflicting
 * reservations in their heartbeats, and a node gains no lease for a group while it knows of a
 * conflict. Two majorities share a voter, which informs at least the later of two owners.
 * Resources that have left a file stay reserved until they have stopped (`remnants.ts`).
 */
import { isInstance } from "../../config/constraints/instances.ts";
import type { ConfigHints, Layout, Reservation } from "../../protocol/config_hints.ts";
import { layoutOf } from "../../protocol/layout.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { mayBeSole } from "../ownership/record_volumes.ts";
import type { Acceptor, KeptReservation } from "../state/acceptor_state.ts";
import {
  type ClusterState,
  groupRegister,
  type ReadonlyState,
  rememberFiles,
} from "../state/cluster_state.ts";
import { isAlive } from "../state/peer_state.ts";
import { acceptedCluster, acceptedGroup } from "./own_voter.ts";
import { isReported, remnantsOn, replaceRemnants } from "./remnants.ts";

/** A node's configuration, as far as reservations are concerned. */
export interface NodeFile {
  readonly node: string;
  readonly config: string;
  readonly layout: Layout;
}

/** The file that a node runs; null: it is not known, as with a program that states no layout. */
export function fileOf(state: ReadonlyState, node: string): NodeFile | null {
  const heartbeat = state.membership.peers.get(node)?.heartbeat;
  const config = node === state.self.node ? state.config.hash : heartbeat?.configHash;
  const layout = config === state.config.hash ? layoutOf(state.config) : heartbeat?.layout;
  return config === undefined || layout === undefined ? null : { node, config, layout };
}

interface Index {
  readonly byGroup: ReadonlyMap<string, readonly KeptReservation[]>;
  /** The key is the hash of a configuration file. */
  readonly ofOtherFiles: Map<string, readonly KeptReservation[]>;
}

/** The list is searched for every group in every step. It is only ever replaced as a whole. */
const INDEXES = new WeakMap<readonly KeptReservation[], Index>();

function indexOf(list: readonly KeptReservation[]): Index {
  let index = INDEXES.get(list);
  if (index === undefined) {
    index = { byGroup: Map.groupBy(list, ({ group }) => group), ofOtherFiles: new Map() };
    INDEXES.set(list, index);
  }
  return index;
}

/** Only reservations that were made under another file can conflict with a file. */
function ofOtherFiles(
  { acceptor }: ReadonlyState,
  { config }: NodeFile,
): readonly KeptReservation[] {
  const known = indexOf(acceptor.reservations).ofOtherFiles;
  return known.get(config) ??
    known.set(config, acceptor.reservations.filter((each) => each.config !== config)).get(config)!;
}

/** For each list of reservations, the positions of those that name each resource. */
const POSITIONS = new WeakMap<readonly Reservation[], Map<string, { at: number }[]>>();

/**
 * The reservations that share a resource with a group of a file, in their order. Of those of the
 * file's own node, only remnants count.
 */
function conflictsIn<T extends Reservation>(
  list: readonly T[],
  file: NodeFile,
  group: string,
): T[] {
  if (list.length === 0 || !Object.hasOwn(file.layout, group)) return [];
  let positions = POSITIONS.get(list);
  if (positions === undefined) {
    const all = list.flatMap(({ resources }, at) => resources.map((name) => ({ name, at })));
    POSITIONS.set(list, positions = Map.groupBy(all, ({ name }) => name));
  }
  const found: number[] = [];
  for (const resource of file.layout[group]!) {
    for (const { at } of positions.get(resource) ?? []) {
      const each = list[at]!;
      if (each.node === file.node && !each.remnant) continue;
      if (sharedResource(each, file, group) !== undefined) found.push(at);
    }
  }
  return found.sort((a, b) => a - b).map((at) => list[at]!);
}

/** Reserves a group's resources for its owner, for as long as the voter's window is open. */
export function reserve(state: ClusterState, group: string, node: string, until: number): void {
  const file = fileOf(state, node);
  if (file === null || !Object.hasOwn(file.layout, group)) return;
  const { acceptor } = state;
  const newest = indexOf(acceptor.reservations).byGroup.get(group)?.findLast((each) =>
    each.node === node
  );
  if (newest?.config === file.config) {
    newest.until = Math.max(newest.until, until);
    return;
  }
  const resources = file.layout[group]!;
  const others = acceptor.reservations.filter((each) =>
    each.group !== group && !each.resources.some((resource) => resources.includes(resource)) ||
    isActive(state, each)
  );
  acceptor.reservations = [...others, { group, node, config: file.config, resources, until }];
  rememberFiles(state);
}

/** Whether the node of a reservation may still be running its resources. */
function isActive(state: ReadonlyState, reservation: KeptReservation): boolean {
  const { acceptor, now } = state;
  const { group, node } = reservation;
  if (now < Math.min(reservation.until, acceptor.windows.get(group)?.get(node) ?? 0)) return true;
  const record = acceptor.accepted.get(groupRegister(group))?.proposal.value as
    | GroupRecord
    | undefined;
  const newestFile = acceptor.reservations.findLast((each) => each.node === node)?.config;
  if (record?.owner?.node !== node || reservation.config !== newestFile) return false;
  // After its start the voter has no windows, and does not know what it granted last.
  return now < acceptor.restartedUntil || mayServeAlone(state, reservation, record);
}

/** The remnants of an unreachable node end with their group's lease, like its other resources. */
function mayRemain(state: ReadonlyState, remnants: Reservation): boolean {
  const { acceptor, now } = state;
  const { group, node } = remnants;
  if (isReported(state, remnants)) return true;
  if (!state.membership.peers.has(node)) return false;
  const windowEnd = Math.max(acceptor.restartedUntil, acceptor.windows.get(group)?.get(node) ?? 0);
  if (state.maintenance || now < windowEnd) return true;
  const record = acceptedGroup(acceptor, groupRegister(group));
  return record?.owner?.node === node && mayServeAlone(state, remnants, record);
}

/** Forgets the remnants that have ended, which a restart or maintenance mode would revive. */
export function expireRemnants(state: ClusterState): void {
  for (const ended of state.remnants.filter((each) => !mayRemain(state, each))) {
    replaceRemnants(state, ended.node, remnantsOn(state, ended.node).filter((it) => it !== ended));
  }
}

/** Under the `sole` mark a node needs no grants, so its reservation lasts while it is unreachable. */
function mayServeAlone(
  state: ReadonlyState,
  { group, node }: Reservation,
  record: GroupRecord,
): boolean {
  const { peers } = state.membership;
  const peer = peers.get(node);
  if (peer === undefined || !mayBeSole(record)) return false;
  if (isAlive(peer)) return peer.heartbeat === null || Object.hasOwn(peer.heartbeat.asks, group);
  if (acceptedCluster(state.acceptor)?.solo === state.self.node) return false;
  // A replica in a later epoch shows that this voter has missed the end of that record.
  return Object.keys(record.volumes).every((volume) =>
    [state.replicas.get(volume), ...[...peers.values()].map((p) => p.heartbeat?.replicas[volume])]
      .every((replica) => (replica?.epoch ?? 0) <= record.epoch)
  );
}

/** The resource that a reservation shares with another group of a file; undefined: none. */
export function sharedResource(
  reservation: Reservation,
  file: NodeFile,
  group: string,
): string | undefined {
  if (reservation.config === file.config || reservation.group === group) return undefined;
  // Both files let the resources of instances run on several nodes.
  if (isInstance(group) && isInstance(reservation.group)) return undefined;
  // Names that one file may use in two groups do not identify a resource.
  const [ours, theirs] = [group, reservation.group].map((name) =>
    Object.hasOwn(file.layout, name) ? file.layout[name]! : []
  );
  return ours!.find((each) => reservation.resources.includes(each) && !theirs!.includes(each));
}

/** A reservation that keeps a node from running a group by its file; null: none. */
export function conflictingReservation(
  state: ReadonlyState,
  file: NodeFile | null,
  group: string,
): Reservation | null {
  if (file === null) return null;
  const own =
    conflictsIn(ofOtherFiles(state, file), file, group).find((each) => isActive(state, each)) ??
      conflictsIn(state.remnants, file, group)[0];
  if (own !== undefined) return own;
  for (const peer of state.membership.peers.values()) {
    const stated = isAlive(peer) ? peer.heartbeat?.reservations : undefined;
    const told = stated && conflictsIn(stated, file, group)[0];
    if (told !== undefined) return told;
  }
  return null;
}

/** Whether a grant has given another node one of these remnants, as part of a different group. */
function isRival(granted: Reservation, { node, group, resources }: Reservation): boolean {
  return !granted.remnant && granted.node !== node && granted.group !== group &&
    !(isInstance(group) && isInstance(granted.group)) &&
    granted.resources.some((each) => resources.includes(each));
}

/**
 * A reservation that another node has gained for a local remnant of the group, or null. That can
 * happen while the group has no lease, and a new lease would thaw the remnant.
 */
export function rivalOfRemnants(state: ReadonlyState, group: string): Reservation | null {
  if (state.remnants.length === 0) return null;
  const own = remnantsOn(state, state.self.node).filter((each) => each.group === group);
  const contests = (granted: Reservation) => own.some((each) => isRival(granted, each));
  return state.acceptor.reservations.find((each) => contests(each) && isActive(state, each)) ??
    state.membership.peers.values().filter(isAlive)
      .flatMap(({ heartbeat }) => heartbeat?.reservations ?? []).find(contests) ??
    null;
}

/** Whether this node, or a peer that it hears, knows of a node that runs another file or has remnants. */
export function filesDiffer({ config, membership }: ReadonlyState): boolean {
  return [...membership.peers.values()].some((peer) =>
    isAlive(peer) && peer.heartbeat !== null &&
    (peer.heartbeat.configHash !== config.hash || peer.heartbeat.layout !== undefined ||
      peer.heartbeat.reservations?.some(({ remnant }) => remnant))
  );
}

/**
 * Returns the heartbeat's layout and reservations. Both are omitted while all nodes run the same
 * configuration and have no remnants.
 */
export function statedReservations(
  state: ReadonlyState,
): Pick<ConfigHints, "layout" | "reservations"> {
  const { config, membership, self, acceptor, remnants } = state;
  const heard = [...membership.peers.values()].filter((peer) => isAlive(peer) && peer.heartbeat);
  const files = [self, ...heard].flatMap(({ node }) => fileOf(state, node) ?? []);
  // A node that is about to apply this file may know neither the other group nor its owner.
  const next = state.file?.config;
  if (next) files.push({ node: self.node, config: next.hash, layout: layoutOf(next) });
  const conflicts = new Set(files.flatMap((file) => {
    const others = ofOtherFiles(state, file);
    if (others.length === 0) return [];
    return Object.keys(file.layout).flatMap((group) => conflictsIn(others, file, group));
  }));
  const granted = acceptor.reservations.filter((reservation) =>
    (conflicts.has(reservation) || remnants.some((each) => isRival(reservation, each))) &&
    isActive(state, reservation)
  ).map(({ until: _until, ...reservation }) => reservation);
  const reservations = [...remnants, ...granted];
  const differs = heard.some(({ heartbeat }) => heartbeat!.configHash !== config.hash);
  return {
    ...(differs && { layout: layoutOf(config) }),
    ...(reservations.length > 0 && { reservations }),
  };
}

/** Loads the reservations of the previous agent process, whose times are not stored. */
export function restoreReservations(acceptor: Acceptor, stored: readonly Reservation[]): void {
  acceptor.reservations = stored.map((reservation) => ({ ...reservation, until: 0 }));
}
