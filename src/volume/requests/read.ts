/**
 * Reads on a Primary. They use the local disk, after overlapping writes have finished everywhere.
 *
 * Data that the local disk cannot read is fetched from the peer, if the peer has it, and rewritten
 * locally. After the local disk is detached, all reads go to the peer. A read that only a
 * disconnected member could serve waits for that member. The client sees an error only if no
 * replica can read the data.
 */
import { FrameKind } from "../../wire/link_frames.ts";
import { MAX_DATA_PAYLOAD } from "../../wire/replication.ts";
import { Detach, EIO, PEER, type VolumeContext } from "../context.ts";
import { diskErrorText } from "../disk/disk_error.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { makeTag, TagKind } from "../tags.ts";
import type { BufferHandle } from "../types.ts";
import type { Requests } from "./client_queue.ts";
import { type Op, OpState, type OpTable, PeerState, ReadSource } from "./operations.ts";
import type { Replication } from "./write.ts";

export class ReadPath {
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  readonly #requests: Requests;
  readonly #link: Replication;

  constructor(context: VolumeContext, table: OpTable, requests: Requests, link: Replication) {
    this.#context = context;
    this.#table = table;
    this.#requests = requests;
    this.#link = link;
  }

  /** Starts a read once no overlapping write is in progress. */
  start(op: Op): void {
    op.state = OpState.Running;
    if (this.#context.detach !== Detach.No) {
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
    );
  }

  /** Handles the completion of the local read, or of the write that repairs the range. */
  localDone(op: Op, errno: number): void {
    const context = this.#context;
    if (op.source === ReadSource.Repair) {
      if (errno !== 0) {
        context.fail(`rewriting ${op.length} bytes at offset ${op.offset} failed`, errno);
      }
      this.#done(op);
      return;
    }
    if (errno !== 0) {
      const what =
        `${context.node} cannot read ${op.length} bytes at offset ${op.offset} and requests ` +
        "them from the other replica";
      context.logEvent("warning", "read-error", `${what}: ${diskErrorText(errno)}`, {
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
    if (op.source === ReadSource.Repair) return this.#done(op);
    if (op.request >= 0) {
      const buffer = this.#context.io.replaceBuffer(op.request);
      if (buffer < 0) return this.#requests.refuse(op, EIO);
      op.buffer = buffer;
    }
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
    op.frames--;
    if (op.frames > 0) return true;
    op.peer = PeerState.Answered;
    if (this.#context.failure !== null) this.#done(op);
    else this.#repair(op);
    return true;
  }

  /** Fails a read because the peer cannot read the range either. */
  unreadable(seq: number): void {
    const op = this.#pendingPeerRead(seq);
    if (op !== null) this.#refuse(op);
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
    const { others, detach, bitmap } = this.#context;
    const { streaming, peerId } = this.#link;
    op.source = ReadSource.Peer;
    op.peer = PeerState.None;
    if (detach === Detach.Asked) return;
    const member = others.length === 1 && others[0] === peerId;
    if (others.length === 0) {
      this.#refuse(op);
    } else if (streaming && member && detach !== Detach.No) {
      this.#sendRead(op);
    } else if (streaming && member) {
      // Fail if the range is dirty. Waiting for the resync could deadlock, because it may be
      // blocked by a write that waits for this read.
      const dirty = bitmap.next(Math.floor(op.offset / BLOCK_BYTES));
      if (dirty >= 0 && dirty * BLOCK_BYTES < op.offset + op.length) this.#refuse(op);
      else this.#sendRead(op);
    }
    // Otherwise the other member is disconnected. The read waits until it reconnects or is removed.
  }

  #sendRead(op: Op): void {
    const { io, running, header } = this.#context;
    op.peer = PeerState.Sent;
    op.sentAt = running;
    op.frames = Math.ceil(op.length / MAX_DATA_PAYLOAD);
    const seq = this.#table.seqOf(op);
    for (let at = 0; at < op.length; at += MAX_DATA_PAYLOAD) {
      const length = Math.min(MAX_DATA_PAYLOAD, op.length - at);
      const { session } = this.#link;
      io.sendData(PEER, header.of(FrameKind.Read, session, seq, op.offset + at, length));
    }
  }

  /**
   * Writes the peer's data to the local disk. This needs no activity log entry, because the content
   * does not change, even if the write is torn. An unaligned range is first read again as whole
   * blocks, because a partial write would make the disk read the rest of the bad block.
   */
  #repair(op: Op): void {
    const context = this.#context;
    const { offset, length } = op;
    if (offset % BLOCK_BYTES !== 0 || length % BLOCK_BYTES !== 0) {
      this.#done(op);
      const end = Math.ceil((offset + length) / BLOCK_BYTES) * BLOCK_BYTES;
      for (let at = offset - offset % BLOCK_BYTES; at < end; at += MAX_DATA_PAYLOAD) {
        this.#requests.scrub(at, Math.min(MAX_DATA_PAYLOAD, end - at));
      }
      return;
    }
    op.source = ReadSource.Repair;
    const text = `repairing ${op.length} bytes at offset ${op.offset} on ${context.node} ` +
      `with the data of ${context.peerNode}`;
    context.logEvent("info", "read-repaired", text);
    context.dataIoBegan();
    const tag = makeTag(TagKind.Operation, op.index);
    context.io.write(tag, op.offset, op.length, op.buffer, op.bufferOffset, true);
  }

  #done(op: Op): void {
    op.localDone = true;
    if (!this.#context.stalled) this.#requests.finish(op);
  }

  #refuse(op: Op): void {
    this.#context.logEvent(
      "error",
      "unreadable",
      `no replica can read ${op.length} bytes at offset ${op.offset}` +
        (op.request < 0 ? "" : ", so the client receives an I/O error"),
    );
    this.#requests.refuse(op, EIO);
  }
}
