/** The changes to a group's record: take, release, and removing or adding an in-sync replica. */
import { createHash } from "node:crypto";
import type {
  GroupRecord,
  Mint,
  Proposal,
  Takes,
  VolumeRecord,
} from "../../../protocol/messages.ts";
import { isLatestUse } from "../../ownership/record_volumes.ts";
import { emptyVersion } from "../../register/era.ts";
import { decidesAlone } from "../../register/pair_quorum.ts";
import { knownCluster, type ReadonlyState } from "../../state/cluster_state.ts";
import { isAdoptable, type ReadonlyGroup } from "../../state/group_state.ts";
import { decidesApart } from "../../state/quorum_policy.ts";
import type { Change, Draft } from "../../state/register_state.ts";
import { usesElsewhere } from "./volume_uses.ts";

/**
 * A generation: 16 hex digits, the same for every attempt of this replica's node, whatever its run, to
 * follow the same version. At most one of them is chosen, perhaps much later and by another node's reading,
 * and the superblock has room for one pending generation: a second id would make it forget the
 * first, and the replica could not be recognised by the record that names it.
 */
function mintGeneration(
  state: ReadonlyState,
  group: ReadonlyGroup,
  base: GroupRecord | null,
  volume: string,
): string {
  const lineage = knownCluster(state)?.lineage ?? "";
  const replicaId = state.replicas.get(volume)?.replicaId ?? "";
  // Survivors that decide apart give the same version to different records.
  // The first version of a later era is not the first of all: that generation is in use.
  const version = base?.version ?? emptyVersion(state);
  const parts = [lineage, group.register, version, replicaId, volume];
  const apart = decidesApart(state.config)
    ? [base?.epoch ?? 0, base?.volumes[volume]?.generation ?? ""]
    : [];
  return createHash("sha256")
    .update(JSON.stringify([...parts, ...apart])).digest("hex").slice(0, 16);
}

/**
 * The epoch of a take. Survivors may take at the same time without hearing each other: the remainder
 * names the node, so that no epoch ever has two owners.
 */
function nextEpoch(state: ReadonlyState, after: number): number {
  const { config: { nodes }, self } = state;
  if (!decidesApart(state.config)) return after + 1;
  const place = nodes.findIndex(({ name }) => name === self.node);
  const rest = (after + 1) % nodes.length;
  return after + 1 + (place - rest + nodes.length) % nodes.length;
}

/** The highest epoch that the record or any replica has seen, as far as it is known here. */
export function highestEpoch(
  state: ReadonlyState,
  group: ReadonlyGroup,
  base: GroupRecord | null,
): number {
  const elsewhere = usesElsewhere(state, group).map(({ epoch }) => epoch);
  let highest = Math.max(group.epoch, base?.epoch ?? 0, ...elsewhere);
  for (const { heartbeat } of state.membership.peers.values()) {
    highest = Math.max(highest, heartbeat?.lostEpochs?.[group.config.name] ?? 0);
  }
  for (const { name } of group.volumes) {
    highest = Math.max(highest, state.replicas.get(name)?.epoch ?? 0);
    for (const { heartbeat } of state.membership.peers.values()) {
      highest = Math.max(highest, heartbeat?.replicas[name]?.epoch ?? 0);
    }
  }
  return highest;
}

/**
 * The lineage that the own replicas bear, where it is not the cluster's. A first record keeps it: the record of a
 * forced promotion is gone with its era, or with its group's name, and the data are still the same.
 */
function borneLineage(state: ReadonlyState, group: ReadonlyGroup): string | undefined {
  const borne = group.volumes.flatMap(({ name }) => state.replicas.get(name)?.lineage ?? []);
  return borne.find((lineage) => lineage !== knownCluster(state)?.lineage);
}

/** The group's volumes that the record names, and that have not served another group since. */
function describedVolumes(
  state: ReadonlyState,
  group: ReadonlyGroup,
  base: GroupRecord | null,
): Set<string> {
  const elsewhere = usesElsewhere(state, group);
  const isDescribed = (name: string) =>
    base !== null && isLatestUse(base, name, elsewhere) &&
    (state.replicas.get(name)?.epoch ?? 0) <= base.epoch;
  return new Set(group.volumes.map(({ name }) => name).filter(isDescribed));
}

/** What is not as in every take. */
export interface Unusual {
  /** Lineage of the data from now on, where a person forces it. */
  readonly forced?: string;
  /** Volumes that it is not for, with the replica that keeps each, see `ownership/resync_first.ts`. */
  readonly leaves?: Readonly<Record<string, string>> | undefined;
}

/**
 * TAKE. From `released` it keeps generation and in-sync set. From anybody else, an earlier run of this
 * node included, and at the first record, the set becomes only this node's replica, under a
 * new generation: the others may hold writes that were never acknowledged. The set of a volume that it
 * is not for keeps its generation, as when an owner's own disk fails, and names the replica that keeps it.
 */
export function takeChange(
  state: ReadonlyState,
  group: ReadonlyGroup,
  base: GroupRecord | null,
  { forced, leaves }: Unusual = {},
): Change {
  const takes: Takes | undefined = base?.owner ? { ...base.owner, epoch: base.epoch } : undefined;
  const keeps = base !== null && base.owner === null && forced === undefined;
  const described = describedVolumes(state, group, base);
  const isAllGained = described.size === 0 && group.volumes.length > 0;
  const lineage = forced ?? (isAllGained ? borneLineage(state, group) : base?.lineage);
  const baseVersion = base?.version ?? emptyVersion(state);
  // What is adopted can be stopped in order, and then goes where it was moved meanwhile.
  const keepsWish = base?.wanted !== undefined &&
    (base.wanted === state.self.node || isAdoptable(group));
  const draft = (): Draft => {
    const volumes: Record<string, VolumeRecord> = {};
    const mints: Mint[] = [];
    // Replicas may have seen more than the record says: those of a past era, or of records that were lost.
    const epoch = nextEpoch(state, highestEpoch(state, group, base));
    for (const { name } of group.volumes) {
      const kept = base?.volumes[name];
      const own = state.replicas.get(name)?.replicaId;
      const keeper = leaves?.[name];
      if (keeper !== undefined) {
        // A gained volume stays out of the record, and is gained by the next take.
        if (described.has(name) && kept!.upToDate.includes(keeper)) {
          volumes[name] = { generation: kept!.generation, upToDate: [keeper] };
        }
        continue;
      }
      if (keeps && kept !== undefined && described.has(name)) {
        volumes[name] = kept;
        // The peer may serve it at this moment, and begin to write to the replica here.
        if (decidesApart(state.config)) {
          mints.push({ volume: name, generation: kept.generation, epoch });
        }
        continue;
      }
      if (!own) throw new Error(`a take of ${group.config.name} without a replica of ${name}`);
      const generation = mintGeneration(state, group, base, name);
      volumes[name] = { generation, upToDate: [own] };
      mints.push({ volume: name, generation, epoch });
    }
    const value: GroupRecord = {
      version: baseVersion + 1,
      epoch,
      owner: { ...state.self },
      volumes,
      ...(keepsWish ? { wanted: base.wanted } : {}),
      ...(base?.cleanups === undefined ? {} : { cleanups: base.cleanups }),
      ...(lineage === undefined ? {} : { lineage }),
      ...(base?.stopped && { stopped: true }),
      ...(base?.stopped && group.volumes.length > 0 && { bare: true }),
    };
    const proposal: Proposal = takes ? { value, takes } : { value };
    return { proposal, mints };
  };
  const change = { purpose: "take", baseVersion, draft };
  return takes ? { ...change, takes } : change;
}

/** A change of the owner's own record, or an operator's, that takes nothing from anybody. */
export function plainChange(
  purpose: string,
  base: GroupRecord,
  changed: Partial<Omit<GroupRecord, "version">>,
): Change {
  const value: GroupRecord = { ...base, ...changed, version: base.version + 1 };
  return { purpose, baseVersion: base.version, draft: () => ({ proposal: { value }, mints: [] }) };
}

/** RELEASE, after the group was stopped, drained and flushed, and its volumes are Secondary. */
export function releaseChange(
  { placement: { decision: { why } } }: ReadonlyGroup,
  record: GroupRecord,
): Change {
  const { bare: _ofItsEpoch, ...base } = record;
  const { wanted, ...rest } = base;
  const last = base.owner?.node;
  // An earlier move would bring it back, against the one for which it makes room.
  const kept = why.rule === "makes-room" && wanted === last ? rest : base;
  const stays = last !== undefined &&
    (why.rule === "operator-stop" || why.rule === "operator-start");
  return plainChange("release", kept, { owner: null, ...(stays && { last }) });
}

/**
 * SHRINK. Mints a generation if this node's replica stays a member; a node that lost its own disk
 * leaves the remaining members the generation that they bear.
 */
export function shrinkChange(
  state: ReadonlyState,
  group: ReadonlyGroup,
  base: GroupRecord,
  volume: string,
  replicaId: string,
): Change {
  const before = base.volumes[volume]!;
  const upToDate = before.upToDate.filter((id) => id !== replicaId);
  const mints = upToDate.length < before.upToDate.length &&
    upToDate.includes(state.replicas.get(volume)?.replicaId ?? "");
  return {
    purpose: "shrink",
    baseVersion: base.version,
    draft: () => {
      const generation = mints ? mintGeneration(state, group, base, volume) : before.generation;
      const volumes = { ...base.volumes, [volume]: { generation, upToDate } };
      const minted = mints ? [{ volume, generation }] : [];
      for (const name of mints ? partedWith(state, base, volume) : []) {
        const next = mintGeneration(state, group, base, name);
        volumes[name] = { generation: next, upToDate: [state.replicas.get(name)!.replicaId] };
        minted.push({ volume: name, generation: next });
      }
      const value: GroupRecord = { ...base, volumes, version: base.version + 1 };
      return { proposal: { value }, mints: minted };
    },
  };
}

/**
 * The other volumes whose in-sync sets shrink in the same change. A survivor that decides alone drops its peer
 * from all of them, so that a reunion keeps or overwrites the volumes of a group together.
 */
function partedWith(state: ReadonlyState, base: GroupRecord, volume: string): string[] {
  if (!decidesApart(state.config) || !decidesAlone(state)) return [];
  return Object.entries(base.volumes).filter(([name, { upToDate }]) => {
    const own = state.replicas.get(name);
    return name !== volume && upToDate.length > 1 && own?.role === "Primary" &&
      own.disk !== "Diskless" && upToDate.includes(own.replicaId);
  }).map(([name]) => name);
}

/** GROW: the replica has joined, bears the generation, and counts for every write already. */
export function growChange(base: GroupRecord, volume: string, replicaId: string): Change {
  const before = base.volumes[volume]!;
  const upToDate = [...before.upToDate, replicaId];
  return plainChange("grow", base, {
    volumes: { ...base.volumes, [volume]: { ...before, upToDate } },
  });
}
