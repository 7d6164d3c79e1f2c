/**
 * The state that all parts of a volume share: its identity on disk, its role, the latest record
 * from the cluster, the time, and the count of I/O that must finish before the role can change.
 */
import type { Cause } from "../base/causes.ts";
import { WITHDRAWN } from "../protocol/events.ts";
import type { LogEvent } from "../protocol/messages.ts";
import { FrameHeader } from "../wire/replication.ts";
import { DirtyBitmap } from "./disk/bitmap.ts";
import { diskErrorText } from "./disk/disk_error.ts";
import type { Metadata } from "./disk/format.ts";
import type { Geometry } from "./disk/layout.ts";
import { RegionLock } from "./disk/region_lock.ts";
import { BitmapWriter, SuperblockWriter, type WriteMetadata } from "./disk/writer.ts";
import { type JoinEvent, joiningReplica, type JoinState, OUT, stepJoin } from "./join_state.ts";
import { LastFlush } from "./last_flush.ts";
import { Backlog } from "./throttle/backlog.ts";
import { ResyncThrottle } from "./throttle/resync_throttle.ts";
import { Disconnection } from "./disconnect_reason.ts";
import { Callbacks } from "./tags.ts";
import { TaskQueue } from "./task_queue.ts";
import type { ReplicaCommand, VolumeInit, VolumeIo, VolumeTuning } from "./types.ts";
import type { Rule } from "../explanations/rules.ts";
import { RecentCorruption } from "./disk/corruption.ts";
import { DamageList } from "./disk/damage_list.ts";
import { Seals } from "./disk/seals.ts";

/** The errno for a request to a replica that is not Primary. */
export const ESHUTDOWN = 108;
/** The errno for a range outside the volume. */
export const EINVAL = 22;
/** The errno for data that no replica can read. */
export const EIO = 5;
/** The errno of a full disk. */
export const ENOSPC = 28;
/** The errno of a disk that cannot punch holes. */
export const EOPNOTSUPP = 95;

/** The index of the only peer. The disk format has room for more peers. */
export const PEER = 0;

/** The stages in which a Primary detaches its failed disk. See `source/diskless.ts`. */
export const enum Detach {
  No = 0,
  /** The peer has been asked to mark all blocks dirty. */
  Asked = 1,
  /** The peer has marked all blocks dirty, and this replica is leaving the in-sync set. */
  Agreed = 2,
  /** This replica has left the in-sync set, and clients are served from the peer's disk. */
  Done = 3,
}

/** The state that all parts of one volume share. */
export class VolumeContext {
  io: VolumeIo;
  init: VolumeInit;
  /** The layout of the metadata region. It changes when the volume grows. */
  layout: Geometry;
  readonly superblock: SuperblockWriter;
  /** The blocks that the peer may be missing. A volume without a peer has a bitmap too. */
  readonly bitmap: DirtyBitmap;
  readonly bitmapWriter: BitmapWriter;
  readonly damage: DamageList;
  readonly seals: Seals;
  readonly corruption = new RecentCorruption();
  /** The number of consecutive repairs that could not be read back. */
  futileRepairs = 0;
  /** Whether the last connected Secondary has announced that its disk has no volatile cache. */
  peerWritesThrough = false;
  /** Limits the rate of resyncs and verifications, to protect the latency of clients. */
  readonly pace: ResyncThrottle;
  /** Limits the unflushed work of clients and resyncs, so that a flush stays short. */
  readonly backlog = new Backlog();
  /** Why the replicas are not connected. */
  readonly disconnection: Disconnection;
  /** When the latest write finished, or 0 if there has been none since the volume was opened. */
  wroteAt = 0;
  readonly lastFlush = new LastFlush();
  /** Reused for every outgoing frame, to avoid allocations. */
  readonly header = new FrameHeader();
  readonly callbacks = new Callbacks();
  readonly tasks = new TaskQueue();
  readonly writeMetadata: WriteMetadata;
  /** The number of bytes by which the metadata region has moved since the volume was opened. */
  regionShift = 0;
  readonly lock = new RegionLock();
  /** Whether the superblock already named this node as its owner when it was read. */
  readonly bound: boolean;
  /** Whether the volume is configured with a second replica. */
  readonly hasPeer: boolean;

  /** The monotonic time of the last tick, in milliseconds. */
  now: number;
  /**
   * Like `now`, but excludes pauses of this thread. Use it for timeouts that blame the peer, never
   * for leases.
   */
  running: number;
  role: "Primary" | "Secondary" = "Secondary";
  /** Whether a demotion is in progress, so that new requests are rejected. */
  draining = false;
  /** Why the disk is no longer used, or null while it works. */
  failure: string | null = null;
  failureCause: Cause = "unknown";
  /**
   * For how many milliseconds the disk had completed none of its outstanding I/O at the last check.
   */
  diskStalledFor = 0;
  /**
   * The value of `diskStalledFor` when the peer's disk proved to be working, or Infinity if it has
   * not.
   */
  stallWhenPeerResponded = Infinity;
  /**
   * Whether the disk was abandoned because it stopped responding. Its outstanding I/O may never
   * complete, and late completions are ignored.
   */
  hung = false;
  /** Whether an I/O error may have lost writes that the disk had already completed. */
  cacheLost = false;
  detach: Detach = Detach.No;
  /** Whether the peer's disk cannot replace the failed one, so that the group must fail over. */
  detachFailed = false;
  /** The epoch in which this replica is or was last Primary since it was opened. */
  epoch = 0;
  /** The newest record that names this run as the owner. */
  ownRecord: Extract<ReplicaCommand, { type: "record" }> | null = null;
  /**
   * Whether the epoch was begun by an earlier agent process and resumed under the `sole` mark. The
   * voters would accept no GROW from this process in that epoch.
   */
  resumed = false;
  /** The version of the newest record that the volume has received. */
  version = -1;
  /** The highest epoch of any record that the volume has received. */
  knownEpoch = 0;
  /**
   * The epoch in which this node is proposing to take the group, and the time at which that
   * proposal is presumed to be over.
   */
  taking = { epoch: 0, until: 0 };
  /** A generation with which the replica may be promoted again in an epoch that it has left. */
  rejoinsWith: string | null = null;
  /** The in-sync set according to the newest known-chosen record. */
  upToDate: readonly string[] = [];
  #join: JoinState = OUT;
  /** The other replicas that must receive a write before it is acknowledged. */
  others: readonly string[] = [];
  leaseEpoch = -1;
  leaseUntil = 0;
  /** Whether a new report must be sent to the agent. */
  changed = true;
  /**
   * Whether the recovery has finished, so that the superblock shows if the previous run lost
   * writes.
   */
  opened = false;
  /** Whether the replica is closed or closing. Further work would invalidate the `clean` flag. */
  closed = false;
  /** The callbacks of `whenDrained` that are waiting for local I/O to finish. */
  #drainCallbacks: (() => void)[] = [];
  #dataIo = 0;
  /**
   * The latest flush, provided that no other I/O has been outstanding since it began. It is null at
   * first, because a previous agent process may have left unflushed writes.
   */
  #quietFlush: { hasSucceeded: boolean } | null = null;
  /** Called once when the disk fails. */
  onFailure: () => void = () => {};

  constructor(io: VolumeIo, init: VolumeInit, metadata: Metadata) {
    this.io = io;
    this.init = init;
    this.layout = metadata.layout;
    this.now = this.running = init.now;
    this.bound = metadata.superblock.node === init.node;
    this.pace = new ResyncThrottle(init.resync, init.now);
    this.disconnection = new Disconnection(this);
    this.hasPeer = init.peers.length > 0;
    this.writeMetadata = (offset, bytes, done) => {
      const tag = this.callbacks.tag((errno) => {
        // A metadata write is synchronous, so it also flushes data on the same disk. If it fails,
        // that data may be lost too.
        const kept = !this.init.internalMetadata;
        if (errno !== 0) this.fail(`writing the metadata at offset ${offset} failed`, errno, kept);
        else if (this.failure === null) done();
      });
      this.io.writeMeta(tag, this.regionShift + offset, bytes);
    };
    this.superblock = new SuperblockWriter(
      this.writeMetadata,
      this.lock,
      metadata,
      // Reports describe the durable superblock, so each completed update needs a new report.
      () => this.changed = true,
    );
    this.bitmap = metadata.bitmaps[PEER] ?? new DirtyBitmap(metadata.layout, PEER);
    this.bitmapWriter = new BitmapWriter(this.writeMetadata, this.lock, this.bitmap);
    this.seals = new Seals(this.bitmap.stamps, io.seals, () => this.layout.blocks);
    this.damage = new DamageList(metadata.superblock.annex, (annex, done) => {
      this.changed = true;
      if (this.failure === null) this.superblock.update({ annex }, done);
      else done();
    });
  }

  /** Whether background work may use the disk. */
  get isUsable(): boolean {
    return this.opened && !this.closed && this.failure === null;
  }

  /**
   * Whether this replica is the only member of the latest in-sync set that is known to be chosen.
   */
  get isOnlyMember(): boolean {
    return this.upToDate.length === 1 && this.upToDate[0] === this.replicaId;
  }

  /** The wall-clock time of the last write that this replica served as Primary, or 0. */
  get lastWrite(): number {
    const { wroteAt } = this;
    return wroteAt === 0
      ? this.superblock.value.lastWrite ?? 0
      : Math.round(this.init.wallClock + wroteAt - this.init.now);
  }

  /** Milliseconds since 1970. The wall clock may be wrong, so timeouts must not depend on it. */
  get wallClock(): number {
    return Math.round(this.init.wallClock + this.now - this.init.now);
  }

  /**
   * Whether reports may be sent. Before the recovery, a replica that lost its cache would look
   * intact.
   */
  get mayReport(): boolean {
    return this.opened || this.failure !== null;
  }

  /** Changes the name of the other replica's node. */
  renamePeer(node: string): void {
    this.init = { ...this.init, peers: [node] };
    this.changed = true;
  }

  /** Applies new settings. */
  tune(settings: VolumeTuning): void {
    this.init = { ...this.init, ...settings };
    this.pace.settings = settings.resync;
    this.changed = true;
  }

  /** The name of this node, for messages. */
  get node(): string {
    return this.init.node;
  }

  /** The name of the other replica's node, for messages. */
  get peerNode(): string {
    return this.init.peers[PEER] ?? "the other node";
  }

  get replicaId(): string {
    return this.superblock.value.replicaId;
  }

  /** The epoch in which this node is proposing to take the group, or 0. */
  get takingEpoch(): number {
    return this.now < this.taking.until ? this.taking.epoch : 0;
  }

  /** Whether the superblock durably holds the `sole` mark for the current epoch. */
  get sole(): boolean {
    const { sole } = this.superblock.value;
    return sole !== null && sole === this.superblock.durable.sole && sole.epoch === this.epoch;
  }

  /**
   * Whether requests must wait because the disk has failed and the peer's disk has not replaced it.
   */
  get stalled(): boolean {
    return this.failure !== null && this.detach !== Detach.Done;
  }

  /**
   * Whether clients may be served, which requires a Primary with a lease or the `sole` mark. The
   * mark overrides an expired lease. It does not override a withdrawn one, because another node may
   * be serving after a forced promotion.
   */
  get serving(): boolean {
    if (this.role !== "Primary" || this.stalled) return false;
    if (this.leaseEpoch !== this.epoch) return this.sole;
    return this.now < this.leaseUntil || this.leaseUntil !== WITHDRAWN && this.sole;
  }

  /** The peer's progress in joining the in-sync set. */
  get join(): JoinState {
    return this.#join;
  }

  /**
   * The id of the joining replica, or null. Writes and flushes wait for it as if it were a member.
   */
  get joining(): string | null {
    return joiningReplica(this.#join);
  }

  /** Applies an event to the state machine in `join_state.ts`. */
  stepJoin(event: JoinEvent): void {
    this.#join = stepJoin(this.#join, event);
  }

  /** Recomputes `others` from the in-sync set and the joining replica. */
  updateMembers(): void {
    const others = this.upToDate.filter((one) => one !== this.replicaId);
    const { joining } = this;
    if (joining !== null && !others.includes(joining)) others.push(joining);
    this.others = others;
    this.lastFlush.invalidate();
    this.changed = true;
  }

  /** Must be called for each I/O that is submitted to the local data area. */
  dataIoBegan(): void {
    this.#dataIo++;
    this.#quietFlush = null;
  }

  dataIoEnded(): void {
    this.#dataIo--;
    if (this.#dataIo < 0) throw new Error("more local I/O ended than began");
    if (this.#dataIo === 0 && this.#drainCallbacks.length > 0) {
      const idle = this.#drainCallbacks;
      this.#drainCallbacks = [];
      for (const callback of idle) callback();
    }
  }

  /** Calls `callback` as soon as no I/O on the local data area is outstanding. */
  whenDrained(callback: () => void): void {
    if (this.#dataIo === 0) callback();
    else this.#drainCallbacks.push(callback);
  }

  /** Flushes the local disk; `done` is called if that succeeded. */
  flushDisk(done: () => void): void {
    const flush = { hasSucceeded: false };
    if (this.#dataIo === 0) this.#quietFlush = flush;
    const tag = this.callbacks.tag((errno) => {
      flush.hasSucceeded = errno === 0;
      if (errno !== 0) this.fail("flushing the disk failed", errno);
      else if (this.failure === null) done();
    });
    this.io.flush(tag);
  }

  /** Like `flushDisk`, but calls `done` at once if the disk has not been used since a flush. */
  ensureFlushed(done: () => void): void {
    if (this.#quietFlush?.hasSucceeded && this.failure === null) done();
    else this.flushDisk(done);
  }

  /**
   * Stops using the local disk after an error. The replica is reported as Diskless, and
   * acknowledges nothing more unless the peer's disk replaces the local one.
   *
   * `isDataIntact` means that earlier completed writes are known to be intact. That is not so after a
   * failed write or flush, because the kernel reports a writeback error only once and then drops
   * the data.
   */
  fail(what: string, errno: number, isDataIntact = false): void {
    if (!isDataIntact && !this.cacheLost) this.cacheLost = this.changed = true;
    if (this.failure !== null) return;
    const reason = `${what}: ${diskErrorText(errno)}`;
    const text = `the disk of ${this.node} failed and is no longer used: ${reason}`;
    this.logEvent("error", "disk-failed", text, { errno });
    this.abandonDisk(reason, "disk-io");
  }

  /** Stops using the local disk, even if it still works. */
  abandonDisk(reason: string, cause: Cause): void {
    this.failureCause = cause;
    this.failure = reason;
    this.changed = true;
    this.tasks.end();
    this.onFailure();
  }

  /** Adds to a counter of the disk. It is stored within a second. */
  countErrors(counter: "readErrors" | "corruptBlocks" | "repairedBlocks", added = 1): void {
    const { errors } = this.damage;
    const lastErrorAt = counter === "repairedBlocks" ? errors.lastErrorAt : this.wallClock;
    this.damage.errors = { ...errors, [counter]: errors[counter] + added, lastErrorAt };
  }

  /** Counts and logs a read error of the local disk. */
  readFailed(text: string, known: Readonly<Record<string, number>> = {}): void {
    this.countErrors("readErrors");
    this.logEvent("warning", "read-error", text, known);
  }

  /** Logs an event of this volume. */
  logEvent(
    level: LogEvent["level"],
    rule: Rule,
    text: string,
    known: Readonly<Record<string, string | number | boolean>> = {},
  ): void {
    const { name, node } = this.init;
    this.io.note({
      level,
      rule,
      node,
      text: `volume ${name}: ${text}`,
      known: { volume: name, ...known },
    });
  }
}
