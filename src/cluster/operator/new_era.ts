/**
 * Begins an era (see `register/era.ts`) when an administrator forces the quorum or a promotion and
 * no quorum is reachable.
 *
 * An era number is never used twice. Its remainder identifies the node, and the rest is derived
 * from that node's voter and agent process, because a node that lost its state may not remember an
 * era that it began earlier.
 *
 * The promoted group's record is made durable together with the era. The record names a previous
 * agent process of this node as the owner, so the group is taken even if the agent restarts in
 * between.
 *
 * A forced quorum promotes no replica. The lost voters may have removed any replica from its
 * in-sync set, so every set is empty in the new era, except that of a group which this node serves
 * as the sole member.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { MAX_NODES } from "../../config/types.ts";
import { sameIncarnation } from "../../protocol/ballot.ts";
import type {
  Ballot,
  ClusterRecord,
  GroupRecord,
  Proposal,
  RegisterName,
  VolumeRecord,
} from "../../protocol/messages.ts";
import { isSole } from "../groups/lease/lease.ts";
import { setSuperseded } from "../groups/lease/superseded.ts";
import { ownReplicas } from "../groups/placement/facts.ts";
import { highestEpoch } from "../groups/record/record_changes.ts";
import { acceptUnilaterally, forgetEra } from "../register/acceptor.ts";
import { ERA_VERSIONS, highestPeerEra, ownEra } from "../register/era.ts";
import { acceptedCluster, newestLocalRecord } from "../register/own_voter.ts";
import {
  type ClusterState,
  emit,
  knownCluster,
  knownGroup,
  logEvent,
  type ReadonlyState,
} from "../state/cluster_state.ts";
import { type Group, isServing, type ReadonlyGroup } from "../state/group_state.ts";
import { leaveEra } from "../voters/era_change.ts";

/**
 * A new era number starts from the next multiple of this value. The remainder identifies the agent
 * that began it.
 */
const STRIDE = 2 ** 16;

/**
 * The number of epochs that a group skips at the start of an era. The lost voters may have chosen
 * further epochs, or may return and do so. A replica refuses such a Primary only if its own epoch is
 * higher, until the promotion is complete and has given it a new lineage.
 */
const EPOCH_GAP = 1000;

/** Stands in the record of a volume whose generation is unknown. No replica is a member there. */
const NO_GENERATION = "0".repeat(16);

/** Returns an era number that is higher than `known` and specific to this agent process. */
function nextEra({ self, acceptor, config }: ReadonlyState, known: number): number {
  const place = config.nodes.findIndex(({ name }) => name === self.node);
  const run = createHash("sha256")
    .update(JSON.stringify([acceptor.voterId, self.incarnation])).digest().readUInt32BE();
  const rest = run % (STRIDE / MAX_NODES) * MAX_NODES + place;
  return (Math.floor(known / STRIDE) + 1) * STRIDE + rest;
}

/** The group that a person promotes, with the lineage of its data from now on. */
export interface Promotion {
  readonly group: Group;
  readonly lineage: string;
}

/** A group's first record in an era, without its version. */
type Opening = Omit<GroupRecord, "version">;

/**
 * Begins an era with the own voter as the only one. The cluster's record is made durable last: either
 * it is there, and the era has begun, or nothing has happened.
 *
 * @param promotion null: only the quorum is forced
 */
export function beginEra(state: ClusterState, promotion: Promotion | null): void {
  const { acceptor, self, config, registers } = state;
  const before = knownCluster(state) ?? acceptedCluster(acceptor);
  const highest = Math.floor((before?.version ?? 0) / ERA_VERSIONS);
  const era = nextEra(state, Math.max(ownEra(state), highestPeerEra(state), highest));
  const version = era * ERA_VERSIONS + 1;
  const { solo: _solo, former: _former, ...rest }: Partial<ClusterRecord> = before ?? {};
  const value: ClusterRecord = {
    maintenance: false,
    ...rest,
    // A promoted group is to run on this node.
    standby: before?.standby.filter((node) => promotion === null || node !== self.node) ?? [],
    version,
    voters: [{ node: self.node, voterId: acceptor.voterId }],
    votersVersion: 1 + Math.max(
      before?.votersVersion ?? 0,
      acceptedCluster(acceptor)?.votersVersion ?? 0,
    ),
    lineage: before?.lineage ??
      createHash("sha256").update(JSON.stringify([era, self])).digest("hex").slice(0, 16),
    era,
    dropped: config.nodes.map(({ name }) => name).filter((name) => name !== self.node),
  };
  const n = 1 + Math.max(
    ...[...acceptor.promised.values()].map((promised) => promised.n),
    ...[...registers.values()].map(({ maxN }) => maxN),
  );
  const ballot: Ballot = { n, ...self };
  const records = [...state.groups.values()].flatMap((group) => {
    const opening = openingRecord(state, group, promotion);
    return opening === null ? [] : [{ group, value: { ...opening, version } }];
  });
  forgetEra(state);
  leaveEra(state);
  const accept = (register: RegisterName, proposal: Proposal) => {
    const record = { kind: "accept", register, ballot, proposal } as const;
    const tagged = register === "cluster" ? record : { ...record, era };
    emit(state, { type: "persist", record: tagged });
    acceptUnilaterally(state, register, ballot, proposal);
  };
  for (const each of records) {
    accept(each.group.register, { value: each.value });
    if (sameIncarnation(each.value.owner, self)) setSuperseded(each.group, false);
  }
  accept("cluster", { value });
  // The record is chosen as soon as it is durable. Reading it back would take further votes, and the
  // promoted replica would accept a Primary of the old era until then.
  for (const { group, value } of records.filter(({ group }) => group === promotion?.group)) {
    emit(state, { type: "record", group: group.config.name, record: value });
  }
  const text = `An administrator forced ${promotion === null ? "the quorum" : "a promotion"}: ` +
    `${self.node} is now the only voter. The other nodes rejoin when they are reachable`;
  logEvent(state, "warning", "era", text, { era, before: before?.era ?? 0 }, { node: self.node });
}

/** The epoch of a group's first record in an era, unless the group keeps its epoch. */
export function openingEpoch(state: ReadonlyState, group: ReadonlyGroup): number {
  return highestEpoch(state, group, newestLocalRecord(state, group)) + EPOCH_GAP;
}

/**
 * Returns a group's first record in the new era, or null to leave its register empty, as for a new
 * group.
 */
function openingRecord(
  state: ReadonlyState,
  group: ReadonlyGroup,
  promotion: Promotion | null,
): Opening | null {
  if (group === promotion?.group) return promotedRecord(state, group, promotion.lineage);
  const known = knownGroup(state, group);
  const isServedAlone = isServing(group) && isSole(state, group) && !group.servesAsSoleReplica &&
    group.lease.supersededIn !== group.epoch && known?.epoch === group.epoch &&
    sameIncarnation(known.owner, state.self);
  // No other node can have taken it, so it continues in its epoch.
  if (isServedAlone) return known;
  const last = newestLocalRecord(state, group);
  const awaitsPromotion = Object.values(last?.volumes ?? {})
    .some(({ upToDate }) => upToDate.length === 0);
  if (promotion === null || awaitsPromotion) return unpromotedRecord(state, group, last);
  // Only a record can keep the group stopped. Volumes that it omits are taken as for a first record.
  return last?.stopped ? { ...unpromotedRecord(state, group, last), volumes: {} } : null;
}

/** A group without volumes may start at once. No replica of any other group counts as up to date. */
function unpromotedRecord(
  state: ReadonlyState,
  group: ReadonlyGroup,
  last: GroupRecord | null,
): Opening {
  const { wanted: _moved, bare: _ofItsEpoch, ...before }: Partial<GroupRecord> = last ?? {};
  const volumes: Record<string, VolumeRecord> = {};
  for (const { name } of group.volumes) {
    volumes[name] = { generation: last?.volumes[name]?.generation ?? NO_GENERATION, upToDate: [] };
  }
  const { node } = state.self;
  // The last owner does not wait for `initdead` after its start, as it would for a released group.
  const startsHere = group.volumes.length === 0 && group.config.candidates.includes(node) &&
    !before.stopped;
  const owner = startsHere ? { node, incarnation: 0 } : null;
  const epoch = openingEpoch(state, group);
  return { ...before, epoch, owner, volumes };
}

/**
 * Builds the opening record of a promoted group. It lists only the local replicas, and names
 * incarnation 0 of this node as the owner, so that this node takes the group next.
 */
function promotedRecord(state: ReadonlyState, group: ReadonlyGroup, lineage: string): Opening {
  const last = newestLocalRecord(state, group);
  const { wanted: _moved, bare: _ofItsEpoch, ...before }: Partial<GroupRecord> = last ?? {};
  const replicas = ownReplicas(state);
  const volumes: Record<string, VolumeRecord> = {};
  for (const { name } of group.volumes) {
    const { replicaId, generation } = replicas[name]!;
    volumes[name] = { generation, upToDate: [replicaId] };
  }
  const owner = { node: state.self.node, incarnation: 0 };
  const epoch = openingEpoch(state, group);
  return { ...before, epoch, owner, volumes, lineage };
}
