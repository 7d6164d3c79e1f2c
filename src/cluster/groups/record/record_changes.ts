/** The changes to a group's record: take, release, and removing or adding an in-sync replica. */
import { createHash } from "node:crypto";
import type {
  GroupRecord,
  PendingGeneration,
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
 * Derives a generation ID of 16 hexadecimal digits. All attempts by this node to build on the same
 * version get the same ID, even across restarts.
 *
 * Any one of those attempts may be chosen much later, through another node's read. The superblock
 * stores only one pending generation, so a second ID would overwrite the first, and the replica
 * would not match the chosen record.
 */
function deriveGeneration(
  state: ReadonlyState,
  group: ReadonlyGroup,
  base: GroupRecord | null,
  volume: string,
): string {
  const lineage = knownCluster(state)?.lineage ?? "";
  const replicaId = state.replicas.get(volume)?.replicaId ?? "";
  // An empty register has a different version in each era, so a new era does not reuse a
  // generation. In `survivor` mode, different records can share a version, so more of the record is
  // hashed.
  const version = base?.version ?? emptyVersion(state);
  const parts = [lineage, group.register, version, replicaId, volume];
  const apart = decidesApart(state.config)
    ? [base?.epoch ?? 0, base?.volumes[volume]?.generation ?? ""]
    : [];
  return createHash("sha256")
    .update(JSON.stringify([...parts, ...apart])).digest("hex").slice(0, 16);
}

/**
 * Returns the epoch for a take. In `survivor` mode, both nodes may take the group during a
 * partition. The parity of the epoch then identifies the node, so no epoch has two owners.
 */
function nextEpoch(state: ReadonlyState, after: number): number {
  const { config: { nodes }, self } = state;
  if (!decidesApart(state.config)) return after + 1;
  const place = nodes.findIndex(({ name }) => name === self.node);
  return (after + 1) % 2 === place ? after + 1 : after + 2;
}

/** Returns the highest epoch that this node knows from any record or replica of the group. */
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
 * Returns the lineage of the local replicas if it differs from the cluster's. A first record must
 * preserve it, because a new era or a rename of the group discards the record of a forced promotion
 * while the data stays the same.
 */
function replicaLineage(state: ReadonlyState, group: ReadonlyGroup): string | undefined {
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

/** The options for a forced or partial take. */
export interface TakeOptions {
  /** The new lineage of the data, for a forced promotion. */
  readonly forced?: string;
  /**
   * The volumes that the take excludes, each with the replica that stays in sync. See
   * `ownership/resync_first.ts`.
   */
  readonly leaves?: Readonly<Record<string, string>> | undefined;
}

/**
 * Builds the change that makes this node the owner.
 *
 * A take of a released group keeps the generation and the in-sync set. Any other take, including
 * the first one and one from this node's previous agent, leaves only the local replica in the set,
 * under a new generation, because other replicas may have writes that were never acknowledged. A
 * volume in `leaves` keeps its generation, and only the given replica stays in its set.
 */
export function takeChange(
  state: ReadonlyState,
  group: ReadonlyGroup,
  base: GroupRecord | null,
  { forced, leaves }: TakeOptions = {},
): Change {
  const takes: Takes | undefined = base?.owner ? { ...base.owner, epoch: base.epoch } : undefined;
  const keeps = base !== null && base.owner === null && forced === undefined;
  const described = describedVolumes(state, group, base);
  const isAllGained = described.size === 0 && group.volumes.length > 0;
  const lineage = forced ?? (isAllGained ? replicaLineage(state, group) : base?.lineage);
  const baseVersion = base?.version ?? emptyVersion(state);
  // An adopted group keeps the target of a move that was requested during the restart, so that it
  // can then move cleanly.
  const keepsWish = base?.wanted !== undefined &&
    (base.wanted === state.self.node || isAdoptable(group));
  // An adoption continues the previous epoch's service, because only that can be stopped cleanly.
  const isBare = isAdoptable(group) ? base?.bare : base?.stopped;
  const draft = (): Draft => {
    const volumes: Record<string, VolumeRecord> = {};
    const mints: PendingGeneration[] = [];
    // Replicas may have a higher epoch than the record, from an earlier era or from records that
    // were lost.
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
        // Tell the replica of the new epoch, because the peer may be serving the volume and could
        // begin to overwrite it.
        if (decidesApart(state.config)) {
          mints.push({ volume: name, generation: kept.generation, epoch });
        }
        continue;
      }
      if (!own) throw new Error(`a take of ${group.config.name} without a replica of ${name}`);
      const generation = deriveGeneration(state, group, base, name);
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
      ...(isBare && group.volumes.length > 0 && { bare: true }),
    };
    const proposal: Proposal = takes ? { value, takes } : { value };
    return { proposal, mints };
  };
  const change = { purpose: "take", baseVersion, draft };
  return takes ? { ...change, takes } : change;
}

/** Builds the change that adds volumes in the present epoch, with only the local replica in sync. */
export function gainChange(
  state: ReadonlyState,
  group: ReadonlyGroup,
  base: GroupRecord,
  gains: readonly string[],
): Change {
  const volumes = { ...base.volumes };
  const mints = gains.map((volume) => {
    const gained = deriveGeneration(state, group, base, volume);
    volumes[volume] = { generation: gained, upToDate: [state.replicas.get(volume)!.replicaId] };
    return { volume, generation: gained, epoch: base.epoch };
  });
  const change = plainChange("gain-volume", base, { volumes });
  return { ...change, draft: () => ({ ...change.draft(), mints }) };
}

/** Builds a change of a group's record that needs no `takes` and no new generation. */
export function plainChange(
  purpose: string,
  base: GroupRecord,
  changed: Partial<Omit<GroupRecord, "version">>,
): Change {
  const value: GroupRecord = { ...base, ...changed, version: base.version + 1 };
  return { purpose, baseVersion: base.version, draft: () => ({ proposal: { value }, mints: [] }) };
}

/**
 * Builds the change that releases the group. Its resources must be stopped, and its volumes
 * drained, flushed and Secondary.
 */
export function releaseChange(
  { placement: { decision: { why } } }: ReadonlyGroup,
  record: GroupRecord,
): Change {
  const { bare: _ofItsEpoch, ...base } = record;
  const { wanted, ...rest } = base;
  const last = base.owner?.node;
  // Clear the target of an earlier move, which would bring the group back and displace the group
  // for which it makes room.
  const kept = why.rule === "makes-room" && wanted === last ? rest : base;
  const stays = last !== undefined &&
    (why.rule === "operator-stop" || why.rule === "operator-start");
  return plainChange("release", kept, { owner: null, ...(stays && { last }) });
}

/**
 * Builds the change that removes a replica from the in-sync set. It creates a new generation if the
 * local replica remains a member. If the local disk has failed, the remaining members keep their
 * generation.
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
      const generation = mints ? deriveGeneration(state, group, base, volume) : before.generation;
      const volumes = { ...base.volumes, [volume]: { generation, upToDate } };
      const minted = mints ? [{ volume, generation }] : [];
      for (const name of mints ? volumesShrunkTogether(state, base, volume) : []) {
        const next = deriveGeneration(state, group, base, name);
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
function volumesShrunkTogether(state: ReadonlyState, base: GroupRecord, volume: string): string[] {
  if (!decidesApart(state.config) || !decidesAlone(state)) return [];
  return Object.entries(base.volumes).filter(([name, { upToDate }]) => {
    const own = state.replicas.get(name);
    return name !== volume && upToDate.length > 1 && own?.role === "Primary" &&
      own.disk !== "Diskless" && upToDate.includes(own.replicaId);
  }).map(([name]) => name);
}

/**
 * Builds the change that adds a replica to the in-sync set. The replica already has the generation,
 * and every write already waits for it.
 */
export function growChange(base: GroupRecord, volume: string, replicaId: string): Change {
  const before = base.volumes[volume]!;
  const upToDate = [...before.upToDate, replicaId];
  return plainChange("grow", base, {
    volumes: { ...base.volumes, [volume]: { ...before, upToDate } },
  });
}
