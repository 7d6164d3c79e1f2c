/**
 * The start of a replication session. The Primary receives WELCOME and the dirty blocks of the
 * Secondary, decides what to copy, saves the merged bitmap, and announces the resync with SYNC.
 */
import type { ControlMessage } from "../../wire/link_frames.ts";
import { PEER, type VolumeContext } from "../context.ts";
import type { Superblock } from "../disk/superblock.ts";
import { learnAudit, statedAudit, waiveDisputes } from "../history/differences.ts";
import { trackedFrom } from "../history/generations.ts";
import { afterSplitBrain } from "../history/split_brain.ts";
import { decideSync, type SyncDecision } from "../history/sync_decision.ts";
import { splitViewOf } from "../disconnect_reason.ts";

/** The message in which the Secondary describes its replica. */
export type Welcome = Extract<ControlMessage, { type: "WELCOME" }>;

/** The parts of the replication link that the handshake uses. */
export interface HandshakeHost {
  readonly session: number;
  sendControl(message: ControlMessage): void;
  close(why: string): void;
  /** The peer and the session number, as facts for the event log. */
  logFacts(): Record<string, string | number | boolean>;
  /** Marks all unflushed writes in the activity log as dirty. */
  markUnflushedDirty(): void;
  /** Called once the handshake has decided what to copy. */
  agreed(): void;
  /** Whether this is still the current session, and it is not carrying data yet. */
  isPreparing(session: number): boolean;
}

/** Requests changes of the in-sync set. */
interface InSyncSet {
  /** Requests the removal of a member from the in-sync set. */
  requestRemoval(replicaId: string, why: string): void;
}

/** The Primary's side of the handshake with its Secondary, from WELCOME to SYNC. */
export class ResyncHandshake {
  readonly #context: VolumeContext;
  readonly #host: HandshakeHost;
  readonly #inSyncSet: InSyncSet;
  #peerId = "";
  /**
   * The peer's storage incarnation at the last handshake of this epoch, or null if there was none.
   */
  #peerStorage: string | null = null;
  #welcome: Welcome | null = null;
  /**
   * The peer's dirty blocks, as runs. They are merged into the local bitmap only if the resync goes
   * ahead.
   */
  #peerDirty: number[] = [];
  #inconsistent = false;

  constructor(context: VolumeContext, host: HandshakeHost, inSyncSet: InSyncSet) {
    this.#context = context;
    this.#host = host;
    this.#inSyncSet = inSyncSet;
  }

  /** The replica id from the last WELCOME, or an empty string. */
  get peerId(): string {
    return this.#peerId;
  }

  /** The damage that the peer listed at the start of the session. */
  get peerDamage(): Welcome["damage"] {
    return this.#welcome?.damage;
  }

  /** Whether the peer's replica is Inconsistent. */
  get peerInconsistent(): boolean {
    return this.#inconsistent;
  }

  /**
   * Whether SYNC must be repeated, because blocks became dirty after the peer was told that it
   * stays consistent.
   */
  get mustSyncAgain(): boolean {
    return !this.#isMember && this.#context.bitmap.count > 0 && !this.#inconsistent;
  }

  /** Resets the state for a new epoch. */
  begin(): void {
    this.#peerId = "";
    this.#peerStorage = null;
  }

  /**
   * Whether the peer's storage incarnation is unchanged since the last handshake of this epoch, so
   * that it has lost no writes.
   */
  get storageKept(): boolean {
    return this.#peerStorage === null || this.#peerStorage === this.#welcome?.storage;
  }

  /** Records that the peer has answered JOINED, and is therefore Consistent. */
  joined(): void {
    this.#inconsistent = false;
  }

  /** Handles WELCOME. If its epoch or replica id is wrong, closes the session and returns false. */
  handleWelcome(welcome: Welcome): boolean {
    const context = this.#context;
    if (welcome.epoch !== context.epoch || welcome.replicaId === context.replicaId) {
      this.#host.close(`${context.peerNode} replied with an unexpected epoch or replica id`);
      return false;
    }
    this.#welcome = welcome;
    context.peerWritesThrough = welcome.writesThrough === true;
    this.#peerId = welcome.replicaId;
    this.#inconsistent = welcome.inconsistent;
    this.#peerDirty = [];
    return true;
  }

  /**
   * Handles DIRTY, which lists runs of the peer's dirty blocks. The `last` message triggers the
   * decision.
   */
  handleDirty(runs: readonly number[], last: boolean): void {
    const { layout } = this.#context;
    for (let i = 0; i < runs.length; i += 2) {
      const first = runs[i]!;
      // The peer may already have grown. Its additional blocks are ignored, because they will be
      // zero on both replicas.
      const end = Math.min(first + runs[i + 1]!, layout.blocks);
      if (end > first) this.#peerDirty.push(first, end - first);
    }
    if (last) this.#decide(this.#welcome!);
  }

  /** Announces the resync to the peer with SYNC. */
  sync(): void {
    const { bitmap } = this.#context;
    const inconsistent = !this.#isMember && (bitmap.count > 0 || this.#inconsistent);
    this.#inconsistent = inconsistent;
    const { session } = this.#host;
    const audit = statedAudit(this.#context);
    this.#host.sendControl({ type: "SYNC", session, inconsistent, blocks: bitmap.count, ...audit });
  }

  get #isMember(): boolean {
    const { upToDate, joining } = this.#context;
    return upToDate.includes(this.#peerId) || joining === this.#peerId;
  }

  #decide(welcome: Welcome): void {
    const context = this.#context;
    const host = this.#host;
    const { superblock, bitmap, layout, peerNode } = context;
    if (this.#peerStorage !== null && this.#peerStorage !== welcome.storage) {
      // The peer may have lost acknowledged writes that it had not flushed. The activity log lists
      // all of them.
      host.markUnflushedDirty();
    }
    this.#peerStorage = welcome.storage;
    const own = superblock.value;
    const boundTo = own.peers[PEER] ?? "";
    const isBound = boundTo === "" || boundTo === welcome.replicaId;
    const ahead = isBound ? aheadBy(own, welcome) : 0;
    // Remove it from the in-sync set first, or it would count as up to date during its resync.
    if (ahead > 0 && this.#isMember) {
      return this.#removePeer(`the disk of ${peerNode} is an old copy`);
    }
    let decision: SyncDecision = ahead < 0 ? oldSource(context) : decideSync(
      {
        generations: own.generations,
        dirtyBlocks: bitmap.count,
        inconsistent: own.inconsistent,
        blank: own.blank !== "no",
      },
      {
        generations: welcome.generations,
        dirtyBlocks: welcome.dirtyBlocks,
        inconsistent: welcome.inconsistent,
        blank: welcome.blank,
      },
      ahead === 0 && isBound,
    );
    let discarded = "";
    if (decision.outcome === "split-brain" || decision.outcome === "unrelated") {
      const divergence = decision;
      const given = this.#discardReason(welcome, divergence);
      if (given === null) return this.#split(welcome, divergence);
      const outcome = divergence.tracked === true ? "bitmap" : "full";
      decision = { outcome, reason: divergence.reason };
      discarded = `. The changes on ${peerNode} are discarded, because ${given}`;
    }
    const { outcome, reason } = decision;
    context.disconnection.clear();
    // Remove it from the in-sync set first. Otherwise every FLUSH would wait for the full resync,
    // and the half-copied replica would not be marked Inconsistent.
    if (outcome === "full" && this.#isMember) {
      return this.#removePeer(`${peerNode} needs a full resync: ${reason}${discarded}`);
    }
    const isAllDirty = welcome.dirtyBlocks >= layout.blocks;
    if (isAllDirty && this.#isMember) {
      return this.#removePeer(`all blocks on ${peerNode} must be compared`);
    }
    for (let i = 0; i < this.#peerDirty.length; i += 2) {
      bitmap.set(this.#peerDirty[i]!, this.#peerDirty[i + 1]!);
    }
    this.#peerDirty = [];
    if (outcome === "full") bitmap.set(0, layout.blocks);
    if ((welcome.mark ?? 0) > (own.mark ?? 0)) superblock.update({ mark: welcome.mark! });
    learnAudit(context, welcome.audit);
    if (outcome === "full" || discarded) waiveDisputes(context, welcome.damage);
    const known = { ...host.logFacts(), verdict: outcome, reason, dirtyBlocks: bitmap.count };
    const text = resyncText(context, decision) + discarded;
    context.logEvent("info", "sync-decision", text, known);
    host.agreed();
    this.#persist(welcome, outcome);
  }

  /** Makes the merged bitmap and the identity of the peer durable, then sends SYNC. */
  #persist(welcome: Welcome, outcome: SyncDecision["outcome"]): void {
    const host = this.#host;
    const { superblock, bitmapWriter } = this.#context;
    const boundTo = superblock.value.peers[PEER] ?? "";
    const { session } = host;
    bitmapWriter.flush(() => {
      if (!host.isPreparing(session)) return;
      const generations = outcome === "full"
        ? trackedFrom(superblock.value.generations, welcome.generations.current)
        : superblock.value.generations;
      const peers = [welcome.replicaId, ...superblock.value.peers.slice(1)];
      if (boundTo === welcome.replicaId && generations === superblock.value.generations) {
        this.sync();
        return;
      }
      superblock.update({ generations, peers }, () => {
        if (host.isPreparing(session)) this.sync();
      });
    });
  }

  /**
   * Requests the peer's removal from the in-sync set, and closes the session. A later session
   * performs the resync.
   */
  #removePeer(why: string): void {
    this.#inSyncSet.requestRemoval(this.#peerId, why);
    this.#host.close(why);
  }

  /**
   * Returns the reason why the peer's diverged data may be discarded, or null if nothing permits
   * that.
   */
  #discardReason(welcome: Welcome, { outcome }: SyncDecision): string | null {
    const { init, disconnection } = this.#context;
    if (welcome.discard === true) return `an operator ran "bascule volume discard ${init.name}"`;
    if (outcome !== "split-brain") return null;
    const { current, bitmap, history } = this.#context.superblock.value.generations;
    const since = welcome.generations.bitmap;
    if (welcome.givesWay && since !== "" && [current, bitmap, ...history].includes(since)) {
      return "that node acknowledged no write during the network partition";
    }
    const target = splitViewOf(welcome);
    const choice = afterSplitBrain(init.afterSplitBrain, disconnection.own, target);
    return choice.discard ? `${choice.reason} (${init.afterSplitBrain})` : null;
  }

  /**
   * Reports a split brain without overwriting anything. The peer records it too, and then closes
   * the connection.
   */
  #split(welcome: Welcome, { outcome, reason, tracked = false }: SyncDecision): void {
    const { disconnection } = this.#context;
    const { session } = this.#host;
    this.#peerDirty = [];
    this.#host.sendControl({
      type: "SPLIT",
      session,
      why: reason,
      tracked,
      source: disconnection.own,
    });
    const key = `${welcome.replicaId} ${welcome.generations.current}`;
    const rule = outcome === "unrelated" ? outcome : "split-brain";
    disconnection.recordSplitBrain(reason, splitViewOf(welcome), tracked, rule, key);
  }
}

function oldSource({ node, peerNode }: VolumeContext): SyncDecision {
  const reason = `the disk of ${node} is an old copy, and ${peerNode} has newer data`;
  return { outcome: "unrelated", reason };
}

function resyncText({ node, peerNode }: VolumeContext, decision: SyncDecision): string {
  if (decision.outcome === "none") return `connected to ${peerNode}; no resync is needed`;
  const direction = `from ${node} to ${peerNode}`;
  return decision.outcome === "full"
    ? `starting a full resync ${direction} (${decision.reason})`
    : `starting a resync of the changed blocks ${direction}`;
}

/**
 * Compares the marks of both disks. The result is positive if the target is an old copy, and
 * negative if the source is. A difference of one is normal, because a mark may have been lost with
 * the session.
 */
function aheadBy(source: Superblock, target: Welcome): number {
  if (source.mark === undefined || target.mark === undefined) return 0;
  const ahead = source.mark - target.mark;
  if (Math.abs(ahead) <= 1) return 0;
  return ahead < 0 && (target.inconsistent || target.blank) ? 0 : ahead;
}
