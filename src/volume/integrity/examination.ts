/**
 * Examines and repairs up to one chunk, while no write to it is in progress. The Primary reads both
 * media, judges each block, and rewrites the wrong copies on either replica.
 */
import { Copies, Repair } from "../../wire/integrity_frames.ts";
import { EIO, type VolumeContext } from "../context.ts";
import { BLOCK_BYTES, EXTENT_BLOCKS } from "../disk/layout.ts";
import { CHUNK_BLOCKS } from "../disk/seals.ts";
import { recordDispute, recordDoubt, recordLoss, recordMismatch } from "../history/differences.ts";
import type { BufferHandle } from "../types.ts";
import { keepRejected, type Piece, readPiece, rewrite } from "./medium.ts";
import {
  type Choice,
  type Evidence,
  type Finding,
  judge,
  type Ruling,
  type Side,
  weigh,
  Weight,
} from "./rulings.ts";

/**
 * The most readable blocks of the served replica that seals replace in a row. After a crash, another
 * system may have written to the disk, so an unconfirmed seal never replaces a whole chunk.
 */
export const MOST_REPLACED = { confirmed: 256, unconfirmed: CHUNK_BLOCKS - 1 } as const;

/** Starts something, and passes its success to `next`. */
export type Step = (next: (ok?: boolean) => void) => void;
/** A sequence of steps. It is not resumed after the session, the role or the disk has ended. */
export type Steps<Result = void> = Generator<Step, Result, boolean>;

/** The steps that the connected peer performs. */
export interface PeerSteps {
  read(piece: Piece): Step;
  rewrite(piece: Piece, why: Repair): Step;
  /** Succeeds if the peer has the same stamp. */
  compareStamp(extent: number): Step;
  /** Sends the audit, in order with the repairs. */
  sendAudit(): void;
  /** Whether the peer could replace the local disk. */
  isInSync(): boolean;
}

/** The blocks to examine. */
export interface Subject {
  readonly first: number;
  readonly blocks: number;
  readonly choice: Choice;
  /** A write has reached only one replica, so a difference means nothing. */
  readonly isMidWrite: boolean;
}

/** One attempt. The buffer holds the local chunk, followed by that of the peer. */
export class Examination {
  readonly #context: VolumeContext;
  readonly #subject: Subject;
  readonly #buffer: BufferHandle;
  readonly #peer: PeerSteps | null;

  constructor(context: VolumeContext, what: Subject, buffer: BufferHandle, peer: PeerSteps | null) {
    this.#context = context;
    this.#subject = what;
    this.#buffer = buffer;
    this.#peer = peer;
  }

  *run(): Steps<Ruling[]> {
    const { damage } = this.#context;
    const { first, blocks, choice, isMidWrite } = this.#subject;
    const findings = yield* this.#finding();
    if (isMidWrite && findings.every(({ own, peer }) => own !== null && peer !== null)) return [];
    const evidence = isMidWrite ? null : yield* this.#weighing(findings);
    const rulings = judge(findings, evidence, choice, first);
    this.#record(rulings, evidence);
    const accepted = choice.weight !== Weight.Order || evidence?.proof ? [] : findings
      .map((_, index) => first + index)
      .filter((block) => damage.isMismatched(block) && choice.side(block) !== null);
    const overrules = rulings.some((each, i) =>
      each.is === "chosen" && each.right !== evidence?.proof?.[i]
    );
    if (accepted.length > 0 || overrules) yield* this.#unsealing();
    for (const side of ["own", "peer"] as const) yield* this.#repairing(side, findings, rulings);
    rulings.forEach(({ is }, index) => {
      const block = first + index;
      const needsPeer = damage.isDisputed(block) || damage.copiesOf(block) !== Copies.Both;
      if (is === "alone" ? !needsPeer : is !== "lost" && is !== "disputed") damage.remove(block);
    });
    for (const block of accepted) damage.endMismatch(block);
    if (isLeftWrong(rulings, evidence)) {
      // Another system may have written the blocks, so they do not count as errors of the disk.
      recordMismatch(this.#context, first / CHUNK_BLOCKS, 0, false);
    } else if (evidence?.proof) damage.endMismatch(first, first + blocks);
    damage.commit();
    yield (next) => damage.whenStored(next);
    return rulings;
  }

  /** Enters all that is not repaired automatically in the damage list and the audit. */
  #record(rulings: readonly Ruling[], evidence: Evidence | null): void {
    const [context, { first }] = [this.#context, this.#subject];
    const doubtful = rulings.findIndex(({ is }) => is === "disputed" || is === "chosen");
    if (doubtful >= 0) {
      const side = evidence?.proof?.[doubtful];
      recordDoubt(
        context,
        first + doubtful,
        side && (side === "own" ? context.node : context.peerNode),
      );
    }
    rulings.forEach(({ is }, index) => {
      if (is === "lost") recordLoss(context, first + index);
      if (is === "disputed") recordDispute(context, first + index);
    });
    if (evidence?.isContradicted) recordMismatch(context, first / CHUNK_BLOCKS);
    context.damage.commit();
    if (doubtful >= 0) this.#peer!.sendAudit();
  }

  get #extent(): number {
    return Math.floor(this.#subject.first / EXTENT_BLOCKS);
  }

  #piece(side: Side, index: number, blocks: number): Piece {
    return {
      offset: (this.#subject.first + index) * BLOCK_BYTES,
      length: blocks * BLOCK_BYTES,
      buffer: this.#buffer,
      at: ((side === "own" ? 0 : CHUNK_BLOCKS) + index) * BLOCK_BYTES,
    };
  }

  /** Halving the range would repeat the failure more often, and each one may take seconds. */
  *#reading(side: Side, read: (piece: Piece) => Step): Steps<boolean[]> {
    const { blocks } = this.#subject;
    const isWhole = blocks > 1 && (yield read(this.#piece(side, 0, blocks)));
    const readable = [];
    for (let i = 0; i < blocks; i++) {
      readable.push(isWhole || (yield read(this.#piece(side, i, 1))));
    }
    return readable;
  }

  *#finding(): Steps<Finding[]> {
    const [context, peer, { first, blocks }] = [this.#context, this.#peer, this.#subject];
    const { io, bitmap, damage } = context;
    // A resync may copy a block and clear its bit after the peer has read the old content.
    const wasDirty = Array.from({ length: blocks }, (_, i) => bitmap.has(first + i));
    const own = yield* this.#reading("own", (piece) => (next) => readPiece(context, piece, next));
    const other = peer === null ? [] : yield* this.#reading("peer", peer.read);
    const { crcs } = io.sums(this.#buffer, 2 * CHUNK_BLOCKS);
    const digest = (index: number) =>
      io.digest(this.#buffer, new Uint8Array(index + 1).fill(1, index)).join();
    return own.map((isReadable, i) => {
      const copies = damage.copiesOf(first + i);
      const hasOwn = isReadable && (copies & Copies.Own) !== 0;
      const hasPeer = other[i] === true && (copies & Copies.Peer) !== 0;
      const isCurrent = peer !== null && !wasDirty[i] && !bitmap.has(first + i);
      // A partial write needs a readable block on the peer, even if a resync has yet to copy it.
      const obstructs = this.#subject.isMidWrite && other[i] === false;
      const spare = hasPeer ? crcs[CHUNK_BLOCKS + i]! : null;
      return {
        own: hasOwn ? crcs[i]! : null,
        peer: !isCurrent && !obstructs ? undefined : spare,
        spare,
        isEqual: hasOwn && hasPeer && digest(i) === digest(CHUNK_BLOCKS + i),
        wasDisputed: damage.isDisputed(first + i),
        wasMismatched: damage.isMismatched(first + i),
      };
    });
  }

  /** Compares the copies with the seal. Returns null unless the chunk has a valid one. */
  *#weighing(findings: readonly Finding[]): Steps<Evidence | null> {
    const { seals, bitmap: { stamps } } = this.#context;
    const { first } = this.#subject;
    let seal = null as number | null;
    yield (next) =>
      seals.sumOf(first / CHUNK_BLOCKS, (sum) => {
        seal = sum;
        next();
      });
    const isConfirmed = stamps.isConfirmed(this.#extent);
    const peer = this.#peer;
    const isShared = peer !== null && (yield peer.compareStamp(this.#extent));
    if (peer !== null && !isShared) stamps.dropUnconfirmed(first);
    if (seal === null || !isConfirmed && !isShared) return null;
    const result = weigh(findings, seal);
    const mayReplaceOwn = yield* this.#limiting(findings, result.proof ?? [], isConfirmed);
    return { ...result, isShared, mayReplaceOwn };
  }

  /**
   * Returns whether the proof may replace blocks of the served replica. If too many have been wrong,
   * a healthy peer takes the place of the disk.
   */
  *#limiting(
    findings: readonly Finding[],
    proof: readonly Side[],
    isConfirmed: boolean,
  ): Steps<boolean> {
    const [context, peer, { first, choice }] = [this.#context, this.#peer, this.#subject];
    const { damage, corruption, now } = context;
    const differs = findings.map(({ own, spare, isEqual }) =>
      own !== null && spare !== null && !isEqual
    );
    const favouring = (side: Side) => proof.filter((each, i) => each === side && differs[i]).length;
    const blocks = favouring("peer");
    const wrong = corruption.add(now, blocks, peer?.isInSync() ? favouring("own") : 0);
    const limit = isConfirmed ? MOST_REPLACED.confirmed : MOST_REPLACED.unconfirmed;
    if (blocks === 0 || wrong.own <= limit) return true;
    const isHealthy = () => peer!.isInSync() && damage.isEmpty && wrong.peer === 0;
    if (isConfirmed && choice.weight === Weight.Setting && isHealthy()) {
      context.countErrors("corruptBlocks", blocks);
      // The resync that follows then keeps the present content in a snapshot.
      recordDoubt(context, first + proof.indexOf("peer"), context.peerNode);
      damage.commit();
      peer!.sendAudit();
      yield (next) => damage.whenStored(next);
      yield (next) => {
        if (isHealthy()) {
          context.fail(`${wrong.own} blocks did not match their checksums`, EIO, true);
        }
        next();
      };
    }
    // A resync would overwrite the correct copy of a block for which the list has no room.
    return damage.roomForDisputes < blocks && findings.some((each) => each.peer === undefined);
  }

  /** The seal of either replica would turn against an administrator's choice later. */
  *#unsealing(): Steps {
    const { bitmap, bitmapWriter } = this.#context;
    bitmap.stamps.drop(this.#extent);
    yield (next) => bitmapWriter.flush(next);
    if (this.#peer !== null) yield this.#peer.compareStamp(this.#extent);
  }

  /** Rewrites the wrong blocks of one side. Neighbours with the same reason share a write. */
  *#repairing(side: Side, findings: readonly Finding[], rulings: Ruling[]): Steps {
    const [context, { first, isMidWrite }] = [this.#context, this.#subject];
    const reasons = rulings.map((ruling, i) => {
      if (!("right" in ruling) || ruling.right === side) return null;
      if (ruling.is === "chosen") return Repair.Chosen;
      const copy = context.damage.copiesOf(first + i) & (side === "own" ? Copies.Own : Copies.Peer);
      if (copy === 0 || isMidWrite) return Repair.Outdated;
      return findings[i]![side] === null ? Repair.Unreadable : Repair.Corrupt;
    });
    for (let from = 0, end = 1; from < reasons.length; from = end++) {
      const why = reasons[from]!;
      while (reasons[end] === why) end++;
      if (why === null) continue;
      const piece = this.#piece(side === "own" ? "peer" : "own", from, end - from);
      if (side === "peer") yield this.#peer!.rewrite(piece, why);
      else {
        if (why === Repair.Chosen) yield (next) => keepRejected(context, next);
        if (yield (next) => rewrite(context, piece, why, next)) continue;
        // A resync would overwrite the only correct copy.
        for (let i = from; i < end; i++) {
          if (findings[i]!.peer !== undefined) continue;
          rulings[i] = { is: "disputed" };
          recordDispute(context, first + i);
        }
      }
    }
  }
}

/** Whether the local replica keeps a block that the seal has proved wrong, until an administrator decides. */
function isLeftWrong(rulings: readonly Ruling[], evidence: Evidence | null): boolean {
  return rulings.some(({ is }, i) => is === "disputed" && evidence?.proof?.[i] === "peer");
}
