/** Authenticates and filters incoming datagrams before the cluster core sees them. */
import { isAlive, type ReadonlyState } from "../../cluster/queries.ts";
import type { Finding } from "../../protocol/config_hints.ts";
import { claimedSender } from "../../wire/frame.ts";
import type { Frame, LogEvent } from "../../protocol/messages.ts";
import { boottimeMs } from "../../os/clock.ts";
import type { StatusDocument } from "../../status/types.ts";
import { EXCHANGE_VERSION } from "../../wire/exchange.ts";
import type { Reply } from "./carrier.ts";
import { FileDigests } from "./file_digests.ts";
import type { KeyRing } from "./key_ring.ts";
import { LinkMeter } from "./link_meter.ts";
import { UnconfiguredNodes } from "./unconfigured_nodes.ts";
import { RefusedFrames } from "./refused_frames.ts";

/** The optional message formats that this version can receive, but older versions may not. */
const ABILITIES = { exchange: EXCHANGE_VERSION, inflates: true } as const;

/** The notifier's use of the heartbeats. */
export interface NoticeCarrier {
  /** Returns the frames to send in place of `frame`. */
  frames(frame: Frame): Frame[];
  /** Processes a current, authenticated frame from another node. */
  hear(frame: Frame): void;
}

/** Authenticates datagrams, and reports senders that do not belong to the cluster. */
export class Reception {
  /** The findings that this node's heartbeats carry. There are none before the first evaluation. */
  findings: readonly Finding[] | undefined;
  readonly #state: ReadonlyState;
  readonly #node: string;
  readonly #peers: ReadonlyState["membership"]["peers"];
  readonly #keys: KeyRing;
  readonly #note: (note: LogEvent) => void;
  readonly #refused = new RefusedFrames();
  readonly #outsiders: UnconfiguredNodes;
  readonly #files: FileDigests;
  readonly #meter: LinkMeter;
  readonly #notices: NoticeCarrier;

  constructor(
    state: ReadonlyState,
    keys: KeyRing,
    note: (note: LogEvent) => void,
    notices: NoticeCarrier,
  ) {
    this.#notices = notices;
    this.#state = state;
    this.#node = state.self.node;
    this.#peers = state.membership.peers;
    this.#keys = keys;
    this.#note = (said) => note({ node: state.self.node, ...said });
    this.#outsiders = new UnconfiguredNodes(state, note);
    this.#files = new FileDigests(state.self.node, () => state.config);
    this.#meter = new LinkMeter(state.self.node, state.timing.deadtime);
  }

  /** Returns a function for each datagram of a frame, which seals it for a recipient. */
  sealers(frame: Frame): ((node: string) => Uint8Array)[] {
    this.#meter.keep((node) => this.#peers.has(node));
    const [{ body }, { findings }] = [frame, this];
    const whole = body.type === "HEARTBEAT"
      ? { ...frame, body: { ...body, ...(findings && { findings }), ...ABILITIES } }
      : frame;
    const stamped = this.#meter.stamp(this.#files.withDigests(whole), boottimeMs());
    const inflates = (node: string) => this.#peers.get(node)?.heartbeat?.inflates === true;
    return this.#notices.frames(stamped).map((each) => this.#keys.sealer(each, inflates));
  }

  /** Returns the frame in a datagram, or null if it must not be passed to the core. */
  open(link: number, datagram: Uint8Array, reply?: Reply): Frame | null {
    const arrived = boottimeMs();
    const opened = this.#keys.open(datagram);
    if (opened === null) return null;
    if (opened.error === undefined) {
      const { frame } = opened;
      this.#files.hear(frame);
      const answer = (own: Frame) => reply?.(this.#keys.sealer(own)(frame.node));
      if (!this.#outsiders.handle(frame, arrived, answer)) return null;
      this.#measure(frame, link, arrived);
      return frame;
    }
    const isOtherKey = opened.error === "key" || opened.error === "hmac";
    const sender = isOtherKey ? this.#peers.get(claimedSender(datagram) ?? "")?.node : undefined;
    if (!this.#refused.add(opened.error, boottimeMs(), sender)) return null;
    const advice = isOtherKey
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

  /** Adds the link quality, keys, file digests and rejected frames to a status document. */
  described(document: StatusDocument): StatusDocument {
    const unknownTo = this.#outsiders.unknownTo(boottimeMs());
    const removedKeys = this.#keys.removedKeys();
    return {
      ...document,
      nodes: document.nodes.map((node) => ({
        ...node,
        links: node.links.map((link, index) => ({
          ...link,
          ...this.#meter.quality(node.name, index, boottimeMs()),
        })),
      })),
      ...(removedKeys.length > 0 && { removedKeys }),
      keys: this.#keys.holders(document.node),
      files: this.#files.status(document.nodes),
      frames: { ...document.frames, ...this.#refused.counts },
      ...this.#otherKeys(boottimeMs()),
      ...(unknownTo.length > 0 && { unknownTo }),
    };
  }

  /** Only the process that the core accepts as the peer is measured, not a clone or a replay. */
  #measure(frame: Frame, link: number, now: number): void {
    const { membership, config } = this.#state;
    const peer = membership.peers.get(frame.node);
    if (peer?.incarnation !== frame.incarnation) return;
    const own = config.nodes.find(({ name }) => name === this.#node)?.links.length ?? 0;
    this.#meter.deadtime = this.#state.timing.deadtime;
    this.#meter.hear(frame, link, Math.min(own, peer.links.length), now);
    if (frame.seq >= peer.heartbeatSeq) this.#notices.hear(frame);
  }

  #otherKeys(now: number): Pick<StatusDocument, "otherKey" | "otherKeyFrom"> {
    const suspects = this.#refused.suspects(now, (node) => this.#peers.get(node)?.lastHeard ?? 0);
    if (suspects.length === 0 && !this.#refused.hasOtherKey(now)) return {};
    const offline = [...this.#peers.values()].filter((peer) => !isAlive(peer));
    const otherKeyFrom = offline.map(({ node }) => node).filter((node) => suspects.includes(node));
    return { otherKey: true, otherKeyFrom };
  }
}
