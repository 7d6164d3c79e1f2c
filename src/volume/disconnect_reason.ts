/**
 * Tracks why two replicas are not connected: an operator disconnected them, or they have diverged.
 * Both nodes keep and show the same facts: what each replica wrote, when, and how to resolve it.
 */
import type { LogEvent } from "../protocol/messages.ts";
import type { ControlMessage, SplitView } from "../wire/link_frames.ts";
import type { DirtyBitmap } from "./disk/bitmap.ts";
import type { Geometry } from "./disk/layout.ts";
import type { SuperblockWriter } from "./disk/writer.ts";
import { splitText } from "./split_brain_messages.ts";
import type { SplitBrain, VolumeInit } from "./types.ts";
import type { Rule } from "../explanations/rules.ts";

/** The part of `VolumeContext` that this module uses. */
interface LocalReplica {
  readonly init: VolumeInit;
  readonly layout: Geometry;
  readonly superblock: SuperblockWriter;
  readonly bitmap: DirtyBitmap;
  readonly lastWrite: number;
  readonly epoch: number;
  readonly role: "Primary" | "Secondary";
  readonly node: string;
  readonly peerNode: string;
  /** Set to request a new report. */
  changed: boolean;
  /** Logs an event of the volume. */
  logEvent(level: LogEvent["level"], rule: Rule, text: string, known: LogEvent["known"]): void;
}

/** Tracks whether and why this replica must stay disconnected from its peer. */
export class Disconnection {
  readonly #context: LocalReplica;
  /** Whether an operator has run `bascule volume disconnect`. */
  byOperator = false;
  /** The cluster allows this replica to be overwritten, until this node takes the group. */
  givesWay = false;
  /** Why replication is refused: the data has diverged, or the peer knows a newer epoch. */
  reason: string | null = null;
  /** The details of a detected split brain, or null. */
  split: SplitBrain | null = null;
  /**
   * Why the last session ended or could not be opened. Null while connected and before the first
   * attempt.
   */
  linkError: string | null = null;
  /** Identifies the last logged problem, so that retries do not log it again. */
  #lastLogged = "";

  constructor(context: LocalReplica) {
    this.#context = context;
  }

  /**
   * The reason that the status shows for the state `StandAlone`, or null if the replicas may
   * connect.
   */
  get standAloneReason(): string | null {
    return this.byOperator ? disconnectedText(this.#context.init) : this.reason;
  }

  /** Whether the Primary dials. It retries a diverged replica, which may have been discarded. */
  get shouldDial(): boolean {
    return !this.byOperator && (this.reason === null || this.split !== null);
  }

  /** The facts about the local replica that are shown for a split brain. */
  get own(): SplitView {
    const { superblock, bitmap, lastWrite } = this.#context;
    return {
      dirtyBlocks: bitmap.count,
      lastWrite,
      primarySince: superblock.value.primarySince ?? 0,
    };
  }

  /** Forgets the recorded problems, after a successful handshake or before a fresh attempt. */
  clear(): void {
    this.reason = null;
    this.split = null;
    this.linkError = null;
    this.#lastLogged = "";
  }

  /**
   * Allows this replica to be overwritten, because the other node serves the group and none of the
   * group's volumes has its own writes on this node.
   */
  giveWay(): void {
    this.givesWay = true;
    this.#context.changed = true;
  }

  /** Records why a session ended or could not be opened. The connection will be retried. */
  recordLinkError(why: string): void {
    if (this.linkError !== why) this.#context.changed = true;
    this.linkError = why;
  }

  /**
   * Records that the replicas have diverged, and logs it once for each `key`. `tracked` means that
   * the two bitmaps list every difference.
   */
  recordSplitBrain(
    reason: string,
    peer: SplitView,
    tracked: boolean,
    rule: Rule,
    key: string,
  ): void {
    const { init, layout, superblock, role, node, peerNode } = this.#context;
    const { own } = this;
    const blocks = tracked ? Math.min(layout.blocks, own.dirtyBlocks + peer.dirtyBlocks) : null;
    this.reason = reason;
    this.split = { reason, blocks, own, peer };
    this.#context.changed = true;
    // The advice depends on which node serves, so it is logged again after a change of role.
    if (this.#lastLogged === `${role} ${key}`) return;
    this.#lastLogged = `${role} ${key}`;
    const [primary, secondary] = role === "Primary" ? [node, peerNode] : [peerNode, node];
    const text = splitText({ volume: init.name, primary, secondary }, reason, rule === "unrelated");
    this.#context.logEvent("error", rule, text, {
      peer: init.peers[0]!,
      ownBlocks: own.dirtyBlocks,
      peerBlocks: peer.dirtyBlocks,
      lineage: superblock.value.lineage,
    });
  }

  /** Handles DECLINE, by which the Secondary refuses a session. */
  handleDecline({ why, epoch, parted }: Extract<ControlMessage, { type: "DECLINE" }>): void {
    const context = this.#context;
    if (parted !== undefined) {
      this.recordSplitBrain(why, parted, false, "split-brain", why);
      return;
    }
    if (epoch > context.epoch) this.reason = why;
    if (this.#lastLogged === why) return;
    this.#lastLogged = why;
    const known = { peer: context.init.peers[0]!, epoch, own: context.epoch };
    const text = `${context.peerNode} refused replication from ${context.node}: ${why}`;
    context.logEvent("warning", "declined", text, known);
  }
}

/** Why there is no replication after `bascule volume disconnect` on this node, and the fix. */
export function disconnectedText({ name, node }: VolumeInit): string {
  return `an operator disconnected the replica on ${node}. To resume replication, run ` +
    `"bascule volume connect ${name}" on ${node}`;
}

/** Extracts a replica's split-brain facts from its handshake message. */
export function splitViewOf(
  { dirtyBlocks, lastWrite = 0, primarySince = 0 }: {
    readonly dirtyBlocks: number;
    readonly lastWrite?: number;
    readonly primarySince?: number;
  },
): SplitView {
  return { dirtyBlocks, lastWrite, primarySince };
}
