/**
 * Examines and repairs up to one chunk, while no write to it is in progress. The Primary reads both
 * media, judges each block, and rewrites the wrong copies on either replica.
 */
import { Copies, Repair } from "../../wire/integrity_frames.ts";
import type { VolumeContext } from "../context.ts";
import { BLOCK_BYTES, EXTENT_BLOCKS } from "../disk/layout.ts";
import { CHUNK_BLOCKS } from "../disk/seals.ts";
import { recordDispute, recordDoubt, recordLoss } from "../history/differences.ts";
import type { BufferHandle } from "../types.ts";
import { keepRejected, type Piece, readPiece, rewrite } from "./medium.ts";
import { type Finding, judge, sealedSides, type Side, type Verdict } from "./verdicts.ts";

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
}

/** The blocks to examine. */
export interface Subject {
  readonly first: number;
  readonly blocks: number;
  /** The version that an administrator wants of a block for which there is no evidence. */
  readonly choice: (block: number) => Side | null;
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

  *run(): Steps<Verdict[]> {
    const { damage } = this.#context;
    const { first, choice, isMidWrite } = this.#subject;
    const findings = yield* this.#finding();
    const seal = isMidWrite ? null : yield* this.#agreeingOnSeal();
    const verdicts = judge(findings, seal, (index) => choice(first + index));
    if (isMidWrite && findings.every(({ own, peer }) => own !== null && peer !== null)) return [];
    const isUnanimous = verdicts.every(({ is }) => is === "intact");
    if (seal !== null && isUnanimous && sealedSides(findings, seal) === null) {
      // Two disks outvote one checksum.
      this.#context.bitmap.stamps.set(this.#extent, 0);
      yield this.#peer!.compareStamp(this.#extent);
    }
    const doubtful = verdicts.findIndex(({ is }) => is === "disputed" || is === "chosen");
    if (doubtful >= 0) recordDoubt(this.#context, first + doubtful);
    verdicts.forEach(({ is }, index) => {
      if (is === "lost") recordLoss(this.#context, first + index);
      if (is === "disputed") recordDispute(this.#context, first + index);
    });
    damage.commit();
    if (doubtful >= 0) this.#peer!.sendAudit();
    for (const side of ["own", "peer"] as const) yield* this.#repairing(side, findings, verdicts);
    verdicts.forEach(({ is }, index) => {
      const block = first + index;
      const needsPeer = damage.isDisputed(block) || damage.copiesOf(block) !== Copies.Both;
      if (is === "alone" ? !needsPeer : is !== "lost" && is !== "disputed") damage.remove(block);
    });
    damage.commit();
    yield (next) => damage.whenStored(next);
    return verdicts;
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
      return {
        own: hasOwn ? crcs[i]! : null,
        peer: !isCurrent && !obstructs ? undefined : hasPeer ? crcs[CHUNK_BLOCKS + i]! : null,
        isEqual: hasOwn && hasPeer && digest(i) === digest(CHUNK_BLOCKS + i),
        wasDisputed: damage.isDisputed(first + i),
      };
    });
  }

  /** Returns the checksum of the chunk if both replicas have sealed it. */
  *#agreeingOnSeal(): Steps<number | null> {
    const { seals, bitmap, peerHeals } = this.#context;
    if (this.#peer === null || !peerHeals) return null;
    let seal: number | null = null;
    yield (next) =>
      seals.sumOf(this.#subject.first / CHUNK_BLOCKS, (sum) => {
        seal = sum;
        next();
      });
    if (yield this.#peer.compareStamp(this.#extent)) return seal;
    bitmap.stamps.set(this.#extent, 0);
    return null;
  }

  /** Rewrites the wrong blocks of one side. Neighbours with the same reason share a write. */
  *#repairing(side: Side, findings: readonly Finding[], verdicts: readonly Verdict[]): Steps {
    const [context, { first, isMidWrite }] = [this.#context, this.#subject];
    const reasons = verdicts.map((verdict, i) => {
      if (!("right" in verdict) || verdict.right === side) return null;
      if (verdict.is === "chosen") return Repair.Chosen;
      const copy = context.damage.copiesOf(first + i) & (side === "own" ? Copies.Own : Copies.Peer);
      if (copy === 0 || isMidWrite) return Repair.Outdated;
      return findings[i]![side] === null ? Repair.Unreadable : Repair.Corrupt;
    });
    for (let from = 0, end = 1; from < reasons.length; from = end++) {
      const why = reasons[from]!;
      while (reasons[end] === why) end++;
      if (why === null) continue;
      const piece = this.#piece(side === "own" ? "peer" : "own", from, end - from);
      if (why === Repair.Chosen) context.bitmap.stamps.set(this.#extent, 0);
      if (side === "peer") yield this.#peer!.rewrite(piece, why);
      else {
        if (why === Repair.Chosen) yield (next) => keepRejected(context, next);
        yield (next) => rewrite(context, piece, why, next);
      }
    }
  }
}
