/**
 * How an era begins, see `register/era.ts`: a person forces a promotion, and no quorum answers.
 *
 * No era is ever made twice: its remainder names the node, and what else it is of that node's voter and
 * run. A node that lost its state may know nothing of an era that it made before.
 *
 * The promoted group's record is made durable with the era. It names an earlier run of this node as the
 * owner, so that whichever run is next takes the group, also where the agent ends in between.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { ownReplicas } from "../groups/facts.ts";
import { highestEpoch } from "../groups/record_changes.ts";
import type {
  Ballot,
  ClusterRecord,
  GroupRecord,
  Proposal,
  RegisterName,
  VolumeRecord,
} from "../protocol/messages.ts";
import { ERA_VERSIONS, forgetEra, heardEra, ownEra } from "../register/era.ts";
import { acceptedCluster } from "../register/own_voter.ts";
import { type ClusterState, emit, knownCluster, knownGroup, note } from "../state/cluster_state.ts";
import type { Group } from "../state/group_state.ts";
import { MAX_NODES } from "../../config/types.ts";

/** So many eras lie between one and the next that a node makes which knows of it. */
const STRIDE = 2 ** 16;

/** An era above all that is known here, and one that no run of any node ever makes again. */
function nextEra({ self, acceptor, config }: ClusterState, known: number): number {
  const place = config.nodes.findIndex(({ name }) => name === self.node);
  const run = createHash("sha256")
    .update(JSON.stringify([acceptor.voterId, self.incarnation])).digest().readUInt32BE();
  const rest = run % (STRIDE / MAX_NODES) * MAX_NODES + place;
  return (Math.floor(known / STRIDE) + 1) * STRIDE + rest;
}

/**
 * Begins an era with the own voter as the only one, in which the group is to run here. The cluster's
 * record is made durable last: either it is there, and the era has begun, or nothing has happened.
 *
 * @param lineage of the promoted data from now on
 * @param kept groups that go on here in their epoch: nobody else could have taken them
 */
export function beginEra(
  state: ClusterState,
  promoted: Group,
  lineage: string,
  kept: readonly Group[],
): void {
  const { acceptor, self, config, registers } = state;
  const before = knownCluster(state) ?? acceptedCluster(acceptor);
  const highest = Math.floor((before?.version ?? 0) / ERA_VERSIONS);
  const era = nextEra(state, Math.max(ownEra(state), heardEra(state), highest));
  const version = era * ERA_VERSIONS + 1;
  const { solo: _solo, former: _former, ...rest }: Partial<ClusterRecord> = before ?? {};
  const value: ClusterRecord = {
    maintenance: false,
    ...rest,
    // Here the group is to run.
    standby: before?.standby.filter((node) => node !== self.node) ?? [],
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
  const records = kept.flatMap((group) => {
    const record = knownGroup(state, group);
    return record ? [{ group, value: { ...record, version } }] : [];
  });
  records.push({
    group: promoted,
    value: { ...promotedRecord(state, promoted, lineage), version },
  });
  forgetEra(state);
  const accept = (register: RegisterName, proposal: Proposal) => {
    const record = { kind: "accept", register, ballot, proposal } as const;
    const tagged = register === "cluster" ? record : { ...record, era };
    emit(state, { type: "persist", record: tagged });
    acceptor.promised.set(register, ballot);
    acceptor.accepted.set(register, { ballot, proposal });
  };
  for (const each of records) {
    accept(each.group.register, { value: each.value });
    each.group.outdated = false;
  }
  accept("cluster", { value });
  const text = "A person forced a promotion without a quorum: a new era begins with this node " +
    "alone, and the others join it when they are heard";
  note(state, "warning", "era", text, { era, before: before?.era ?? 0 }, { node: self.node });
}

/** The data are those of the own replicas, and an earlier run of this node had them: it takes again. */
function promotedRecord(
  state: ClusterState,
  group: Group,
  lineage: string,
): Omit<GroupRecord, "version"> {
  const known = knownGroup(state, group);
  const { wanted: _moved, bare: _ofItsEpoch, ...before }: Partial<GroupRecord> = known ?? {};
  const replicas = ownReplicas(state);
  const volumes: Record<string, VolumeRecord> = {};
  for (const { name } of group.volumes) {
    const { replicaId, generation } = replicas[name]!;
    volumes[name] = { generation, upToDate: [replicaId] };
  }
  const owner = { node: state.self.node, incarnation: 0 };
  // Past every epoch that is served: from now on no earlier owner writes to the replicas here.
  const epoch = highestEpoch(state, group, known) + 1;
  return { ...before, epoch, owner, volumes, lineage };
}
