/**
 * Tracks why two replicas are not connected: an operator disconnected them, or they have diverged.
 * Both nodes keep and show the same facts: what each replica wrote, when, and how to resolve it.
 */
import type { Note } from "../protocol/messages.ts";
import type { ControlMessage, SplitView } from "../wire/link_frames.ts";
import type { DirtyBitmap } from "./disk/bitmap.ts";
import type { Geometry } from "./disk/layout.ts";
import type { SuperblockWriter } from "./disk/writer.ts";
import { splitText } from "./split_text.ts";
import type { Split, VolumeInit } from "./types.ts";
import type { Rule } from "../journal/rules.ts";

/** What is said of the replica here. */
interface OwnReplica {
  readonly init: VolumeInit;
  readonly layout: Geometry;
  readonly superblock: SuperblockWriter;
  readonly bitmap: DirtyBitmap;
  readonly lastWrite: number;
  readonly epoch: number;
  readonly role: "Primary" | "Secondary";
  readonly node: string;
  readonly peerNode: string;
  /** The next report differs. */
  changed: boolean;
  /** One line for the log and the journal. */
  note(level: Note["level"], rule: Rule, text: string, known: Note["known"]): void;
}

/** Whether this replica is kept apart from the other one, and why. */
export class Parting {
  readonly #context: OwnReplica;
  /** An operator wants no connection. */
  disconnected = false;
  /** The cluster allows this replica to be overwritten, until this node takes the group. */
  givesWay = false;
  /** Why no session is wanted: other data, or a newer epoch. */
  reason: string | null = null;
  /** Both replicas have data of their own; null: not known to. */
  split: Split | null = null;
  /** Why the last session ended or did not come about; null: one stands, or none was tried yet. */
  broken: string | null = null;
  /** What was noted already. */
  #told = "";

  constructor(context: OwnReplica) {
    this.#context = context;
  }

  /** Why there is no connection and none is tried, for status; null: there may be one. */
  get shown(): string | null {
    return this.disconnected ? disconnectedText(this.#context.init) : this.reason;
  }

  /** Whether the Primary dials. It retries a diverged replica, which may have been discarded. */
  get hopeful(): boolean {
    return !this.disconnected && (this.reason === null || this.split !== null);
  }

  /** This side of a parting. */
  get own(): SplitView {
    const { superblock, bitmap, lastWrite } = this.#context;
    return {
      dirtyBlocks: bitmap.count,
      lastWrite,
      primarySince: superblock.value.primarySince ?? 0,
    };
  }

  /** The replicas are one again, or begin anew. */
  settle(): void {
    this.reason = null;
    this.split = null;
    this.broken = null;
    this.#told = "";
  }

  /** No volume of the group has writes of its own on this node, and the other node serves the group. */
  giveWay(): void {
    this.givesWay = true;
    this.#context.changed = true;
  }

  /** A session ended, or none came about; it is tried again. */
  breaks(why: string): void {
    if (this.broken !== why) this.#context.changed = true;
    this.broken = why;
  }

  /** Both have data of their own. `key`: what is noted once. `tracked`: the bits name every difference. */
  part(reason: string, peer: SplitView, tracked: boolean, rule: Rule, key: string): void {
    const { init, layout, superblock, role, node, peerNode } = this.#context;
    const { own } = this;
    const blocks = tracked ? Math.min(layout.blocks, own.dirtyBlocks + peer.dirtyBlocks) : null;
    this.reason = reason;
    this.split = { reason, blocks, own, peer };
    this.#context.changed = true;
    // The advice depends on which node serves, so it is logged again after a change of role.
    if (this.#told === `${role} ${key}`) return;
    this.#told = `${role} ${key}`;
    const [primary, secondary] = role === "Primary" ? [node, peerNode] : [peerNode, node];
    const text = splitText({ volume: init.name, primary, secondary }, reason, rule === "unrelated");
    this.#context.note("error", rule, text, {
      peer: init.peers[0]!,
      ownBlocks: own.dirtyBlocks,
      peerBlocks: peer.dirtyBlocks,
      lineage: superblock.value.lineage,
    });
  }

  /** The replica declined to be served. True if a later try is useless until something changes. */
  declined({ why, epoch, parted }: Extract<ControlMessage, { type: "DECLINE" }>): void {
    const context = this.#context;
    if (parted !== undefined) {
      this.part(why, parted, false, "split-brain", why);
      return;
    }
    if (epoch > context.epoch) this.reason = why;
    if (this.#told === why) return;
    this.#told = why;
    const known = { peer: context.init.peers[0]!, epoch, own: context.epoch };
    const text = `${context.peerNode} refused replication from ${context.node}: ${why}`;
    context.note("warning", "declined", text, known);
  }
}

/** Why there is no replication after `bascule volume disconnect` on this node, and the fix. */
export function disconnectedText({ name, node }: VolumeInit): string {
  return `an operator disconnected the replica on ${node}. To resume replication, run ` +
    `"bascule volume connect ${name}" on ${node}`;
}

/** What a side holds, as it says. */
export function viewOf(
  { dirtyBlocks, lastWrite = 0, primarySince = 0 }: {
    readonly dirtyBlocks: number;
    readonly lastWrite?: number;
    readonly primarySince?: number;
  },
): SplitView {
  return { dirtyBlocks, lastWrite, primarySince };
}
