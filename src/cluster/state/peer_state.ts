/** The state of each peer: its current agent process, its reachability and its last heartbeat. */
import type { Heartbeat } from "../../protocol/messages.ts";
import type { DeepReadonly } from "./deep_readonly.ts";

/**
 * The size of the replay window. Frames that are this many sequence numbers behind the newest are
 * dropped.
 */
export const REPLAY_WINDOW = 1024;

/** All peers and the counters of dropped frames. */
export interface Membership {
  readonly peers: Map<string, Peer>;
  /** The highest incarnation of this node above the current one that a peer has echoed, or 0. */
  laterSelf: number;
  /** A lower incarnation of this node that peers accept instead of the current one. */
  earlierSelf: EarlierSelf | null;
  readonly counters: FrameCounters;
}

/**
 * A lower incarnation of this node that a peer echoes, with the first echoed sequence number and
 * its time.
 */
export interface EarlierSelf {
  readonly incarnation: number;
  readonly seq: number;
  readonly since: number;
  told: boolean;
}

/** The local view of one other configured node. */
export interface Peer {
  readonly node: string;
  /** The peer's newest known incarnation, or 0 before its first frame. */
  incarnation: number;
  /**
   * The highest sequence number of this incarnation. `seen` records which of the last {@linkcode
   * WINDOW} have arrived.
   */
  highest: number;
  readonly seen: Float64Array;
  /** When the newest frame that passed the replay checks arrived. */
  lastHeard: number | null;
  /** When a heartbeat of the peer last showed that it had received a newer frame of this node. */
  answeredAt: number;
  liveness: Liveness;
  /** A histogram of the gaps between the peer's frames since this agent started. */
  readonly silences: number[];
  longestSilence: number;
  /**
   * The time since which the peer has been continuously alive. It is meaningless while the peer is
   * not.
   */
  aliveSince: number;
  /** When the last frame of the peer's previous incarnation arrived, if any did. */
  formerHeard: number | null;
  readonly links: PeerLink[];
  /** Newest heartbeat of the run; null until it is confirmed by an echo of the own incarnation. */
  heartbeat: Heartbeat | null;
  heartbeatSeq: number;
  /** When that heartbeat arrived. */
  heartbeatAt: number;
  /** The last reported reason why the peer may not run any group, or null. */
  unfit: string | null;
  /** The peer has lost votes that it cast, so its vote does not count. */
  hasLostVotes: boolean;
  /** Its last heartbeat had `timing`. Unlike that heartbeat, this is kept after a fence. */
  statesTiming: boolean;
  /** A higher incarnation that is being rejected as a possible second machine, or null. */
  second: SecondRun | null;
  /** The last unsupported protocol version that the peer used, so that it is logged only once. */
  refusedProtocol?: number;
}

/** A peer as queries see it. */
export type ReadonlyPeer = DeepReadonly<Peer>;

/** A higher incarnation that appeared while the peer's current one was still sending. */
export interface SecondRun {
  readonly incarnation: number;
  readonly since: number;
  /** Both incarnations have kept sending, so they are on different machines. */
  proven: boolean;
  told: boolean;
}

/** One link to one peer. */
export interface PeerLink {
  lastSeq: number;
  /** When the last frame arrived on this link, or null if none has since this agent started. */
  lastHeard: number | null;
  up: boolean;
}

/** The numbers of dropped frames, by reason. */
export interface FrameCounters {
  /** Copies that arrived over another link, which is normal. */
  duplicate: number;
  /** Frames that already arrived over the same link, or are older than the replay window. */
  replayed: number;
  olderIncarnation: number;
  /** Authenticated frames from an unconfigured node, or with this node's own name. */
  unknownNode: number;
  /** Frames from an agent that has not yet echoed this one, so that they could be replays. */
  unconfirmed: number;
  /** Frames with an unsupported protocol version. */
  otherProtocol: number;
  /** No frame is dropped for its `deadtime`. The key belongs to the documented status. */
  readonly otherDeadtime: 0;
  /** Frames from a higher incarnation while the previous one is still sending. */
  secondMachine: number;
}

/**
 * The reachability of a peer. It is `unknown` until the first frame arrives after this agent's
 * start.
 */
export type Liveness = "unknown" | "alive" | "late" | "dead";

/** Whether the peer was heard less than deadtime ago. */
export function isAlive(peer: ReadonlyPeer): boolean {
  return peer.liveness === "alive" || peer.liveness === "late";
}

/**
 * Whether frames pass in both directions. A peer whose heartbeats arrive, but which has received
 * nothing from this node for deadtime, can neither vote for this node nor grant it a lease.
 */
export function isMutuallyReachable(
  peer: ReadonlyPeer,
  { deadtime }: { readonly deadtime: number },
): boolean {
  return isAlive(peer) && peer.lastHeard! - peer.answeredAt < deadtime;
}

/** Creates the initial state of all configured peers. */
export function createMembership(
  nodes: readonly { readonly name: string; readonly links: readonly unknown[] }[],
  self: string,
  now: number,
): Membership {
  const peers = new Map<string, Peer>();
  for (const { name, links } of nodes) {
    if (name === self) continue;
    peers.set(name, createPeer(name, links.length, now));
  }
  return {
    peers,
    laterSelf: 0,
    earlierSelf: null,
    counters: {
      duplicate: 0,
      replayed: 0,
      olderIncarnation: 0,
      unknownNode: 0,
      unconfirmed: 0,
      otherProtocol: 0,
      otherDeadtime: 0,
      secondMachine: 0,
    },
  };
}

/** Creates the state of a peer from which no frame has arrived yet. */
export function createPeer(node: string, links: number, now: number): Peer {
  return {
    node,
    incarnation: 0,
    highest: 0,
    seen: new Float64Array(REPLAY_WINDOW),
    lastHeard: null,
    answeredAt: now,
    liveness: "unknown",
    silences: [],
    longestSilence: 0,
    aliveSince: now,
    formerHeard: null,
    links: createLinks(links),
    heartbeat: null,
    heartbeatSeq: 0,
    heartbeatAt: now,
    unfit: null,
    hasLostVotes: false,
    statesTiming: false,
    second: null,
  };
}

/** Whether the peer's votes count: it is alive and has not lost any. */
export function isVoting(peer: ReadonlyPeer): boolean {
  return isAlive(peer) && !peer.hasLostVotes;
}

/** Creates the state of a peer's links, which are initially down. */
export function createLinks(count: number): PeerLink[] {
  return Array.from({ length: count }, () => ({ lastSeq: 0, lastHeard: null, up: false }));
}
