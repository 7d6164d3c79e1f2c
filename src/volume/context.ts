/**
 * The state that all parts of a volume share: its identity on disk, its role, the latest orders
 * from the cluster, the time, and the count of I/O that must finish before the role can change.
 */
import { WITHDRAWN } from "../protocol/events.ts";
import type { Note } from "../protocol/messages.ts";
import { FrameHeader } from "../wire/replication.ts";
import { DirtyBitmap } from "./disk/bitmap.ts";
import { diskErrorText } from "./disk/disk_error.ts";
import type { Metadata } from "./disk/format.ts";
import type { Geometry } from "./disk/layout.ts";
import { RegionLock } from "./disk/region_lock.ts";
import { BitmapWriter, SuperblockWriter, type WriteMetadata } from "./disk/writer.ts";
import { countedIn, type JoinEvent, type JoinState, OUT, stepJoin } from "./join_state.ts";
import { LastFlush } from "./last_flush.ts";
import { Pace } from "./pace.ts";
import { Parting } from "./parting.ts";
import { Callbacks } from "./tags.ts";
import { TaskQueue } from "./task_queue.ts";
import type { VolumeInit, VolumeIo, VolumeOrder } from "./types.ts";
import type { Rule } from "../journal/rules.ts";

/** errno of a request to a volume that is not, or no longer, Primary here. */
export const ESHUTDOWN = 108;
/** errno of a range outside the volume. */
export const EINVAL = 22;
/** errno of what no replica can read. */
export const EIO = 5;
/** errno of a disk that is full. */
export const ENOSPC = 28;
/** errno of a disk that cannot punch holes. */
export const EOPNOTSUPP = 95;

/** Index of the one peer. The formats leave room for more. */
export const PEER = 0;

/** How far a Primary is on its way to do without its own disk: see source/diskless.ts. */
export const enum Detach {
  No = 0,
  /** The peer is to take all blocks as dirty. */
  Asked = 1,
  /** It does; this replica is to leave the in-sync set. */
  Agreed = 2,
  /** It has left: clients are served from the peer's disk. */
  Done = 3,
}

/** What all parts of one volume share. */
export class VolumeContext {
  readonly io: VolumeIo;
  init: VolumeInit;
  /** Changes when the volume grows. */
  layout: Geometry;
  readonly superblock: SuperblockWriter;
  /** Dirty bitmap about the peer. A volume without peers keeps an empty one. */
  readonly bitmap: DirtyBitmap;
  readonly bitmapWriter: BitmapWriter;
  /** Of resyncs and verifies, beside the clients. */
  readonly pace: Pace;
  /** Why the replicas do not come together. */
  readonly parting: Parting;
  /** When a write was answered last in this run; 0: never. */
  wroteAt = 0;
  readonly lastFlush = new LastFlush();
  /** Of the frame that is being sent. */
  readonly header = new FrameHeader();
  readonly callbacks = new Callbacks();
  readonly tasks = new TaskQueue();
  readonly writeMetadata: WriteMetadata;
  /** Where the metadata region is now, bytes from where it was when it was opened. */
  regionShift = 0;
  readonly lock = new RegionLock();
  /** The disk said already that it is this node's. */
  readonly bound: boolean;
  /** Whether a peer is configured at all. */
  readonly hasPeer: boolean;

  /** Monotonic milliseconds, from the last tick. */
  now: number;
  /** The same without pauses of this thread, for timeouts that blame the peer. Never for leases. */
  running: number;
  role: "Primary" | "Secondary" = "Secondary";
  /** Requests are no longer taken: the volume is being made Secondary. */
  draining = false;
  /** Why the disk is not used any more; null while it is. */
  failure: string | null = null;
  /** For how long it had owed answers and given none when that was looked at last, milliseconds. */
  silentFor = 0;
  /** What that was when the peer's disk had shown that it works; Infinity: it has not. */
  hangsAlone = Infinity;
  /** It has failed by not answering, and may have operations for ever. Those are nobody's any more. */
  hung = false;
  /** What the disk had completed may be lost without a loss of power. */
  cacheLost = false;
  detach: Detach = Detach.No;
  /** The peer cannot stand in: the group has to move. */
  detachFailed = false;
  /** Epoch that this run serves as Primary. */
  epoch = 0;
  /** The newest record that names this run as the owner. */
  ownRecord: Extract<VolumeOrder, { type: "record" }> | null = null;
  /** The epoch served is an earlier run's, under the `sole` mark: no GROW of this run can be chosen. */
  resumed = false;
  /** Version of the newest record that was told. */
  version = -1;
  /** Highest epoch of any record that was told. */
  knownEpoch = 0;
  /** A take of this replica that is being proposed; it is settled by then, or was given up. */
  taking = { epoch: 0, until: 0 };
  /** Known-chosen in-sync set of that record. */
  upToDate: readonly string[] = [];
  /** How far the peer's replica is on its way into that set. */
  #join: JoinState = OUT;
  /** Replicas other than this one that must have a write before it is answered. */
  others: readonly string[] = [];
  leaseEpoch = -1;
  leaseUntil = 0;
  /** Something that is reported has changed. */
  changed = true;
  /** The superblock says that this run has begun, and whether the last one's writes may be missing. */
  opened = false;
  /** Called when local I/O has ended while somebody waits for that. */
  #idle: (() => void)[] = [];
  #dataIo = 0;
  /** Called once when the disk fails. */
  onFailure: () => void = () => {};

  constructor(io: VolumeIo, init: VolumeInit, metadata: Metadata) {
    this.io = io;
    this.init = init;
    this.layout = metadata.layout;
    this.now = this.running = init.now;
    this.bound = metadata.superblock.node === init.node;
    this.pace = new Pace(init.resync, init.now);
    this.parting = new Parting(this);
    this.hasPeer = init.peers.length > 0;
    this.writeMetadata = (offset, bytes, done) => {
      const tag = this.callbacks.tag((errno) => {
        // It is written through: that flushes the data, too, where they are on the same disk.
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
      // Reports tell what is durable: one made when the change was only asked for is out of date.
      () => this.changed = true,
    );
    this.bitmap = metadata.bitmaps[PEER] ?? new DirtyBitmap(metadata.layout, PEER);
    this.bitmapWriter = new BitmapWriter(this.writeMetadata, this.lock, this.bitmap);
  }

  /** Whether this replica is the only member of the in-sync set, as far as is known chosen. */
  get isOnlyMember(): boolean {
    return this.upToDate.length === 1 && this.upToDate[0] === this.replicaId;
  }

  /** Wall clock of the newest write served here as Primary; 0: none. */
  get lastWrite(): number {
    const { wroteAt } = this;
    return wroteAt === 0
      ? this.superblock.value.lastWrite ?? 0
      : Math.round(this.init.wallClock + wroteAt - this.init.now);
  }

  /** Milliseconds since 1970, of a clock that may be wrong: for people. */
  get wall(): number {
    return Math.round(this.init.wallClock + this.now - this.init.now);
  }

  /** Whether anything is reported yet: before that a replica that lost its cache looks like a whole one. */
  get isTold(): boolean {
    return this.opened || this.failure !== null;
  }

  /** The other replica's node has another name. */
  namePeer(node: string): void {
    this.init = { ...this.init, peers: [node] };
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

  /** This replica's id. */
  get replicaId(): string {
    return this.superblock.value.replicaId;
  }

  /** The epoch in which this replica is about to be taken; 0: in none. */
  get takingEpoch(): number {
    return this.now < this.taking.until ? this.taking.epoch : 0;
  }

  /** Whether the `sole` mark stands, durably, for the epoch served. */
  get sole(): boolean {
    const { sole } = this.superblock.value;
    return sole !== null && sole === this.superblock.durable.sole && sole.epoch === this.epoch;
  }

  /** Whether nothing may be acknowledged: the disk has failed, and nothing stands in for it. */
  get stalled(): boolean {
    return this.failure !== null && this.detach !== Detach.Done;
  }

  /**
   * Whether clients may be served now: Primary, and leased or sole. The mark outlasts a lease that runs out, and not
   * one that is withdrawn: after a forced promotion another node may serve.
   */
  get serving(): boolean {
    if (this.role !== "Primary" || this.stalled) return false;
    if (this.leaseEpoch !== this.epoch) return this.sole;
    return this.now < this.leaseUntil || this.leaseUntil !== WITHDRAWN && this.sole;
  }

  /** How far the peer's replica is on its way into the in-sync set. */
  get join(): JoinState {
    return this.#join;
  }

  /** The replica that counts for every write and FLUSH though it may be no member; null: none. */
  get joining(): string | null {
    return countedIn(this.#join);
  }

  /** Something has happened on that way. */
  stepJoin(event: JoinEvent): void {
    this.#join = stepJoin(this.#join, event);
  }

  /** Recomputes who must have a write: the record's set and whoever joins. */
  countMembers(): void {
    const others = this.upToDate.filter((one) => one !== this.replicaId);
    const { joining } = this;
    if (joining !== null && !others.includes(joining)) others.push(joining);
    this.others = others;
    this.lastFlush.outdate();
    this.changed = true;
  }

  /** Local I/O on the data area began. */
  dataIoBegan(): void {
    this.#dataIo++;
  }

  /** Local I/O on the data area ended. */
  dataIoEnded(): void {
    this.#dataIo--;
    if (this.#dataIo < 0) throw new Error("more local I/O ended than began");
    if (this.#dataIo === 0 && this.#idle.length > 0) {
      const idle = this.#idle;
      this.#idle = [];
      for (const callback of idle) callback();
    }
  }

  /** Calls back once no local I/O on the data area is under way: what was submitted is drained. */
  whenDrained(callback: () => void): void {
    if (this.#dataIo === 0) callback();
    else this.#idle.push(callback);
  }

  /** Flushes the local disk; `done` is called if that succeeded. */
  flushDisk(done: () => void): void {
    const tag = this.callbacks.tag((errno) => {
      if (errno !== 0) this.fail("flushing the disk failed", errno);
      else if (this.failure === null) done();
    });
    this.io.flush(tag);
  }

  /**
   * The local disk cannot be trusted any more. Nothing is acknowledged from now on, unless the peer
   * stands in; the report says Diskless, so that the group moves to a good replica otherwise. `kept`:
   * what it had completed is still there. After a write or flush of data nobody knows: the kernel says
   * once that it could not write, and forgets the rest.
   */
  fail(what: string, errno: number, kept = false): void {
    if (!kept && !this.cacheLost) this.cacheLost = this.changed = true;
    if (this.failure !== null) return;
    const reason = `${what}: ${diskErrorText(errno)}`;
    const text = `the disk of ${this.node} failed and is no longer used: ${reason}`;
    this.note("error", "disk-failed", text, { errno });
    this.giveUp(reason);
  }

  /** The local disk is not used any more, whatever it can do. */
  giveUp(reason: string): void {
    this.failure = reason;
    this.changed = true;
    this.tasks.end();
    this.onFailure();
  }

  /** One decision or observation for log and journal. */
  note(
    level: Note["level"],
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
