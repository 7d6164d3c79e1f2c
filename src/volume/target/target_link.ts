/**
 * The Secondary's end of the replication link. It accepts a Primary, applies its writes and
 * flushes, and acknowledges them.
 *
 * Before it answers HELLO, it demotes itself, ends all older sessions, waits for their I/O, and
 * saves the epoch durably. No older write can reach the disk after that.
 */
import { decodeSums } from "../../wire/block_frames.ts";
import { type ControlMessage, FrameKind } from "../../wire/link_frames.ts";
import { type DataHeader, FLAG_COMPARE } from "../../wire/replication.ts";
import { PEER, type VolumeContext } from "../context.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { splitViewOf } from "../disconnect_reason.ts";
import type { BufferHandle, ConnectionState, WalkProgress } from "../types.ts";
import { Comparer } from "./comparer.ts";
import { sendDirty } from "./dirty_list.ts";
import { declineReason, hasOtherLineage, type Hello, type SmallerReplica } from "./hello_check.ts";
import { ReadServer } from "./read_server.ts";
import { ReceivedFrames, withinVolume } from "./received_frames.ts";
import { prepareSync, type Sync } from "./sync_preparation.ts";
import { pongOf, welcomeOf } from "./welcome.ts";
import { REPAIR_FLAGS } from "../../wire/integrity_frames.ts";
import { LateErrors } from "./late_errors.ts";
import { RepairServer } from "./repair_server.ts";
import { learnRecord } from "./record_message.ts";

/** The status shows a verification for this many milliseconds after its last SUMS frame. */
const VERIFY_SHOWN = 1500;

/** The operations that the link needs from the rest of the volume. */
export interface TargetHost extends SmallerReplica {
  /** Demotes the replica by force if it is Primary, and then calls `done`. */
  ensureSecondary(why: string, done: () => void): void;
  /** Grows the replica at the Primary's request. See `Resizing.follow`. */
  grow(
    from: number,
    size: number,
    isConnected: () => boolean,
    done: (problem: string | null) => void,
  ): void;
}

/** The Secondary's session with the Primary that has connected to it. */
export class TargetLink {
  readonly #context: VolumeContext;
  readonly #host: TargetHost;
  readonly #frames: ReceivedFrames;
  /** Increases with each connection, so that work for an earlier one is not answered. */
  #link = 0;
  #connected = false;
  /** The session number that the Primary chose, or 0 until its HELLO has been accepted. */
  #session = 0;
  /** The epoch of the connected Primary. */
  #epoch = 0;
  /**
   * Whether WELCOME and DIRTY have been sent. Data frames are accepted only after SYNC, which sets
   * `#ready`.
   */
  #open = false;
  #ready = false;
  #syncing = false;
  /** Whether the Primary is diskless and serves its clients from this disk. */
  #detached = false;
  /** The number of blocks in the resync, of which `#done` are finished. */
  #total = 0;
  #done = 0;
  #receivedAt = 0;
  #comparedAt = -Infinity;
  /** The reason for the last DECLINE, so that it is logged only once. */
  #declined = "";
  readonly #comparer: Comparer;
  /** The Primary's replica id. */
  #sourceId = "";
  readonly #reads: ReadServer;
  readonly lateErrors: LateErrors;
  readonly repairs: RepairServer;

  constructor(context: VolumeContext, host: TargetHost) {
    this.#context = context;
    this.#host = host;
    this.#comparer = new Comparer(context, this);
    this.#frames = new ReceivedFrames(context, this);
    this.lateErrors = new LateErrors(context);
    this.#reads = new ReadServer(context, () => this.followedSession, this.lateErrors);
    this.repairs = new RepairServer(context, () => this.followedSession, this.lateErrors);
  }

  get link(): number {
    return this.#link;
  }

  /** The Primary's disk state, or `DUnknown` without a session. */
  get peerDisk(): string {
    return !this.#ready ? "DUnknown" : this.#detached ? "Diskless" : "UpToDate";
  }

  /** The connection state that the status shows. */
  get connection(): ConnectionState {
    if (this.#context.disconnection.standAloneReason !== null) return "StandAlone";
    if (!this.#ready) return "Connecting";
    if (this.#syncing) return "SyncTarget";
    return this.#verifying ? "VerifyTarget" : "Connected";
  }

  /** Whether a resync or a verification is running. */
  get busy(): boolean {
    return this.#syncing || this.#verifying;
  }

  get #verifying(): boolean {
    return this.#ready && this.#context.now - this.#comparedAt < VERIFY_SHOWN;
  }

  /** Whether this replica is being resynced. */
  get syncing(): boolean {
    return this.#syncing;
  }

  get progress(): WalkProgress {
    return {
      doneBytes: Math.min(this.#done, this.#total) * BLOCK_BYTES,
      totalBytes: this.#total * BLOCK_BYTES,
      bytesPerSecond: Math.round(this.#context.pace.rate),
    };
  }

  /** The session whose data frames are being applied, or 0. */
  get followedSession(): number {
    return this.#ready ? this.#session : 0;
  }

  /** Handles an incoming connection, on which the peer will send HELLO. */
  accepted(): void {
    this.#reset();
    this.#connected = true;
    this.#receivedAt = this.#context.running;
  }

  /** Handles a lost connection. Submitted I/O still completes, but is not acknowledged. */
  disconnected(): void {
    if (this.#connected) this.#reset();
  }

  /** Closes the connection, for example because this replica is promoted or its disk has failed. */
  close(): void {
    if (this.#connected) this.#context.io.hangUp(PEER);
    this.#reset();
  }

  /**
   * Disconnects a Primary from before `epoch`, which is chosen or being proposed, so that it cannot
   * write to this replica any more.
   */
  closeIfOlderThan(epoch: number): void {
    if (this.#session !== 0 && this.#epoch < epoch) this.close();
  }

  /** Closes the connection if the Primary has sent nothing for two timeouts. */
  tick(): void {
    const { running, init } = this.#context;
    if (this.#connected && running - this.#receivedAt > 2 * init.timeout) this.close();
    this.repairs.tick();
  }

  /** Handles a control message from the Primary. */
  control(message: ControlMessage): void {
    if (!this.#connected) return;
    this.#receivedAt = this.#context.running;
    if (message.type === "HELLO") return this.#handleHello(message);
    if (!("session" in message)) return;
    if (message.type === "PING") return this.#send(pongOf(this.#context, message.session));
    if (message.session !== this.#session || !this.#open) return;
    switch (message.type) {
      case "SPLIT": {
        const { why, source, tracked } = message;
        this.#context.disconnection.recordSplitBrain(why, source, tracked, "split-brain", why);
        this.close();
        break;
      }
      case "SYNC":
        this.#context.disconnection.clear();
        this.#declined = "";
        this.#prepareSync(message);
        break;
      case "JOIN":
        this.#join(message);
        break;
      case "DETACH":
        this.#detach();
        break;
      case "RECORD":
        if (learnRecord(this.#context, message)) this.#syncing = false;
        break;
      case "RESIZE":
        this.#resize(message.from, message.size);
        break;
      default:
        this.repairs.control(message);
    }
  }

  /** Handles a data frame from the Primary, and takes ownership of its buffer. */
  frame(header: DataHeader, buffer: BufferHandle, head: Uint8Array): void {
    const { kind, session, seq, offset, length } = header;
    const { io, failure, layout } = this.#context;
    if (session !== this.#session || !this.#ready || failure !== null) {
      if (buffer >= 0) io.release(buffer);
      return;
    }
    this.#receivedAt = this.#context.running;
    if (kind === FrameKind.Flush) {
      this.#flush(seq);
      return;
    }
    if (kind === FrameKind.Read && buffer < 0 && length > 0 && offset + length <= layout.size) {
      this.#reads.read(header);
      return;
    }
    if (kind === FrameKind.Sums) {
      this.#compare(header, head);
      return;
    }
    const isRepair = (header.flags & REPAIR_FLAGS) !== 0;
    if (
      isRepair ? !this.repairs.write(header, buffer) : !this.#frames.handle(header, buffer, head)
    ) {
      if (buffer >= 0) io.release(buffer);
      this.#refuse(`an invalid message (type ${kind}, ${length} bytes at offset ${offset})`);
    }
  }

  /** Handles the completion of a comparison's I/O. */
  compared(index: number, errno: number): void {
    this.#comparer.done(index, errno);
  }

  /** Resumes the work that was waiting for a buffer. */
  bufferFree(): void {
    this.#comparer.bufferFree();
    this.#reads.bufferFree();
  }

  unreadable(seq: number): void {
    this.#context.io.sendControl(PEER, { type: "UNREADABLE", session: this.#session, seq });
  }

  differs(seq: number, offset: number, length: number, head: Uint8Array, equal: number): void {
    const { io, header } = this.#context;
    this.#progress(equal, "compared");
    header.of(FrameKind.Differs, this.#session, seq, offset, length);
    io.sendData(PEER, header, -1, 0, head);
  }

  #compare({ seq, offset, length, flags }: DataHeader, head: Uint8Array): void {
    const decoded = decodeSums(head, offset, length);
    if (decoded === null || !withinVolume(decoded.runs, this.#context.layout)) {
      this.#refuse(`invalid checksums for ${length} bytes at offset ${offset}`);
      return;
    }
    if ((flags & FLAG_COMPARE) !== 0) this.#comparedAt = this.#context.now;
    this.#comparer.compare(seq, decoded.runs, decoded.sums, (flags & FLAG_COMPARE) !== 0);
  }

  #progress(blocks: number, how: "sent" | "compared"): void {
    this.#done += blocks;
    this.#context.pace.done(blocks * BLOCK_BYTES, how);
  }

  /** Handles the completion of a received frame's I/O. */
  done(index: number, errno: number): void {
    this.#frames.done(index, errno);
  }

  acknowledge(kind: FrameKind, seq: number, length: number): void {
    const resynced = kind === FrameKind.Resync;
    if (resynced) this.#progress(length / BLOCK_BYTES, "sent");
    const answer = resynced ? FrameKind.Resynced : FrameKind.Wrote;
    const { io, header } = this.#context;
    io.sendData(PEER, header.of(answer, this.#session, seq));
  }

  #reset(): void {
    this.#link++;
    this.#connected = false;
    this.#session = 0;
    this.#open = false;
    this.#ready = false;
    this.#syncing = false;
    this.#detached = false;
    this.#frames.abandon();
    this.#context.changed = true;
  }

  #send(message: ControlMessage): void {
    this.#context.io.sendControl(PEER, message);
  }

  #refuse(what: string): void {
    const text = `replication protocol error: ${this.#context.peerNode} sent ${what}`;
    this.#context.logEvent("error", "protocol", text, { session: this.#session });
    this.close();
  }

  #decline(hello: Hello, why: string): void {
    const { superblock, knownEpoch, disconnection, node, peerNode } = this.#context;
    const epoch = Math.max(superblock.durable.epoch, knownEpoch);
    const parted = hasOtherLineage(this.#context, hello);
    if (parted) disconnection.recordSplitBrain(why, splitViewOf(hello), false, "split-brain", why);
    else if (why !== this.#declined) {
      const text = `${node} refused replication from ${peerNode}: ${why}`;
      this.#context.logEvent("warning", "decline", text, { epoch });
    }
    this.#declined = why;
    this.#send({ type: "DECLINE", why, epoch, ...(parted && { parted: disconnection.own }) });
  }

  #handleHello(hello: Hello): void {
    const context = this.#context;
    const link = this.#link;
    const refused = declineReason(this.#context, hello, this.#host);
    if (refused !== null) return this.#decline(hello, refused);
    const current = () => link === this.#link && this.#connected;
    context.tasks.add((done) => {
      // Check again, because the role may have changed while this task was queued.
      const reason = current() ? declineReason(this.#context, hello, this.#host) : null;
      if (!current() || reason !== null) {
        if (reason !== null) this.#decline(hello, reason);
        done();
        return;
      }
      this.#session = 0;
      this.#open = false;
      this.#ready = false;
      this.#frames.abandon();
      const connection = ++this.#link;
      const why = `${context.peerNode} has taken over (epoch ${hello.epoch})`;
      this.#host.ensureSecondary(why, () => {
        context.whenDrained(() => {
          const { epoch, lineage, continuity } = hello;
          // After a switchover, the record has usually brought the epoch already. A reconnection
          // always writes, so that a replica whose disk hangs gets no new session.
          context.superblock[epoch > this.#epoch ? "ensure" : "update"](
            { epoch, lineage, continuity, sole: null },
            () => {
              if (connection === this.#link && this.#connected) {
                this.#sourceId = hello.replicaId;
                this.#epoch = hello.epoch;
                this.#welcome(hello.session);
              }
              done();
            },
          );
        });
      });
    });
  }

  #welcome(session: number): void {
    const context = this.#context;
    this.#session = session;
    this.#open = true;
    context.changed = true;
    this.#send(welcomeOf(context, session));
    sendDirty(context, session);
  }

  /** Consistent data may first be kept as a snapshot. */
  #prepareSync(sync: Sync): void {
    const link = this.#link;
    const proceed = () => this.#sync(sync.inconsistent, sync.blocks);
    prepareSync(this.#context, sync, this.#ready, () => link === this.#link, proceed);
  }

  /**
   * Handles SYNC. The local bitmap is cleared, because the Primary has durably merged it into its
   * own.
   */
  #sync(inconsistent: boolean, blocks: number): void {
    const context = this.#context;
    const link = this.#link;
    const session = this.#session;
    const { superblock, bitmap, layout } = context;
    bitmap.clear(0, layout.blocks);
    const change = inconsistent && !superblock.value.inconsistent;
    const blank = superblock.value.blank !== "no";
    const go = () => {
      if (link !== this.#link) return;
      this.#ready = true;
      this.#syncing = blocks > 0;
      this.#total = blocks;
      this.#done = 0;
      context.pace.begin(context.now);
      context.changed = true;
      this.#send({ type: "SYNCREADY", session });
    };
    if (!change && !blank) return context.bitmapWriter.flush(go);
    superblock.update(
      { inconsistent: superblock.value.inconsistent || inconsistent, blank: "no" },
      () => context.bitmapWriter.flush(go),
    );
  }

  /**
   * Handles DETACH from a Primary whose disk has failed. All blocks are marked dirty, because the
   * writes that it misses are not tracked individually.
   */
  #detach(): void {
    const { superblock, bitmap, bitmapWriter } = this.#context;
    if (superblock.value.changed !== undefined) return this.close();
    const link = this.#link;
    const session = this.#session;
    bitmap.fill();
    bitmapWriter.flush(() => {
      const peers = [this.#sourceId, ...superblock.value.peers.slice(1)];
      superblock.update({ peers }, () => {
        if (link !== this.#link) return;
        this.#ready = true;
        this.#syncing = false;
        this.#detached = true;
        this.#context.changed = true;
        this.#send({ type: "DETACHED", session });
      });
    });
  }

  /**
   * Handles JOIN. Flushes all writes received so far, then marks the replica Consistent with the
   * Primary's generations.
   */
  #join(message: Extract<ControlMessage, { type: "JOIN" }>): void {
    const context = this.#context;
    if (message.epoch !== context.superblock.value.epoch) return;
    const session = this.#session;
    const link = this.#link;
    this.#frames.barrier(() =>
      context.flushDisk(() => {
        if (link !== this.#link) return;
        context.superblock.update({
          generations: message.generations,
          inconsistent: false,
          unclean: false,
          discard: false,
          changed: undefined,
        }, () => {
          if (link !== this.#link) return;
          this.#syncing = false;
          context.changed = true;
          this.#send({ type: "JOINED", session, epoch: message.epoch });
        });
      })
    );
  }

  #resize(from: number, size: number): void {
    const session = this.#session;
    const link = this.#link;
    const isConnected = () => link === this.#link;
    this.#host.grow(from, size, isConnected, (problem) => {
      if (isConnected()) this.#send({ type: "RESIZED", session, problem });
    });
  }

  #flush(seq: number): void {
    const session = this.#session;
    const link = this.#link;
    const context = this.#context;
    const reply = () => {
      if (link !== this.#link) return;
      context.io.sendData(PEER, context.header.of(FrameKind.Flushed, session, seq));
    };
    this.#frames.barrier(() => context.flushDisk(() => context.damage.whenStored(reply)));
  }
}
