/**
 * Decides whether a disk is this node's replica. The agent, `bascule apply` and the volume commands
 * all use this one examination. It writes nothing, and may run while the replica is open.
 */
import { isLabel, readBinding, type Sample, sumAt, sumOfZeroes } from "./binding.ts";
import type { ChangeDetector, FoundSuperblock } from "./change_detector.ts";
import { type ReplicaLocation, WrongDisk } from "./disk.ts";
import { measure, signaturesOf } from "./disk_content.ts";
import { type DiskIdentity, diskIdentity, type Relation, relationOf } from "./identity.ts";
import type { ReplicaStateFile } from "./replica_state_file.ts";

/**
 * A `plausible` disk is compared with the other replica, but may serve if that one is no better. A
 * `changed` disk does not serve before that comparison. A `wrong` disk is not even overwritten.
 */
export type Proof =
  | { readonly is: "proven" }
  | { readonly is: "plausible" | "changed" | "wrong"; readonly why: string };

/** A configured replica, and the records that its node keeps about it. */
export interface Subject {
  readonly location: ReplicaLocation;
  readonly stateFile: ReplicaStateFile;
  readonly detector: ChangeDetector;
}

const PROVEN = { is: "proven" } as const;

/** Examines the data disk. */
export function examine(
  subject: Subject,
  found: FoundSuperblock,
): Proof {
  const { location: { disk, metaDisk, peers = [] }, stateFile } = subject;
  const { replicaId, epoch, node } = found.superblock;
  // The volume refuses a copy of the peer's replica itself, with the instructions for that case.
  if (peers.some((peer) => peer.node === node)) return PROVEN;
  const [last, identity] = [stateFile.lastOpened, diskIdentity(disk)];
  const relation = relationOf(last?.data ?? {}, identity);
  const isKnown = last?.replicaId === replicaId;
  // A newly created replica has no epoch when it is first opened.
  if (last !== null && !isKnown && epoch > 0 && relation !== "same") {
    const path = metaDisk === "internal" ? disk : metaDisk;
    return { is: "wrong", why: `${path} holds an earlier replica, or one of another cluster` };
  }
  if (metaDisk !== "internal") {
    return bySamples(subject, found, identity) ??
      withoutBinding(subject, found, isKnown ? relation : "unknown");
  }
  if (!isKnown || relation === "same" || relation === "unknown") return PROVEN;
  if (!stateFile.isReplicated) {
    // An old copy under the same path is a backup that was restored on purpose.
    const isRestored = "inode" in identity && last.data.path === identity.path;
    return found.sequence >= last.sequence || isRestored
      ? PROVEN
      : { is: "wrong", why: `${disk} is a different disk with an old copy of the replica` };
  }
  // If the state directory was copied too, the whole machine was, and every file has a new inode.
  if ("inode" in identity && last.isCopied) return PROVEN;
  // The metadata is at the end of the disk, so a copy may have newer metadata than data.
  return found.superblock.clean || relation === "reattached"
    ? { is: "plausible", why: `${disk} may be a copy of the replica's disk` }
    : { is: "changed", why: `${disk} may be a copy that was made while the replica was open` };
}

/** The error for a `wrong` disk. */
export function refusal({ volume, disk }: ReplicaLocation, why: string): WrongDisk {
  return new WrongDisk(
    `${why}. Correct the path, or reattach the right disk. If ${disk} does hold this replica, ` +
      `run "bascule volume accept ${volume}"`,
  );
}

function bySamples(
  { location, stateFile }: Subject,
  { superblock, sequence }: FoundSuperblock,
  identity: DiskIdentity,
): Proof | null {
  const { disk, metaDisk } = location;
  const binding = readBinding(metaDisk);
  if (binding === null) return null;
  const relation = relationOf(binding.identity, identity);
  if (relation === "different") return notDescribed(location);
  const compared = compare(location, binding.samples);
  const results = compared.filter(({ isReadable }) => isReadable);
  const isUnreadable = results.length === 0 && binding.samples.length > 0;
  if (isUnreadable && relation !== "same") return notDescribed(location);
  const telling = results.filter(isTelling);
  const lacksEvidence = compared.some((sample) => !sample.isReadable && isTelling(sample));
  const pending = binding.since === sequence ? binding.finding : undefined;
  if (results.some(({ matches }) => !matches)) {
    // A thin pool without zeroing changes unwritten blocks when it allocates their neighbours.
    if (
      relation === "same" && !pending && telling.length > 0 &&
      telling.every(({ matches }) => matches)
    ) {
      return { is: "plausible", why: `blocks of ${disk} that were empty now hold data` };
    }
    // Some hypervisors derive the serial number from the slot, so a new disk may inherit it.
    return relation === "same" && (superblock.epoch === 0 || resembles(compared.filter(isTelling)))
      ? { is: "changed", why: `the content of ${disk} is not what the agent last wrote` }
      : notDescribed(location);
  }
  if (relation === "renamed" && telling.length === 0) return notDescribed(location);
  if (pending) return { is: pending.isPlausible ? "plausible" : "changed", why: pending.changed };
  if (lacksEvidence && relation !== "same") return partlyUnreadable(location);
  const isRecognized = relation === "unknown" && (telling.length > 0 || superblock.clean);
  return relation === "same" || isRecognized || !stateFile.isReplicated
    ? PROVEN
    : { is: "plausible", why: `${disk} may be a copy of the replica's disk` };
}

function compare({ disk, metaDisk }: ReplicaLocation, samples: readonly Sample[]) {
  const sums = samples.map((sample) => sumAt(disk, sample));
  // A running agent may have withdrawn a sample and overwritten its range meanwhile.
  const kept = readBinding(metaDisk)?.samples ?? [];
  return samples.flatMap((sample, index) => {
    const isKept = kept.some(({ offset, sum }) => offset === sample.offset && sum === sample.sum);
    const sum = sums[index];
    return isKept ? [{ ...sample, isReadable: sum !== null, matches: sum === sample.sum }] : [];
  });
}

/** Zeroes can disprove a disk, but any blank disk has them. */
function isTelling({ sum, length }: Sample): boolean {
  return sum !== sumOfZeroes(length);
}

/** An unreadable sample counts as a mismatch here, because a resembling disk is overwritten. */
function resembles(results: ReturnType<typeof compare>): boolean {
  const labels = results.filter(isLabel);
  return labels.length > 0 && labels.every(({ matches }) => matches) ||
    2 * results.filter(({ matches }) => matches).length >= results.length;
}

/** An older version has left no samples, so the disk counts unless its other records disprove it. */
function withoutBinding(subject: Subject, found: FoundSuperblock, relation: Relation): Proof {
  const { location, stateFile, detector } = subject;
  const isWrong = relation === "different" ||
    relation !== "same" && detector.disproves(found, stateFile.lostCache);
  if (isWrong) return notDescribed(location);
  return relation === "same" || detector.canCompare(found) ? PROVEN : partlyUnreadable(location);
}

function partlyUnreadable({ disk }: ReplicaLocation): Proof {
  return { is: "plausible", why: `some of the sectors that identify ${disk} are unreadable` };
}

function notDescribed({ disk, metaDisk }: ReplicaLocation): Proof {
  const why = `${disk} is not the disk that ${metaDisk} describes`;
  const { size } = measure(disk);
  try {
    const content = signaturesOf(disk, size).join(" and ");
    return { is: "wrong", why: content === "" ? why : `${why}, and holds ${content}` };
  } catch {
    // As a read error, the refusal would lead to the advice to replace a disk with other data.
    return { is: "wrong", why: `${why}, or too little of it is readable to recognize it` };
  }
}
