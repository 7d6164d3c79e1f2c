/**
 * Reads on a Primary. They use the local disk, after overlapping writes have finished everywhere.
 *
 * Data that the local disk cannot read is fetched from the peer, if the peer has it, and is then
 * repaired. After the local disk is detached, all reads go to the peer. A read that only a
 * disconnected member could serve waits for that member. The client sees an error only if no
 * replica can read the data.
 */
import { FrameKind } from "../../wire/link_frames.ts";
import { MAX_DATA_PAYLOAD } from "../../wire/replication.ts";
import { Detach, EIO, PEER, type VolumeContext } from "../context.ts";
import { diskErrorText } from "../disk/disk_error.ts";
import { makeTag, TagKind } from "../tags.ts";
import type { BufferHandle } from "../types.ts";
import type { Requests } from "./client_queue.ts";
import { type Op, OpState, type OpTable, PeerState, ReadSource, Rescue } from "./operations.ts";
import type { Healing, Replication } from "./write.ts";
import { blockSpan } from "../disk/damage_list.ts";

export class ReadPath {
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  readonly #requests: Requests;
  readonly #link: Replication;
  readonly #healer: Healing;

  constructor(
    context: VolumeContext,
    table: OpTable,
    requests: Requests,
    link: Replication,
    healer: Healing,
  ) {
    this.#healer = healer;
    this.#context = context;
    this.#table = table;
    this.#requests = requests;
    this.#link = link;
  }

  /** Starts a read once no overlapping write is in progress. */
  start(op: Op): void {
    op.state = OpState.Running;
    const { detach, damage } = this.#context;
    if (
      detach !== Detach.No || !damage.isEmpty && damage.isVoid(...blockSpan(op.offset, op.length))
    ) {
      this.#fromPeer(op);
      return;
    }
    op.source = ReadSource.Disk;
    this.#context.dataIoBegan();
    this.#context.io.began?.(op.request);
    this.#context.io.read(
      makeTag(TagKind.Operation, op.index),
      op.offset,
      op.length,
      op.buffer,
      op.bufferOffset,
      // The page cache may fail a readable block together with its unreadable neighbours.
      op.rescue === Rescue.None,
    );
  }

  /** Handles the completion of the local read. */
  localDone(op: Op, errno: number): void {
    const context = this.#context;
    if (errno !== 0) {
      const what =
        `${context.node} cannot read ${op.length} bytes at offset ${op.offset} and requests ` +
        "them from the other replica";
      context.readFailed(`${what}: ${diskErrorText(errno)}`, {
        offset: op.offset,
        bytes: op.length,
        errno,
      });
      this.#fromPeer(op);
      return;
    }
    this.#done(op);
  }

  /**
   * Stops waiting for a hung local disk and reads from the peer. A client gets a new buffer,
   * because the disk may still write to the old one.
   */
  abandonLocalIo(op: Op): void {
    if (op.source === ReadSource.Peer) return;
    const buffer = this.#context.io.replaceBuffer(op.request);
    if (buffer < 0) return this.#requests.refuse(op, EIO);
    op.buffer = buffer;
    this.#fromPeer(op);
  }

  /**
   * Handles a frame of data from the peer, and frees its buffer. Returns false if the data was not
   * requested.
   */
  data(seq: number, offset: number, length: number, buffer: BufferHandle): boolean {
    const { io } = this.#context;
    const op = this.#pendingPeerRead(seq);
    const at = op === null ? -1 : offset - op.offset;
    if (op === null || at < 0 || at + length > op.length) {
      io.release(buffer);
      return false;
    }
    io.copy(buffer, 0, op.buffer, op.bufferOffset + at, length);
    io.release(buffer);
    this.#frameEnded(op);
    return true;
  }

  /** Handles the reply that the peer cannot read a part of the range either. */
  unreadable(seq: number): void {
    const op = this.#pendingPeerRead(seq);
    if (op === null) return;
    op.errno = EIO;
    this.#frameEnded(op);
  }

  /** Continues a waiting read after the in-sync set or the session has changed. */
  progress(op: Op): void {
    if (op.state !== OpState.Running) return;
    if (op.localDone) this.#done(op);
    else if (op.source === ReadSource.Peer && op.peer === PeerState.None) this.#fromPeer(op);
  }

  #pendingPeerRead(seq: number): Op | null {
    const op = this.#table.bySeq(seq);
    return op !== null && op.source === ReadSource.Peer && op.peer === PeerState.Sent ? op : null;
  }

  #fromPeer(op: Op): void {
    const { others, detach, bitmap, damage } = this.#context;
    const { streaming, peerId } = this.#link;
    op.source = ReadSource.Peer;
    op.peer = PeerState.None;
    if (detach === Detach.Asked) return;
    const member = others.length === 1 && others[0] === peerId;
    if (others.length === 0) {
      this.#rescue(op);
    } else if (streaming && member && detach !== Detach.No) {
      this.#sendRead(op);
    } else if (streaming && member) {
      // Waiting for the resync of a dirty range could deadlock, because the resync may be
      // blocked by a write that waits for this read.
      const [first, end] = blockSpan(op.offset, op.length);
      const dirty = bitmap.next(first);
      if (dirty >= 0 && dirty < end || damage.lists(first, end)) this.#rescue(op);
      else this.#sendRead(op);
    }
    // Otherwise the other member is disconnected. The read waits until it reconnects or is removed.
  }

  #sendRead(op: Op): void {
    const { io, running, header } = this.#context;
    op.peer = PeerState.Sent;
    op.sentAt = running;
    op.errno = 0;
    op.frames = Math.ceil(op.length / MAX_DATA_PAYLOAD);
    const seq = this.#table.seqOf(op);
    for (let at = 0; at < op.length; at += MAX_DATA_PAYLOAD) {
      const length = Math.min(MAX_DATA_PAYLOAD, op.length - at);
      const { session } = this.#link;
      io.sendData(PEER, header.of(FrameKind.Read, session, seq, op.offset + at, length));
    }
  }

  /** Neither replica can supply the whole range, but each block may be readable on one of them. */
  #rescue(op: Op): void {
    const { damage, failure } = this.#context;
    if (op.rescue === Rescue.None || failure !== null) return this.#refuse(op);
    const [first, end] = blockSpan(op.offset, op.length);
    const resume = this.#requests.suspend(op);
    this.#healer.examine(first, end, (rulings) => {
      if (op.answered) return;
      if (rulings === null) return resume();
      op.rescue = Rescue.None;
      if (damage.lostIn(first, end).length > 0) this.#refuse(op);
      else resume();
    });
  }

  #frameEnded(op: Op): void {
    op.frames--;
    if (op.frames > 0) return;
    op.peer = PeerState.Answered;
    if (op.errno !== 0) return this.#rescue(op);
    // The healer rewrites only the unreadable blocks, because the peer may be wrong about others.
    if (this.#context.failure === null) this.#healer.examine(...blockSpan(op.offset, op.length));
    this.#done(op);
  }

  #done(op: Op): void {
    op.localDone = true;
    if (!this.#context.stalled) this.#requests.finish(op);
  }

  #refuse(op: Op): void {
    this.#context.logEvent(
      "error",
      "unreadable",
      `no replica can read ${op.length} bytes at offset ${op.offset}, so the client receives ` +
        "an I/O error",
    );
    this.#requests.refuse(op, EIO);
  }
}
