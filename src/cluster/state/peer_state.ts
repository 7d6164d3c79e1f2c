/** The state of each peer: its current agent process, its reachability and its last heartbeat. */
import type { Heartbeat } from "../../protocol/messages.ts";
import type { DeepReadonly } from "./deep_readonly.ts";

/** Sequence numbers older than the newest by this much are dropped. */
export const WINDOW = 1024;

/** All peers and the counters of dropped frames. */
export interface Membership {
  readonly peers: Map<string, Peer>;
  /** The newest run of this node that the others remember and that is not this one; 0: none. */
  laterSelf: number;
  /** An earlier run that they hear instead of this one. */
  earlierSelf: EarlierSelf | null;
  readonly counters: FrameCounters;
}

/** An earlier run of this node of which others speak, and what they had heard of it first. */
export interface EarlierSelf {
  readonly incarnation: number;
  readonly seq: number;
  readonly since: number;
  told: boolean;
}

/** One configured node other than this. */
export interface Peer {
  readonly node: string;
  /** Newest run heard of; 0 before any. */
  incarnation: number;
  /** Newest sequence number of the run, and which of the last {@linkcode WINDOW} were seen. */
  highest: number;
  readonly seen: Float64Array;
  /** Newest fresh frame of a confirmed run. */
  lastHeard: number | null;
  /** When a heartbeat of the peer last showed that it had received a newer frame of this node. */
  answeredAt: number;
  liveness: Liveness;
  /** How often it was silent for so many steps between two frames, since the own start. */
  readonly silences: number[];
  longestSilence: number;
  /** Since when it has been heard without a silence of deadtime; meaningful while alive. */
  aliveSince: number;
  /** Newest frame of the run before this one, if that was heard. */
  formerHeard: number | null;
  readonly links: PeerLink[];
  /** Newest heartbeat of the run; null until it is confirmed by an echo of the own incarnation. */
  heartbeat: Heartbeat | null;
  heartbeatSeq: number;
  /** When that heartbeat arrived. */
  heartbeatAt: number;
  /** Why it may run no group, as it said last; null: it may. */
  unfit: string | null;
  /** Its voter has forgotten how it voted, and counts for nothing. */
  forgetful: boolean;
  /** The run has another deadtime: nothing that it says is taken. */
  otherDeadtime: boolean;
  /** A later run that was refused; null: none. */
  second: SecondRun | null;
  /** The version of the protocol that was refused last; each is said once. */
  refusedProtocol?: number;
}

/** A peer as queries see it. */
export type ReadonlyPeer = DeepReadonly<Peer>;

/** A later run of a node whose present one was heard until then. */
export interface SecondRun {
  readonly incarnation: number;
  readonly since: number;
  /** The present one went on beside it: it is another machine's. */
  proven: boolean;
  told: boolean;
}

/** One link to one peer. */
export interface PeerLink {
  lastSeq: number;
  /** null: never in this run of the own agent. */
  lastHeard: number | null;
  up: boolean;
}

/** Frames that were not taken, and those that came twice. */
export interface FrameCounters {
  /** Copies over another link: ordinary. */
  duplicate: number;
  /** A number that came before over this link, or is older than the window. */
  replayed: number;
  olderIncarnation: number;
  /** Genuine, but of a node that the configuration does not name, or of the own name. */
  unknownNode: number;
  /** Of a run that has not shown yet that it is not a recording. */
  unconfirmed: number;
  /** In a version of the protocol that this program does not speak. */
  otherProtocol: number;
  /** Of a run with another deadtime. */
  otherDeadtime: number;
  /** Of a later run, while the one before it still speaks. */
  secondMachine: number;
}

/** How a peer stands. `unknown`: not heard since the own start. */
export type Liveness = "unknown" | "alive" | "late" | "dead";

/** Whether the peer was heard less than deadtime ago. */
export function isAlive(peer: ReadonlyPeer): boolean {
  return peer.liveness === "alive" || peer.liveness === "late";
}

/**
 * Whether frames pass in both directions. A peer whose heartbeats arrive, but which has received
 * nothing from this node for deadtime, can neither vote for this node nor grant it a lease.
 */
export function answers(peer: ReadonlyPeer, { deadtime }: { readonly deadtime: number }): boolean {
  return isAlive(peer) && peer.lastHeard! - peer.answeredAt < deadtime;
}

/** Peers as the configuration names them, none heard yet. */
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

/** A node that has not been heard. */
export function createPeer(node: string, links: number, now: number): Peer {
  return {
    node,
    incarnation: 0,
    highest: 0,
    seen: new Float64Array(WINDOW),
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
    forgetful: false,
    otherDeadtime: false,
    second: null,
  };
}

/** Whether what this node says as a voter counts. */
export function isVoting(peer: ReadonlyPeer): boolean {
  return isAlive(peer) && !peer.forgetful;
}

/** Its links, none of them heard. */
export function createLinks(count: number): PeerLink[] {
  return Array.from({ length: count }, () => ({ lastSeq: 0, lastHeard: null, up: false }));
}
