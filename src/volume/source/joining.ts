/**
 * Requests changes of the in-sync set. A replica that has all data joins, and a replica that delays
 * a request is removed. Only the cluster state decides; this module asks.
 *
 * From just before JOIN is sent, every write and FLUSH waits for the replica. JOINED, in the same
 * session, confirms that its data is stable and Consistent under the source's generations. Only
 * then is the `sole` mark cleared durably and GROW requested. After that request, the replica
 * counts as a member until a newer record shows the outcome. A reconnection does not change this.
 */
import type { ControlMessage } from "../../wire/link_frames.ts";
import { Detach, type VolumeContext } from "../context.ts";
import type { Walks } from "../copying/walks.ts";
import { concludeRepair, statedAudit } from "../history/differences.ts";
import { shared } from "../history/generations.ts";
import {
  type Op,
  OpKind,
  OpState,
  type OpTable,
  PeerState,
  Source,
} from "../requests/operations.ts";

/** So often it is looked whether a resync gets on, milliseconds. */
const RESYNC_LOOK = 1000;
/** After a promotion or a lost session, a member has this part of the timeout to connect. */
const GRACE_PART = 8;

/** The link, as far as joining needs it. */
export interface JoiningLink {
  /** Data frames may be sent in the present session. */
  readonly streaming: boolean;
  readonly session: number;
  readonly peerId: string;
  readonly syncing: boolean;
  readonly walks: Walks;
  /** The running time since the last session was lost, or since the role began. */
  readonly downFor: number;
  /** Sends a control frame. */
  say(message: ControlMessage): void;
  /** Ends the session: what is to be copied is decided anew in the next one. */
  close(why: string): void;
}

/** The replica's way into the in-sync set, and out of it. */
export class Joining {
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  readonly #link: JoiningLink;
  /** Generation that the peer bears. */
  #peerGeneration = "";
  /** Its last writes may be missing until it has joined again. */
  #peerUnclean = false;
  #askedAt = 0;
  /** Version on which a SHRINK was asked last. */
  #shrinkAsked = -1;
  #lookedAt = 0;
  /** What the resync had done then, bytes. */
  #doneBytes = 0;

  /** Of one volume. */
  constructor(context: VolumeContext, table: OpTable, link: JoiningLink) {
    this.#context = context;
    this.#table = table;
    this.#link = link;
  }

  /** Whether the peer's unflushed writes may be missing. */
  get peerUnclean(): boolean {
    return this.#peerUnclean;
  }

  /** A new epoch begins. */
  begin(): void {
    this.#shrinkAsked = -1;
  }

  /** Whether the peer bears the present generation and misses nothing. */
  get peerAgrees(): boolean {
    const { generations } = this.#context.superblock.value;
    return this.#peerGeneration === generations.current && !this.#peerUnclean;
  }

  /** Whether the connected peer is the other member, in sync and with nothing to come. */
  get peerHoldsAll(): boolean {
    const { others, upToDate, bitmap, joining } = this.#context;
    const { streaming, syncing, peerId } = this.#link;
    return streaming && !syncing && bitmap.count === 0 && joining === null &&
      others.length === 1 && others[0] === peerId && upToDate.includes(peerId) && this.peerAgrees;
  }

  /** WELCOME told what the replica bears. */
  welcomed(generation: string, unclean: boolean): void {
    this.#peerGeneration = generation;
    this.#peerUnclean = unclean;
    this.#context.countMembers();
  }

  /** The session is lost: a JOIN without GROW binds nobody. */
  lost(): void {
    const context = this.#context;
    const { joining } = context;
    context.stepJoin({ type: "lost" });
    if (joining === context.joining) return;
    context.countMembers();
    this.#markAgain();
  }

  /** The mark was cleared for a GROW that was never asked for: without it the loss of others freezes. */
  #markAgain(): void {
    const { role, draining, failure, superblock, isOnlyMember, epoch, knownEpoch, init } =
      this.#context;
    if (role !== "Primary" || draining || failure !== null || superblock.value.sole !== null) {
      return;
    }
    if (!isOnlyMember || knownEpoch > epoch) return;
    superblock.update({ sole: { epoch, bootId: init.bootId } }, () => {
      this.#context.changed = true;
    });
  }

  /** The record has changed, or the session has come up. */
  recordChanged(): void {
    const { superblock, upToDate, bitmap, epoch, detach } = this.#context;
    const link = this.#link;
    if (!link.streaming) return;
    const own = superblock.value.generations;
    if (upToDate.includes(link.peerId) && detach === Detach.No) {
      const generations = shared(own);
      const agreed = this.peerAgrees && bitmap.count === 0;
      if (agreed && generations !== own) superblock.update({ generations });
    }
    concludeRepair(this.#context);
    link.say({
      type: "RECORD",
      session: link.session,
      epoch,
      generation: own.current,
      upToDate,
      mark: superblock.durable.mark ?? 0,
      ...statedAudit(this.#context),
    });
    this.join();
  }

  /** Sends JOIN if the replica has everything and is not a member in good standing already. */
  join(): void {
    const context = this.#context;
    const link = this.#link;
    const { bitmap, superblock, upToDate } = context;
    const { at } = context.join;
    if (!link.streaming || link.syncing || at === "joining" || at === "renewing") return;
    // Asking for the GROW would clear the mark, and freeze clients until the group is taken again.
    if (context.failure !== null || context.resumed) return;
    const member = upToDate.includes(link.peerId);
    const { verify } = link.walks;
    if (bitmap.count > 0 || verify.active || verify.underWay > 0) {
      // What a verify finds waits for the next session, which comes for a member sooner or later.
      if (!member) link.close(`${context.peerNode} fell out of sync during a verification`);
      return;
    }
    const generations = shared(superblock.value.generations);
    if (this.peerAgrees && (member || at === "stable" || at === "growing")) return;
    // A GROW for another disk of the peer's may still be chosen: until that is settled it has to count.
    if (context.joining !== null && context.joining !== link.peerId) return;
    const replicaId = member ? null : link.peerId;
    context.stepJoin({ type: "sent", replicaId, generation: generations.current });
    if (!member) context.countMembers();
    link.say({ type: "JOIN", session: link.session, epoch: context.epoch, generations });
  }

  /** JOINED: everything is stable there. True if the replica is Consistent now. */
  joined(epoch: number): boolean {
    const context = this.#context;
    const link = this.#link;
    const { join } = context;
    if (join.at !== "joining" && join.at !== "renewing" || epoch !== context.epoch) return false;
    this.#peerGeneration = join.generation;
    this.#peerUnclean = false;
    context.stepJoin({ type: "joined" });
    const stable = context.join;
    if (this.#peerGeneration !== context.superblock.value.generations.current) {
      // A generation was minted meanwhile; it must bear that one.
      this.join();
    } else if (context.upToDate.includes(link.peerId)) {
      this.recordChanged();
    } else if (stable.at !== "stable") {
      // It was asked as a member and has left the set since: what was written then did not wait for it.
      this.join();
    } else {
      context.superblock.update({ sole: null }, () => {
        if (context.join === stable) this.#askGrow();
      });
    }
    return true;
  }

  /** Time passed: asks again what was not settled, and for a SHRINK if something waits in vain. */
  tick(): void {
    const context = this.#context;
    const { now, init, others } = context;
    const link = this.#link;
    if (link.syncing && now - this.#lookedAt >= RESYNC_LOOK) this.#reassure();
    if (context.join.at === "growing" && now - this.#askedAt > init.timeout) this.#askGrow();
    if (others.length === 0 || context.failure !== null) return;
    const { stuck } = link.walks.resync;
    const present = link.streaming && !stuck ? link.peerId : "";
    const missing = others.find((one) => one !== present);
    if (missing === undefined) return;
    if (link.downFor < init.timeout / GRACE_PART) return;
    if (!this.#awaited()) return;
    this.giveUp(
      missing,
      context.parting.shown ??
        (stuck
          ? `a flush is waiting for ${context.peerNode}, which needs blocks that ` +
            `${context.node} cannot read`
          : `a write or flush is waiting for ${context.peerNode}, which is not connected`),
    );
  }

  /** Asks for a member to leave the set; again on the same record only after a while. */
  giveUp(replicaId: string, reason: string): void {
    const { now, init, epoch, version, io } = this.#context;
    if (this.#shrinkAsked === version && now - this.#askedAt < init.timeout) return;
    this.#shrinkAsked = version;
    this.#askedAt = now;
    io.ask({ type: "shrink", epoch, replicaId, reason, version });
  }

  /** A FLUSH that waits for a member's resync has not waited in vain for as long as that gets on. */
  #reassure(): void {
    const { io, now } = this.#context;
    const { doneBytes } = this.#link.walks.resync.progress;
    this.#lookedAt = now;
    if (doneBytes === this.#doneBytes) return;
    this.#doneBytes = doneBytes;
    for (const { kind, state, peer, request } of this.#table.ops) {
      const waits = kind === OpKind.Flush && state === OpState.Running && peer === PeerState.None;
      if (waits && request >= 0) io.began?.(request);
    }
  }

  #askGrow(): void {
    const context = this.#context;
    const { peerId } = this.#link;
    if (context.role !== "Primary" || context.upToDate.includes(peerId)) return;
    context.stepJoin({ type: "asked", version: context.version });
    this.#askedAt = context.now;
    context.changed = true;
    context.io.ask({
      type: "grow",
      epoch: context.epoch,
      replicaId: peerId,
      reason: `the replica on ${context.peerNode} is in sync`,
      version: context.version,
    });
  }

  /** Whether something waits for a replica that it has not been sent to. */
  #awaited(): boolean {
    return this.#table.ops.some((op) =>
      op.state === OpState.Running && op.peer !== PeerState.Sent && awaitsPeer(op)
    );
  }
}

/** A write or FLUSH that is done here, or a read that the local disk could not answer. */
function awaitsPeer(op: Op): boolean {
  if (op.kind === OpKind.Read) return op.source === Source.Peer && op.peer === PeerState.None;
  return op.localDone && (op.writes || op.kind === OpKind.Flush);
}
