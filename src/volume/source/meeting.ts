/**
 * The start of a replication session. The Primary receives WELCOME and the dirty blocks of the
 * Secondary, decides what to copy, saves the merged bitmap, and announces the resync with SYNC.
 */
import type { ControlMessage } from "../../wire/link_frames.ts";
import { PEER, type VolumeContext } from "../context.ts";
import type { Superblock } from "../disk/superblock.ts";
import { learnAudit, statedAudit } from "../history/differences.ts";
import { trackedFrom } from "../history/generations.ts";
import { afterSplitBrain } from "../history/split_brain.ts";
import { decideSync, type SyncDecision } from "../history/sync_decision.ts";
import { viewOf } from "../parting.ts";

/** What a replica says of itself. */
export type Welcome = Extract<ControlMessage, { type: "WELCOME" }>;

/** What a meeting needs of the link. */
export interface MeetingHost {
  readonly session: number;
  /** Sends a control frame. */
  say(message: ControlMessage): void;
  /** Ends the connection. */
  close(why: string): void;
  /** Whose session it is, for the journal. */
  known(): Record<string, string | number | boolean>;
  /** The activity log becomes dirty bits. */
  spill(): void;
  /** It is decided that the replica is to be synchronized. */
  agreed(): void;
  /** The session is still this one, and nothing has gone on. */
  isPreparing(session: number): boolean;
}

/** Who asks for members to come and go. */
interface InSyncSet {
  /** Asks for a member to leave the in-sync set. */
  giveUp(replicaId: string, why: string): void;
}

/** One meeting of the Primary with its replica, from WELCOME to SYNC. */
export class Meeting {
  readonly #context: VolumeContext;
  readonly #host: MeetingHost;
  readonly #inSyncSet: InSyncSet;
  #peerId = "";
  /** Storage in which the peer answered the writes of this run; null: it has answered none. */
  #peerStorage: string | null = null;
  #welcome: Welcome | null = null;
  /** Its dirty blocks, as runs: ours, too, once it is agreed to copy. */
  #theirs: number[] = [];
  #inconsistent = false;

  constructor(context: VolumeContext, host: MeetingHost, inSyncSet: InSyncSet) {
    this.#context = context;
    this.#host = host;
    this.#inSyncSet = inSyncSet;
  }

  /** Id of the replica that was met; empty: none. */
  get peerId(): string {
    return this.#peerId;
  }

  /** Whether the replica is a mixture. */
  get peerInconsistent(): boolean {
    return this.#inconsistent;
  }

  /** Whether SYNC must be said again before blocks are copied: the replica does not know it is needed. */
  get mustSyncAgain(): boolean {
    return !this.#isMember && this.#context.bitmap.count > 0 && !this.#inconsistent;
  }

  /** A new epoch begins. */
  begin(): void {
    this.#peerId = "";
    this.#peerStorage = null;
  }

  /** Whether the replica that was met lost nothing since it was met last in this epoch. */
  get storageKept(): boolean {
    return this.#peerStorage === null || this.#peerStorage === this.#welcome?.storage;
  }

  /** The replica is Consistent. */
  joined(): void {
    this.#inconsistent = false;
  }

  /** WELCOME came; false if it does not fit, and the session is over. */
  welcomed(welcome: Welcome): boolean {
    const context = this.#context;
    if (welcome.epoch !== context.epoch || welcome.replicaId === context.replicaId) {
      this.#host.close(`${context.peerNode} replied with an unexpected epoch or replica id`);
      return false;
    }
    this.#welcome = welcome;
    this.#peerId = welcome.replicaId;
    this.#inconsistent = welcome.inconsistent;
    this.#theirs = [];
    return true;
  }

  /** Some of the replica's dirty blocks, as runs; `last`: all of them. */
  learn(runs: readonly number[], last: boolean): void {
    const { layout } = this.#context;
    for (let i = 0; i < runs.length; i += 2) {
      const first = runs[i]!;
      // A replica that has grown already: what is new there is zero on both.
      const end = Math.min(first + runs[i + 1]!, layout.blocks);
      if (end > first) this.#theirs.push(first, end - first);
    }
    if (last) this.#decide(this.#welcome!);
  }

  /** Tells the replica which resync follows. */
  sync(): void {
    const { bitmap } = this.#context;
    const inconsistent = !this.#isMember && (bitmap.count > 0 || this.#inconsistent);
    this.#inconsistent = inconsistent;
    const { session } = this.#host;
    const audit = statedAudit(this.#context);
    this.#host.say({ type: "SYNC", session, inconsistent, blocks: bitmap.count, ...audit });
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
      // It may have lost what it answered and was not asked to flush: the log names all of that.
      host.spill();
    }
    this.#peerStorage = welcome.storage;
    const own = superblock.value;
    const boundTo = own.peers[PEER] ?? "";
    const isBound = boundTo === "" || boundTo === welcome.replicaId;
    const ahead = isBound ? aheadBy(own, welcome) : 0;
    // A member would count as the newest while it is still being brought up to that.
    if (ahead > 0 && this.#isMember) return this.#expel(`the disk of ${peerNode} is an old copy`);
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
    if (decision.verdict === "split-brain" || decision.verdict === "unrelated") {
      const apart = decision;
      const given = this.#givenUp(welcome, apart);
      if (given === null) return this.#split(welcome, apart);
      const verdict = apart.tracked === true ? "bitmap" : "full";
      decision = { verdict, reason: apart.reason };
      discarded = `. The changes on ${peerNode} are discarded, because ${given}`;
    }
    const { verdict, reason } = decision;
    context.parting.settle();
    // Every FLUSH would wait for the whole copy, and the mixture would not be called Inconsistent.
    if (verdict === "full" && this.#isMember) {
      return this.#expel(`${peerNode} needs a full resync: ${reason}${discarded}`);
    }
    const isAllDirty = welcome.dirtyBlocks >= layout.blocks;
    if (isAllDirty && this.#isMember) {
      return this.#expel(`all blocks on ${peerNode} must be compared`);
    }
    for (let i = 0; i < this.#theirs.length; i += 2) {
      bitmap.set(this.#theirs[i]!, this.#theirs[i + 1]!);
    }
    this.#theirs = [];
    if (verdict === "full") bitmap.set(0, layout.blocks);
    if ((welcome.mark ?? 0) > (own.mark ?? 0)) superblock.update({ mark: welcome.mark! });
    learnAudit(context, welcome.audit);
    const known = { ...host.known(), verdict, reason, dirtyBlocks: bitmap.count };
    const text = resyncText(context, decision) + discarded;
    context.note("info", "sync-decision", text, known);
    host.agreed();
    this.#persist(welcome, verdict);
  }

  /** Makes the merged bitmap and the identity of the peer durable, then sends SYNC. */
  #persist(welcome: Welcome, verdict: SyncDecision["verdict"]): void {
    const host = this.#host;
    const { superblock, bitmapWriter } = this.#context;
    const boundTo = superblock.value.peers[PEER] ?? "";
    const { session } = host;
    bitmapWriter.flush(() => {
      if (!host.isPreparing(session)) return;
      const generations = verdict === "full"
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

  /** The replica is met again once it has left the in-sync set. */
  #expel(why: string): void {
    this.#inSyncSet.giveUp(this.#peerId, why);
    this.#host.close(why);
  }

  /** Why the target's data may be given up; null: nobody said so. */
  #givenUp(welcome: Welcome, { verdict }: SyncDecision): string | null {
    const { init, parting } = this.#context;
    if (welcome.discard === true) return `an operator ran "bascule volume discard ${init.name}"`;
    if (verdict !== "split-brain") return null;
    const { current, bitmap, history } = this.#context.superblock.value.generations;
    const since = welcome.generations.bitmap;
    if (welcome.givesWay && since !== "" && [current, bitmap, ...history].includes(since)) {
      return "that node acknowledged no write during the network partition";
    }
    const target = viewOf(welcome);
    const choice = afterSplitBrain(init.afterSplitBrain, parting.own, target);
    return choice.discard ? `${choice.reason} (${init.afterSplitBrain})` : null;
  }

  /** Nobody's data are thrown away unasked. Both sides know, and the target hangs up. */
  #split(welcome: Welcome, { verdict, reason, tracked = false }: SyncDecision): void {
    const { parting } = this.#context;
    const { session } = this.#host;
    this.#theirs = [];
    this.#host.say({ type: "SPLIT", session, why: reason, tracked, source: parting.own });
    const key = `${welcome.replicaId} ${welcome.generations.current}`;
    const rule = verdict === "unrelated" ? verdict : "split-brain";
    parting.part(reason, viewOf(welcome), tracked, rule, key);
  }
}

function oldSource({ node, peerNode }: VolumeContext): SyncDecision {
  const reason = `the disk of ${node} is an old copy, and ${peerNode} has newer data`;
  return { verdict: "unrelated", reason };
}

function resyncText({ node, peerNode }: VolumeContext, decision: SyncDecision): string {
  if (decision.verdict === "none") return `connected to ${peerNode}; no resync is needed`;
  const direction = `from ${node} to ${peerNode}`;
  return decision.verdict === "full"
    ? `starting a full resync ${direction} (${decision.reason})`
    : `starting a resync of the changed blocks ${direction}`;
}

/**
 * Which side's disk is newer by its mark: above 0 the source's, below 0 the target's. One mark may have
 * been on its way when the session ended.
 */
function aheadBy(source: Superblock, target: Welcome): number {
  if (source.mark === undefined || target.mark === undefined) return 0;
  const ahead = source.mark - target.mark;
  if (Math.abs(ahead) <= 1) return 0;
  return ahead < 0 && (target.inconsistent || target.blank) ? 0 : ahead;
}
