/**
 * Supervises the store of one replica. It limits how long the store can delay a write, reports lost
 * snapshots, and opens a failed store again.
 */
import type { Cause, Fault } from "../base/causes.ts";
import type { LayerPort, SnapshotsReport } from "../volume/layer_types.ts";
import type { VolumeInit } from "../volume/types.ts";
import type { SnapshotLabel } from "../wire/snapshot_frames.ts";
import { WriteGate } from "./gate.ts";
import { isCopyKind } from "./names.ts";
import { metadataResponds } from "./outage.ts";
import { stamped } from "./provenance.ts";
import { SnapshotReader } from "./reader.ts";
import { Store, type StoreHost } from "./store.ts";
import type { Outcome, StoreIo } from "./types.ts";
import { Lending } from "./lending.ts";

/** The longest delay of a write, even if the copying makes progress. All times are milliseconds. */
const MAX_DELAY_MS = 10_000;
/** The delay that the copy of one chunk may cause in the long run. A hard disk needs less. */
const CHUNK_ALLOWANCE = 100;
/** A store has failed if it completes nothing for so long, even if no write is waiting. */
const MAX_STALL_MS = 30_000;
/** After this much silence a restart is refused, because the kernel would wait for the store. */
const HUNG_AFTER = 1000;
/** A failed store is tried again after this time. */
const RETRY_AFTER = 30_000;
/** A mere change of the used space is reported at most this often. */
const USAGE_INTERVAL = 1000;

/** The local half of the snapshot layer. */
export class Keeper implements StoreHost {
  readonly volume: string;
  readonly node: string;
  readonly io: StoreIo;
  readonly gate = new WriteGate(() => this.store);
  readonly lending: Lending = new Lending(this);
  readonly borrow = this.lending.borrow.bind(this.lending);
  port!: LayerPort;
  store: Store;
  reader: SnapshotReader;
  /**
   * The clock for the store's time limits. It skips most of a pause of the whole process, so that
   * the pause does not fail the store. It also stops while the replica's disk is being probed.
   */
  clock = 0;
  /** Whether a push has added the store to an open replica. */
  isNewlyConfigured = false;
  readonly #onChange: () => void;
  /**
   * How long the store may delay a write without making progress. It is at most half of the time after
   * which the Primary would remove a silent replica from the in-sync set.
   */
  #patience = 0;
  #now: number;
  #hasStarted = false;
  #isClosed = false;
  #retirement: "begun" | "durable" | null = null;
  #progress = { at: 0, finished: 0 };
  /** The last progress of the work for which writes are held, and the number of such advances. */
  #advance = { at: 0, work: 0, count: 0 };
  /** The last advance that restarted the store's time limit, and the state at the previous tick. */
  #storeAdvance = { at: 0, work: 0, wasHolding: false };
  /**
   * The accumulated delay of writes. It grows while a write is waiting, and shrinks at other times
   * and with each copied chunk.
   */
  #arrears = 0;
  #copied = 0;
  /** The latest probe of the replica's disk, and the start of the wait that caused it. */
  #probe = { since: -1, isPending: false };
  #reported = { at: 0, used: 0, hung: false };
  /** The failure stays reported during further attempts to open the store, until one succeeds. */
  #failure: { readonly at: number; readonly why: string; readonly cause: Cause } | null = null;
  #droppedTotal = 0;
  #lastDrop: string | null = null;

  constructor(io: StoreIo, init: VolumeInit, onChange: () => void) {
    this.io = io;
    this.volume = init.name;
    this.node = init.node;
    this.#now = init.now;
    this.useTimeout(init.timeout);
    this.#onChange = onChange;
    this.store = new Store(this);
    this.reader = new SnapshotReader(this.store, this);
  }

  /** The state of the local store. */
  get report(): SnapshotsReport {
    return {
      ...this.store.report,
      sets: true,
      remembers: true,
      ...(this.#failure !== null &&
        { failure: this.#failure.why, failureCause: this.#failure.cause }),
      ...(this.#isHung && { hung: true }),
      droppedTotal: this.#droppedTotal,
      ...(this.#lastDrop !== null && { lastDrop: this.#lastDrop }),
    };
  }

  /** A counter that grows while held writes come closer to the disk. See `VolumeIo.diskWork`. */
  get advances(): number {
    return this.#advance.count;
  }

  /** Takes a snapshot that contains exactly the writes that the volume has submitted so far. */
  take(label: SnapshotLabel, done: Outcome): void {
    const finish: Outcome = (problem) => {
      const what = `snapshot ${label.name} on ${this.node}`;
      if (problem === null) this.#inform(label, "snapshot-created", `created ${what}`);
      else this.port.note("warning", "snapshot-failed", `could not create ${what}: ${problem}`);
      done(problem);
    };
    const refusal = this.store.refusal(label.name) ?? this.port.obstacle();
    if (refusal !== null) return finish(refusal);
    if (label.kind === "manual") this.#lastDrop = null;
    const complete = stamped(label, this.port.history());
    this.gate.cut(this.clock, (problem) => {
      if (problem === null) this.store.add(complete, finish);
      else finish(problem);
    });
  }

  /** Deletes a snapshot if it exists. */
  delete(name: string, done: Outcome): void {
    const snapshot = this.store.ready.find(({ label }) => label.name === name);
    if (snapshot === undefined) return done(null);
    if (name === this.port.rollback()) return done(`the rollback to ${name} has not finished`);
    this.#inform(snapshot.label, "snapshot-deleted", `deleted snapshot ${name} on ${this.node}`);
    this.store.delete(snapshot, done);
  }

  /** Follows the state of the volume. It must not be called from within the volume. */
  review(): void {
    if (this.#isClosed) return;
    if (this.port.hasFailed()) {
      this.store.fail("the disk of the replica has failed", "disk-io");
      if (Math.min(this.gate.heldSince, this.gate.cutSince) < Infinity) this.gate.refuseAll();
    } else if (!this.#hasStarted && this.port.isOpen()) {
      // It is safe to open the store this late. So far the volume can only have completed a resize,
      // which writes beyond the end of every snapshot.
      this.#hasStarted = true;
      this.store.open();
    }
  }

  /** Enforces the time limits. */
  tick(now: number): void {
    if (this.#isClosed) return;
    const { store } = this;
    const patience = this.#patience;
    const isProbing = this.#probe.isPending && !this.port.hasFailed();
    const elapsed = isProbing ? 0 : Math.max(0, Math.min(now - this.#now, patience / 2));
    const clock = this.clock += elapsed;
    this.#now = now;
    this.review();
    this.lending.review();
    this.#limitDelays(elapsed);
    const { pending, finished } = store.medium;
    if (pending === 0 || finished !== this.#progress.finished) {
      this.#progress.at = clock;
      this.#progress.finished = finished;
    } else if (clock - this.#progress.at >= MAX_STALL_MS) {
      store.fail(`the store has not responded for ${MAX_STALL_MS / 1000} s`);
    }
    const { at, used, hung } = this.#reported;
    if (hung !== this.#isHung) this.changed();
    if (store.table.used !== used && clock - at >= USAGE_INTERVAL) this.changed();
    if (store.failure !== null && clock - this.#failure!.at >= RETRY_AFTER) this.#retry();
  }

  /** Follows the volume's `timeout`. */
  useTimeout(timeout: number): void {
    this.#patience = Math.min(timeout / 2, MAX_DELAY_MS);
  }

  /** Drops all snapshots permanently. Returns true once writes may bypass the store. */
  retire(): boolean {
    if (this.port.hasFailed()) return true;
    if (this.#retirement === null && this.#hasStarted) {
      this.#retirement = "begun";
      this.store.fail("the store was removed from the configuration");
      this.port.setToken(undefined, () => this.#retirement = "durable");
    }
    return this.#retirement === "durable";
  }

  /** Leaves the store as a crash would, which loses nothing. */
  close(): void {
    this.#isClosed = true;
    this.store.medium.stop();
  }

  wanted(most: number): number[] {
    return this.gate.wanted(most);
  }

  progressed(): void {
    this.gate.release();
  }

  changed(): void {
    const { store } = this;
    if (this.#failure !== null && store.failure === null && !store.isOpening) {
      this.#failure = null;
      this.port.note("info", "store-available", `the snapshot store on ${this.node} works again`);
    }
    this.#reported = { at: this.clock, used: store.table.used, hung: this.#isHung };
    this.#onChange();
  }

  dropped(labels: readonly SnapshotLabel[], { cause, text: why }: Fault): void {
    // Nothing is written to a failed disk, so the snapshots in the header stay valid. The next
    // opening loads them, or reports their loss.
    if (this.port.hasFailed()) return;
    // The header of a failed store still lists the snapshots whose loss was already reported.
    if (this.store.isOpening && this.#droppedTotal > 0) return;
    for (const { name, kind } of labels) {
      this.#droppedTotal++;
      const text = `snapshot ${name} on ${this.node} was dropped because ${why}`;
      this.port.note("warning", "snapshot-dropped", text, { snapshot: name, cause });
      // A store that is configured again still lists the snapshots that its removal voided.
      if (this.isNewlyConfigured && this.store.isOpening) continue;
      // The status ignores the base of a copy, because the next copy merely reads more without it.
      if (!isCopyKind(kind)) this.#lastDrop = text;
    }
  }

  failed(why: string, cause: Cause): void {
    if (why !== this.#failure?.why && this.#retirement === null) {
      const text = `the snapshot store on ${this.node} cannot be used: ${why}`;
      this.port.note("warning", "store-failed", text, { cause });
    }
    this.#failure = { at: this.clock, why, cause };
    this.reader.abandon();
  }

  /**
   * Logs the creation or deletion of a snapshot. Those of the off-site copy are omitted, because
   * they are so frequent that they would displace all other events.
   */
  #inform(
    { kind, name }: SnapshotLabel,
    rule: "snapshot-created" | "snapshot-deleted",
    text: string,
  ): void {
    if (kind !== "offsite") this.port.note("info", rule, text, { snapshot: name });
  }

  /**
   * Ends the waits that make no progress, or last too long. On a hard disk, a burst of scattered writes
   * needs several seconds although the store is healthy.
   */
  #limitDelays(elapsed: number): void {
    const { gate, store, clock } = this;
    const [patience, advance] = [this.#patience, this.#advance];
    this.#noteAdvances();
    const cutFor = clock - gate.cutSince;
    if (Math.min(cutFor, clock - advance.at) > patience / 2 || cutFor > MAX_DELAY_MS / 2) {
      gate.endCut("earlier writes did not finish in time");
    }
    const stalledSince = Math.max(gate.heldSince, this.#storeAdvance.at);
    if (clock - stalledSince >= patience) {
      store.fail(`copying to the store made no progress for ${patience / 1000} s`);
    } else if (clock - gate.heldSince >= MAX_DELAY_MS) {
      store.fail(`copying to the store delayed a write for ${MAX_DELAY_MS / 1000} s`);
    }
    this.#limitSlowness(elapsed);
    if (clock >= stalledSince + patience / 4) this.#probeDisk(stalledSince);
  }

  /**
   * Only the work that a wait depends on restarts its time limit. A cut depends on the store and on
   * the earlier writes, and so does a write behind the cut. Once a write is held for the store, other
   * writes no longer count, because they also finish while the store hangs.
   */
  #noteAdvances(): void {
    const { gate, store: { medium }, clock } = this;
    const [advance, storeAdvance] = [this.#advance, this.#storeAdvance];
    const work = medium.advances + gate.finishedBeforeCuts;
    if (work !== advance.work && Math.min(gate.heldSince, gate.cutSince) < Infinity) {
      advance.at = clock;
      advance.count++;
      if (!storeAdvance.wasHolding || medium.advances !== storeAdvance.work) {
        storeAdvance.at = clock;
      }
    }
    advance.work = work;
    storeAdvance.work = medium.advances;
    storeAdvance.wasHolding = gate.heldSince < Infinity;
  }

  /**
   * Fails a store that keeps delaying writes, because short delays can add up until the start or
   * the stop of a group times out.
   */
  #limitSlowness(elapsed: number): void {
    const { gate, store } = this;
    const allowance = CHUNK_ALLOWANCE * (store.copied - this.#copied);
    const delay = gate.heldSince < Infinity ? elapsed : -elapsed;
    this.#copied = store.copied;
    this.#arrears = Math.max(0, this.#arrears + delay - allowance);
    if (this.#arrears > MAX_DELAY_MS) store.fail("the store is too slow and kept delaying writes");
  }

  /**
   * A copy also waits if the replica's disk hangs. Failing the store would then release no write,
   * because the token has to be removed from that disk first.
   */
  #probeDisk(since: number): void {
    if (this.#probe.isPending || this.#probe.since === since) return;
    if (this.store.failure !== null) return;
    this.#probe = { since, isPending: true };
    metadataResponds(this.port)(() => this.#probe.isPending = false);
  }

  get #isHung(): boolean {
    const { failure, medium } = this.store;
    return medium.pending > 0 && (failure !== null || this.clock - this.#progress.at >= HUNG_AFTER);
  }

  #retry(): void {
    if (this.#retirement !== null) return;
    const { medium, isEmpty } = this.store;
    if (medium.pending > 0 || !isEmpty || this.io.unusable !== null || this.port.hasFailed()) {
      return;
    }
    this.#arrears = this.#copied = 0;
    this.store = new Store(this);
    this.reader = new SnapshotReader(this.store, this);
    this.store.open();
  }
}
