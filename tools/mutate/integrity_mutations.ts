/** Mutations of the rules for lost and disputed blocks, their repair, and seals. */
import type { Mutation } from "./mutation.ts";
import { SICK_WORLDS } from "./sick_worlds.ts";

type Change = readonly [file: string, before: string, after: string];
/** A directed world, or a test file in `tests/volume` for a rule that no guarantee of a world needs. */
type Finder = keyof typeof SICK_WORLDS | `${string}_test.ts`;

const EXAMINATION = "volume/integrity/examination.ts";
const RULINGS = "volume/integrity/rulings.ts";
const RESYNC = "volume/copying/resync.ts";
const WRITE = "volume/requests/write.ts";
const PORT = "volume/layer_port.ts";
const SEALS = "volume/disk/seals.ts";
const REPAIRS = "volume/target/repair_server.ts";
const ROLLBACK = "snapshot/rollback.ts";
const MISMATCH = "mismatch_test.ts";
const CHUNKS = "../snapshot/sealed_chunks_test.ts";

const TABLE: readonly (readonly [name: string, finder: Finder, ...changes: Change[]])[] = [
  ["trust-one-stamp", "forgottenBreak", [
    EXAMINATION,
    "peer !== null && (yield peer.compareStamp(this.#extent))",
    "true",
  ]],
  ["write-keeps-seal", "writeAndSwitchover", [
    WRITE,
    "bitmap.stamps.remove(op.offset, op.length);",
    "",
  ], [
    "volume/target/received_frames.ts",
    "this.#context.bitmap.stamps.remove(offset, length);",
    "",
  ]],
  ["dirty-bit-keeps-seal", "writeAndCrashes", [
    "volume/disk/bitmap.ts",
    "if (dirty) this.stamps",
    "if (false) this.stamps",
  ]],
  ["seal-despite-write", "writeDuringScrub", [
    "volume/integrity/sealing.ts",
    "!bitmap.stamps.isUnchanged(extent)",
    "false",
  ]],
  ["seal-outlasts-growth", "growthAndCrashes", ["volume/disk/seals.ts", " + missing", ""]],
  ["seal-decides-nothing", "sealedRot", [RULINGS, "evidence?.proof?.[index]", "undefined"]],
  ["repair-contradicts-seal", "sealedRotAndBadSector", [
    RULINGS,
    "!evidence?.isContradicted && ",
    "",
  ]],
  ["retire-before-flush", "scrubAndBlackout", [
    "volume/requests/activity_log.ts",
    "if (isUnflushed) this.requestFlush();",
    "if (isUnflushed) this.flushed(this.#clock, true);",
  ]],
  ["primary-wins-dispute", "disputeAndCrash", [
    RULINGS,
    "if (own === null || peer === null) {",
    "if (true) {",
  ]],
  ["resync-copies-dispute", "disputeAndCrash", [
    RESYNC,
    "damage.isDisputed(first, first + runs[i + 1]!)",
    "false",
  ]],
  ["bad-sector-ends-dispute", "disputeAndBadSector", [
    RULINGS,
    "isContradicted && !wasDisputed",
    "isContradicted",
  ]],
  ["answer-before-settled", "disputeAndWrite", [
    "volume/requests/client_queue.ts",
    "!this.#context.damage.isSettled",
    "false",
  ]],
  ["write-keeps-entry", "disputeAndWrite", [WRITE, "this.#overwroteDamage(op);", "{}"]],
  ["healer-uses-dirty-block", "voidAndSwitchover", [
    EXAMINATION,
    " && !wasDirty[i] && !bitmap.has(first + i)",
    "",
  ]],
  ["healer-uses-void-block", "voidAndSwitchover", [
    EXAMINATION,
    " && (copies & Copies.Own) !== 0",
    "",
  ]],
  ["loss-voids-nothing", "voidAndSwitchover", [RESYNC, " & Copies.Own", ""]],
  ["resync-never-gives-up", "voidAndSwitchover", [RESYNC, "this.#diskWorks && ", "false && "]],
  ["damage-not-sent", "voidAndSwitchover", [
    "volume/source/damage_exchange.ts",
    "!link.streaming",
    "true",
  ]],
  ["void-block-read", "voidAndSwitchover", ["volume/requests/read.ts", "!damage.isEmpty", "false"]],
  ["void-block-served", "voidAndLostWriteback", [
    "volume/target/read_server.ts",
    "!damage.isEmpty",
    "false",
  ]],
  ["void-block-resynced", "voidAndLostWriteback", [
    RESYNC,
    "damage.isVoid(first, first + runs[i + 1]!)",
    "false",
  ]],
  ["void-block-in-snapshot", "voidUnderSnapshots", [
    "snapshot/reader.ts",
    '=== "void" || damage',
    '=== "" || damage',
  ]],
  ["void-block-preserved", "voidUnderSnapshots", ["snapshot/store.ts", "(!isVoid)", "(true)"]],
  ["gap-returned", "voidUnderSnapshots", ["snapshot/store.ts", "gaps.has(chunk)", "false"]],
  ["snapshot-outlasts-void", "voidUnderSnapshots", [
    "volume/target/repair_server.ts",
    "!kept.has(block)",
    "false",
  ]],
  ["repair-passes-gate", "rotUnderSnapshots", ["snapshot/layer.ts", "if (restores)", "if (false)"]],
  ["snapshot-ignores-seal", "rotUnderSnapshots", ["snapshot/reader.ts", "!isWrong", "true"]],
  ["partial-write-fails-disk", "healing_test.ts", [WRITE, "errno === EIO && ", "false && "]],
  ["late-error-forgotten", "healing_test.ts", [
    "volume/target/late_errors.ts",
    "now < e.until",
    "false",
  ]],
  ["idle-disk-not-probed", "healing_test.ts", [
    "volume/upkeep.ts",
    "now >= this.#probeAt",
    "false",
  ]],
  ["dirty-bit-drops-confirmed-seal", "rotAndDetachedDisk", [
    "volume/disk/stamps.ts",
    " && !this.isConfirmed(extent)",
    "",
  ]],
  ["resync-ignores-seal", "rotAndReplacedDisk", [
    RESYNC,
    "!this.#suspects!.admits(doubts)",
    "false",
  ]],
  ["crash-keeps-confirmations", "detachedDiskAndCrashes", [
    "volume/disk/format.ts",
    "superblock.clean ?",
    "true ?",
  ]],
  ["dirty-page-keeps-seal", "detachedDiskAndCrashes", [
    "volume/disk/format.ts",
    "bitmap.stamps.loaded((from) => bitmap.next(from));",
    "",
  ]],
  ["scrub-replaces-seal", "sameRotTwice", ["volume/copying/verify.ts", "isWrong || ", ""]],
  ["preserved-chunk-unchecked", "rotAndWrite", [
    "snapshot/chunk_checks.ts",
    "isWrong && ",
    "false && ",
  ]],
  ["mismatch-not-listed", MISMATCH, [EXAMINATION, "if (evidence?.isContradicted)", "if (false)"]],
  ["write-keeps-mismatch", MISMATCH, [WRITE, "damage.endMismatch(...whole);", ""]],
  ["lone-seal-overwrites-peer", MISMATCH, [RULINGS, " && evidence!.isShared", ""]],
  ["void-copy-keeps-seal", MISMATCH, [
    "volume/target/repair_server.ts",
    "Copies.Peer) === 0",
    "Copies.Peer) < 0",
  ]],
  ["seal-overrules-request", MISMATCH, [RULINGS, " && !isOpposed", ""]],
  ["seal-ends-dispute", MISMATCH, [RULINGS, "if (!wasDisputed && ", "if ("]],
  ["choice-keeps-seal", MISMATCH, [EXAMINATION, "yield* this.#unsealing();", "{}"]],
  ["repairs-unlimited", MISMATCH, [RULINGS, " && !isSpared", ""]],
  ["wrong-disk-keeps-serving", MISMATCH, [EXAMINATION, "if (isConfirmed && ", "if (false && "]],
  ["dropped-repair-is-copied", MISMATCH, [EXAMINATION, "findings[i]!.peer !== undefined", "true"]],
  ["resync-seals-nothing", MISMATCH, [RESYNC, "if (isWhole)", "if (false)"]],
  ["unconfirmed-seal-withholds", CHUNKS, [PORT, "return isConfirmed;", "return true;"]],
  ["reader-forgets-mismatch", CHUNKS, [
    PORT,
    "if (isConfirmed) record(chunk);",
    "if (isConfirmed) {}",
  ]],
  ["mismatch-in-snapshot", CHUNKS, ["snapshot/reader.ts", '=== "mismatched"', '=== ""']],
  ["old-seal-judges-snapshot", CHUNKS, [
    "snapshot/store.ts",
    "snapshot]); this.#host.port.cut();",
    "snapshot]);",
  ]],
  ["repair-forgets-mismatch", MISMATCH, [RULINGS, " || wasMismatched", ""]],
  ["repair-without-proof", MISMATCH, [RULINGS, "evidence !== null || ", ""]],
  ["wrong-dispute-not-listed", MISMATCH, [
    EXAMINATION,
    "(isLeftWrong(rulings, evidence))",
    "(false)",
  ]],
  ["wrong-dispute-blames-disk", MISMATCH, [EXAMINATION, ", 0, false)", ")"]],
  ["proven-choice-drops-seal", MISMATCH, [
    EXAMINATION,
    " && each.right !== evidence?.proof?.[i]",
    "",
  ]],
  ["seal-crosses-resize", MISMATCH, [REPAIRS, "blocks === layout.blocks", "true"]],
  ["confusable-record-counts", MISMATCH, [SEALS, "areConfusable(old, sums) && giveUp()", "{}"]],
  ["replaced-record-cached", MISMATCH, [SEALS, "this.#recent = null;", ""]],
  ["joined-mismatch-remains", MISMATCH, [
    "volume/disk/damage_list.ts",
    "exact, MOST_MISMATCHED",
    "exact, DAMAGE_LIMITS.mismatched",
  ]],
  ["broken-seal-checks-nothing", CHUNKS, [PORT, "confirmed(chunk) || ", ""]],
  ["rollback-to-damaged-snapshot", "rotAndRollback", [
    ROLLBACK,
    "isSuspect(snapshot.label, this.#keeper.port.history())",
    "false",
  ], [ROLLBACK, "(run.snapshot.label.suspect)", "(false)"]],
  ["damage-mark-not-stored", "rotBlackoutAndRollback", [
    "snapshot/store.ts",
    'state === "ready")\n.map(({ serial, label }) => ({ serial, label }))',
    'state === "ready").map(({ serial, label: { suspect, ...label } }) => ({ serial, label }))',
  ]],
  ["backup-keeps-damaged-snapshot", "rotDuringBackup", [
    "snapshot/chunk_checks.ts",
    "copies.length > 0",
    "false",
  ]],
  ["mismatch-in-backup", "rotAndBackupAlone", ["snapshot/reader.ts", '=== "mismatched"', '=== ""']],
  ["broken-seal-judges-tail", CHUNKS, ["snapshot/store.ts", "offset < tailEnd", "false"]],
];

/** The mutations of the handling of damaged blocks. */
export const INTEGRITY_MUTATIONS: readonly Mutation[] = TABLE.map((
  [name, finder, ...changes],
  index,
) => ({
  number: 1201 + index,
  name,
  ...finder in SICK_WORLDS
    ? { seeds: 6, world: SICK_WORLDS[finder as keyof typeof SICK_WORLDS] }
    : { seeds: 1, test: `tests/volume/${finder}` },
  patches: changes.map(([file, before, after]) => ({ file: `src/${file}`, before, after })),
}));
