/**
 * Records the differences that verifications find, and their repair. The audit changes only within a
 * session, after the replicas have exchanged it, so the one with the higher period is the newer one.
 */
import type { Audit } from "../../wire/audit.ts";
import type { VolumeContext } from "../context.ts";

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
 * Handles SYNC. Returns whether a difference is known, whose dirty blocks any resync overwrites.
 */
export function expectRepair(context: VolumeContext, told: Audit | undefined): boolean {
  learnAudit(context, told);
  const { audit } = context.superblock.value;
  if (!audit?.differs) return false;
  // An older Primary will not report the repair, but it sends no cut before the resync has ended.
  context.superblock.update({ overwritten: audit.period, audit: told ? audit : repaired(audit) });
  return true;
}

/** Called by a connected Primary. A known difference is repaired when no dirty block remains. */
export function concludeRepair(context: VolumeContext): void {
  const { superblock, bitmap, failure, node, peerNode, init, io } = context;
  const { audit } = superblock.value;
  if (!audit?.differs || bitmap.count > 0 || failure !== null) return;
  superblock.update({ audit: repaired(audit) });
  const copies = `. The earlier snapshots on ${peerNode} and the backups since the previous ` +
    `verification may contain the damage. "bascule backup list ${init.name}" names those backups. ` +
    `If ${peerNode} had the correct data, look for its before-repair snapshot with ` +
    `"bascule snapshot list ${init.name}"`;
  const text = `the blocks that differed on ${peerNode} were overwritten with the data of ${node}`;
  context.logEvent("warning", "difference-repaired", io.layer ? text + copies : text);
}
