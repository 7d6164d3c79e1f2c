/** Authenticates and filters incoming datagrams before the cluster core sees them. */
import type { ClusterState } from "../../cluster/cluster.ts";
import type { Frame, Note } from "../../cluster/protocol/messages.ts";
import { boottimeMs } from "../../os/clock.ts";
import type { StatusDocument } from "../../status/types.ts";
import type { Reply } from "./carrier.ts";
import { FileDigests } from "./file_digests.ts";
import type { KeyRing } from "./key_ring.ts";
import { Outsiders } from "./outsiders.ts";
import { RefusedFrames } from "./refused_frames.ts";

/** Opens datagrams, and tells of senders who do not belong here. */
export class Reception {
  readonly #node: string;
  readonly #keys: KeyRing;
  readonly #note: (note: Note) => void;
  readonly #refused = new RefusedFrames();
  readonly #outsiders: Outsiders;
  readonly #files: FileDigests;

  constructor(state: ClusterState, keys: KeyRing, note: (note: Note) => void) {
    this.#node = state.self.node;
    this.#keys = keys;
    this.#note = (said) => note({ node: state.self.node, ...said });
    this.#outsiders = new Outsiders(state, note);
    this.#files = new FileDigests(state.self.node, () => state.config);
  }

  /** The datagram of a frame for any node, with what the reception there wants to know. */
  sealer(frame: Frame): (node: string) => Uint8Array {
    return this.#keys.sealer(this.#files.told(frame));
  }

  /** The frame in a datagram; null: there is none for the core. */
  open(datagram: Uint8Array, reply?: Reply): Frame | null {
    const opened = this.#keys.open(datagram);
    if (opened === null) return null;
    if (opened.error === undefined) {
      const { frame } = opened;
      this.#files.hear(frame);
      const answer = (own: Frame) => reply?.(this.#keys.sealer(own)(frame.node));
      return this.#outsiders.handle(frame, boottimeMs(), answer) ? frame : null;
    }
    if (!this.#refused.add(opened.error, boottimeMs())) return null;
    const advice = opened.error === "key" || opened.error === "hmac"
      ? `. A node probably has a different cluster key. Run "bascule status" on ${this.#node}`
      : "";
    this.#note({
      level: "warning",
      rule: "frames-refused",
      text: `${this.#node} rejected packets that are not valid heartbeats of this cluster ` +
        `(${opened.error}: ${opened.detail})${advice}`,
      known: this.#refused.counts,
    });
    return null;
  }

  /** A status document with what is known here. */
  described(document: StatusDocument): StatusDocument {
    const unknownTo = this.#outsiders.unknownTo(boottimeMs());
    const removedKeys = this.#keys.removedKeys();
    return {
      ...document,
      ...(removedKeys.length > 0 && { removedKeys }),
      keys: this.#keys.holders(document.node),
      files: this.#files.status(document.nodes),
      frames: { ...document.frames, ...this.#refused.counts },
      ...(this.#refused.hasOtherKey(boottimeMs()) && { otherKey: true as const }),
      ...(unknownTo.length > 0 && { unknownTo }),
    };
  }
}
