/** The Secondary's part in recording and repairing damage. The Primary makes all decisions. */
import { Copies, type Damage, Repair, REPAIR_FLAGS } from "../../wire/integrity_frames.ts";
import { type ControlMessage, FrameKind } from "../../wire/link_frames.ts";
import type { DataHeader } from "../../wire/replication.ts";
import { PEER, type VolumeContext } from "../context.ts";
import { BLOCK_BYTES, EXTENT_BLOCKS } from "../disk/layout.ts";
import { EXTENT_CHUNKS } from "../disk/seals.ts";
import { keepRejected, rewrite } from "../integrity/medium.ts";
import type { BufferHandle } from "../types.ts";
import type { LateErrors } from "./late_errors.ts";

export class RepairServer {
  readonly #context: VolumeContext;
  /** Returns the session that carries data, or 0. */
  readonly #session: () => number;
  readonly #lateErrors: LateErrors;
  readonly #asked = new Map<number, { readonly session: number; readonly done: () => void }>();
  #seq = 0;
  /** The newest list of the Primary, and the number of steps that must precede its adoption. */
  #told!: Damage;
  #obstacles = 0;

  constructor(context: VolumeContext, session: () => number, lateErrors: LateErrors) {
    this.#context = context;
    this.#session = session;
    this.#lateErrors = lateErrors;
  }

  /** Asks the Primary to examine the chunk of a block. `done` is called whatever the result is. */
  ask(block: number, done: () => void): void {
    const [session, seq] = [this.#session(), ++this.#seq];
    if (session === 0) return done();
    this.#asked.set(seq, { session, done });
    this.#context.io.sendControl(PEER, { type: "HEAL", session, seq, block });
  }

  /** Ends the requests of a lost session. */
  tick(): void {
    if (this.#asked.size === 0) return;
    for (const [seq, { session }] of this.#asked) if (session !== this.#session()) this.#end(seq);
  }

  /** Handles a message of the current session. */
  control(message: ControlMessage): void {
    const { seals, bitmap: { stamps }, layout, io } = this.#context;
    if (message.type === "DAMAGE") this.#adopt(message.damage);
    else if (message.type === "HEALED") this.#end(message.seq);
    else if (message.type === "SEAL") {
      const { extent, sums, blocks } = message;
      // The Secondary grows first. The seal of a shorter extent has zeroes for the new chunks.
      const hasLength = blocks === layout.blocks;
      const fits = hasLength && extent < layout.extents && sums.length === EXTENT_CHUNKS;
      if (fits) seals.add(extent, Uint32Array.from(sums));
    } else if (message.type === "STAMP") {
      const { session, seq, extent, stamp } = message;
      const agrees = stamps.of(extent) === stamp;
      if (!agrees) stamps.drop(extent);
      io.sendControl(PEER, { type: "STAMPED", session, seq, agrees });
    }
  }

  /** Applies a WRITE that is a repair. Returns false, and keeps no buffer, if it is invalid. */
  write({ session, seq, offset, length, flags }: DataHeader, buffer: BufferHandle): boolean {
    const context = this.#context;
    const why: Repair = flags & REPAIR_FLAGS;
    const isAligned = offset % BLOCK_BYTES === 0 && length % BLOCK_BYTES === 0;
    if (!isAligned || offset + length > context.layout.size || why > Repair.Chosen) return false;
    const finish = () => {
      context.io.release(buffer);
      if (session !== this.#session()) return;
      context.io.sendData(PEER, context.header.of(FrameKind.Wrote, session, seq));
    };
    const write = () => {
      if (session !== this.#session()) return finish();
      this.#lateErrors.forget(offset, length);
      rewrite(context, { offset, length, buffer, at: 0 }, why, finish);
    };
    if (why === Repair.Chosen) keepRejected(context, write);
    else write();
    return true;
  }

  /**
   * The Primary may have overwritten a void block while this replica was away. The entry must stay
   * while snapshots share that block, because nothing else marks its content as outdated.
   */
  #adopt(told: Damage): void {
    const [context, { damage, io: { layer } }] = [this.#context, this.#context];
    const obstacle = () => {
      const stored = damage.beginChange();
      this.#obstacles++;
      context.dataIoBegan();
      return () => {
        if (--this.#obstacles === 0) damage.adopt(this.#told);
        stored();
        context.dataIoEnded();
      };
    };
    this.#told = told;
    for (let i = 0; i < told.lost.length; i += 2) {
      // The seal describes the content before the write that a void copy has missed.
      const extent = Math.floor(told.lost[i]! / EXTENT_BLOCKS);
      if ((told.lost[i + 1]! & Copies.Peer) === 0) context.bitmap.stamps.drop(extent);
    }
    const [kept, proceed] = [new Set(told.lost.filter((_, i) => i % 2 === 0)), obstacle()];
    for (const block of damage.lostIn()) {
      if (!kept.has(block) && damage.isVoid(block)) {
        layer?.unshare(block * BLOCK_BYTES, obstacle());
      }
    }
    proceed();
  }

  #end(seq: number): void {
    const asked = this.#asked.get(seq);
    this.#asked.delete(seq);
    asked?.done();
  }
}
