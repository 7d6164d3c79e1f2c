/**
 * Records the differences that verifications find, and their repair. The audit changes only within a
 * session, after the replicas have exchanged it, so the one with the higher period is the newer one.
 */
import type { Audit, VerifyResult } from "../../wire/audit.ts";
import type { VolumeContext } from "../context.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { Copies, type Damage } from "../../wire/integrity_frames.ts";
import { clipped } from "../disk/damage_list.ts";
import { CHUNK_BLOCKS } from "../disk/seals.ts";

const FIRST: Audit = { period: 0, checked: 0, differs: false, doubts: [] };
/** Beyond this number, the oldest ranges are merged. */
export const MAX_SUSPECT_RANGES = 8;

/** Returns the audit of the next period. */
export function nextPeriod(audit = FIRST, change: Partial<Audit> = {}): Audit {
  return { ...audit, ...change, period: audit.period + 1 };
}

/** A difference was found. It may have existed since the last complete verification began. */
export function withDifference(audit = FIRST): Audit {
  if (audit.differs) return audit;
  const doubts = [...audit.doubts, { from: audit.checked, to: audit.period }];
  if (doubts.length > MAX_SUSPECT_RANGES) {
    doubts.splice(0, 2, { ...doubts[1]!, from: doubts[0]!.from });
  }
  return nextPeriod(audit, { differs: true, doubts });
}

function repaired(audit: Audit): Audit {
  const last = audit.doubts.at(-1);
  const doubts = [...audit.doubts.slice(0, -1), { from: last?.from ?? 0, to: audit.period }];
  return nextPeriod(audit, { differs: false, doubts });
}

/** The field that carries the audit in a message. */
export function statedAudit({ superblock: { value } }: VolumeContext): { audit?: Audit } {
  return value.audit === undefined ? {} : { audit: value.audit };
}

/** Adopts the peer's audit if it is newer. */
export function learnAudit({ superblock }: VolumeContext, audit: Audit | undefined): void {
  if ((audit?.period ?? 0) > (superblock.value.audit?.period ?? 0)) superblock.update({ audit });
}

/**
 * Handles SYNC. Returns whether the resync may overwrite a known difference, which is so unless the
 * damage list protects all of it.
 */
export function expectRepair(context: VolumeContext, told: Audit | undefined): boolean {
  learnAudit(context, told);
  const { audit } = context.superblock.value;
  const { disputed, unlisted } = context.damage.value;
  if (!audit?.differs || disputed.length > 0 && !unlisted) return false;
  context.superblock.update({ overwritten: audit.period });
  return true;
}

/** Adopts the result of a verification that the Primary has led, so that a failover keeps it. */
export function learnResult({ superblock }: VolumeContext, verified?: VerifyResult): void {
  if (verified === undefined || verified.at === superblock.value.verified?.at) return;
  superblock.update({ verified, verify: null });
}

/** Called by a connected Primary. Returns true if the last known difference has just ended. */
export function concludeRepair(context: VolumeContext): boolean {
  const { superblock, bitmap, damage, node, peerNode, init, io } = context;
  const { audit } = superblock.value;
  if (!audit?.differs || bitmap.count > 0 || damage.hasDisputes) return false;
  superblock.update({ audit: repaired(audit) });
  const copies = ". Earlier snapshots, and the backups since the previous verification, may " +
    `contain the damage. "bascule backup list ${init.name}" names those backups. If the wrong ` +
    `side was kept, look for a before-repair snapshot with "bascule snapshot list ${init.name}"`;
  const text = `the blocks that differed on ${node} and ${peerNode} have been overwritten`;
  context.logEvent("warning", "difference-repaired", io.layer ? text + copies : text);
  return true;
}

/**
 * Records in the audit that a block differs and is not repaired automatically. `sealed` is the node
 * whose copy matches the seal.
 */
export function recordDoubt(context: VolumeContext, block: number, sealed?: string): void {
  const { superblock, node, peerNode } = context;
  if (superblock.value.audit?.differs) return;
  superblock.update({ audit: withDifference(superblock.value.audit) });
  const evidence = sealed === undefined
    ? "no checksum shows which is right"
    : `only the version on ${sealed} matches the recorded checksum`;
  const text = `block ${block} differs on ${node} and ${peerNode}, and ${evidence}`;
  context.logEvent("error", "verify-differs", text, { block });
}

/**
 * Records that a chunk contradicts a valid seal. `skipped` is the mask of its blocks that have been
 * overwritten since. The caller must commit the damage list.
 */
export function recordMismatch(
  context: VolumeContext,
  chunk: number,
  skipped = 0,
  blamesDisk = true,
): void {
  const { damage, layout, node } = context;
  const first = chunk * CHUNK_BLOCKS;
  const blocks = Array.from({ length: CHUNK_BLOCKS }, (_, i) => first + i)
    .filter((block, i) => block < layout.blocks && (skipped >> i & 1) === 0);
  if (blocks.every((block) => damage.isMismatched(block))) return;
  const [offset, isFirst] = [first * BLOCK_BYTES, damage.mismatched.length === 0];
  for (const block of blocks) damage.mismatch(block, block + 1);
  if (blamesDisk) context.countErrors("corruptBlocks");
  const text = `the 64 KiB at offset ${offset} on ${node} do not match their checksum, and were ` +
    'not repaired. "bascule health" shows what to do';
  if (isFirst) context.logEvent("error", "checksum-mismatch", text, { block: first, offset });
}

/** Protects a differing block. */
export function recordDispute(context: VolumeContext, block: number): void {
  const { damage } = context;
  // A block that has become readable again must not be zeroed together with the lost ones.
  const isFound = damage.lostIn(block, block + 1).length > 0 &&
    damage.copiesOf(block) === Copies.Both;
  if (isFound) damage.remove(block);
  damage.dispute(block);
}

/** Records a block that no replica can supply. Returns false if the list is full. */
export function recordLoss(context: VolumeContext, block: number, copies?: Copies): boolean {
  const isKnown = context.damage.lostIn(block, block + 1).length > 0;
  if (!context.damage.lose(block, copies)) return false;
  const offset = block * BLOCK_BYTES;
  const text = `block ${block} at offset ${offset} is lost, because no up-to-date replica can ` +
    'read it. "bascule health" shows how to find and restore its file';
  if (!isKnown) context.logEvent("error", "data-lost", text, { block, offset });
  return true;
}

/**
 * Turns the disputed blocks into dirty ones, except those that the peer lists in `kept`. This is for
 * a peer whose data has been replaced or discarded.
 */
export function waiveDisputes({ damage, bitmap, layout }: VolumeContext, kept?: Damage): void {
  const gaps = [0, 0, ...kept?.disputed ?? [], layout.blocks];
  for (let i = 0; i + 2 < gaps.length; i += 2) {
    const [first, end] = [gaps[i]! + gaps[i + 1]!, gaps[i + 2]!];
    const runs = clipped(damage.value.disputed, first, end);
    for (let n = 0; n < runs.length; n += 2) bitmap.set(runs[n]!, runs[n + 1]!);
    damage.endDispute(first, end);
  }
  if (bitmap.count === layout.blocks) damage.markComplete();
  damage.commit();
}
