/** Builds the report of a volume from its durable state only, because other nodes act on it. */
import { possiblePeerGenerations } from "./history/generations.ts";
import type { DiskState } from "../protocol/messages.ts";
import { Detach, type VolumeContext } from "./context.ts";
import type { Walks } from "./copying/walks.ts";
import { BLOCK_BYTES } from "./disk/layout.ts";
import { hasContinuedAlone, wroteAlone } from "./history/own_writes.ts";
import { isUnresponsive } from "./hung_disk.ts";
import type { ActivityLog } from "./requests/activity_log.ts";
import type { WritePath } from "./requests/write.ts";
import type { Resizing } from "./size/resizing.ts";
import type { SourceLink } from "./source/source_link.ts";
import type { TargetLink } from "./target/target_link.ts";
import type { PeerReport, VolumeReport } from "./types.ts";
import type { Upkeep } from "./upkeep.ts";

/** The state of the local replica, with the names that DRBD uses. */
export function diskState(context: VolumeContext): DiskState {
  const own = context.superblock.durable;
  if (context.failure !== null) return "Diskless";
  if (own.inconsistent || own.changed !== undefined) return "Inconsistent";
  if (own.unclean || own.upToDate.length === 0) return "Consistent";
  return own.upToDate.includes(own.replicaId) ? "UpToDate" : "Outdated";
}

/** States whether the replica has continued without the other one, and from which generations. */
function statedLead({ superblock, hasPeer }: VolumeContext): Pick<VolumeReport, "aheadOf"> {
  const { generations } = superblock.durable;
  if (generations.bitmap !== "") return { aheadOf: possiblePeerGenerations(generations) };
  return hasPeer && hasContinuedAlone(superblock.durable) ? { aheadOf: [] } : {};
}

/** The components whose state is included in the report. */
export interface ReportedParts {
  readonly log: ActivityLog;
  readonly source: SourceLink;
  readonly target: TargetLink;
  readonly walks: Walks;
  readonly resizing: Resizing;
  readonly writes: WritePath;
  readonly upkeep: Upkeep;
}

export function volumeReport(
  context: VolumeContext,
  { log, source, target, walks: { resync, verify }, resizing: { report: growth }, writes, upkeep }:
    ReportedParts,
): VolumeReport {
  const own = context.superblock.durable;
  const { init, damage } = context;
  const soleValid = own.sole !== null && own.sole === context.superblock.value.sole &&
    (own.sole.bootId === init.bootId || init.soleBoot) && own.changed === undefined;
  const primary = context.role === "Primary";
  return {
    size: context.layout.size,
    ...(growth !== null && { growth }),
    memory: { bitmap: context.bitmap.memory, log: log.memory },
    replicaId: own.replicaId,
    disk: diskState(context),
    generation: own.generations.current,
    epoch: own.epoch,
    unclean: own.unclean,
    blank: own.blank,
    ...(context.bound && { bound: true }),
    ...(own.mark !== undefined && { mark: own.mark }),
    ...statedLead(context),
    ...(init.survivor && wroteAlone(context) && { wroteAlone: true }),
    ...(context.disconnection.givesWay && { givesWay: true }),
    ...(own.changed !== undefined && { changed: own.changed }),
    ...(own.continuity !== undefined && { continuity: own.continuity }),
    role: context.role,
    sole: soleValid ? own.sole!.epoch : null,
    pending: own.pending,
    ...(own.lineage !== "" && { lineage: own.lineage }),
    ...(own.verified && { verified: own.verified }),
    ...((own.audit?.differs || damage.hasDisputes) && context.hasPeer && { differs: true }),
    integrity: upkeep.report,
    ...(own.discard === true && { discard: true }),
    ...(context.disconnection.standAloneReason !== null &&
      { standAlone: context.disconnection.standAloneReason }),
    ...(context.disconnection.split !== null && { split: context.disconnection.split }),
    ...(context.failure !== null &&
      { failure: context.failure, failureCause: context.failureCause }),
    ...(context.cacheLost && { cacheLost: true }),
    ...(writes.full && { full: true }),
    ...(isUnresponsive(context) && { unresponsive: true }),
    frozen: primary && !context.serving,
    throughPeer: primary && context.detach !== Detach.No && !context.detachFailed &&
      source.wasRecentlyUp,
    peers: init.peers.slice(0, 1).map((node): PeerReport => ({
      node,
      connection: primary ? source.connection : target.connection,
      disk: primary ? source.peerDisk : target.peerDisk,
      outOfSyncBytes: (context.bitmap.count + (primary ? damage.disputedBlocks : 0)) * BLOCK_BYTES,
      ...(primary && source.connection === "Connecting" &&
        context.disconnection.linkError !== null &&
        { why: context.disconnection.linkError }),
      ...(primary
        ? {
          ...(resync.active && { resync: resync.progress }),
          ...(verify.active && { verify: verify.progress }),
        }
        : target.syncing
        ? { resync: target.progress }
        : {}),
    })),
  };
}
