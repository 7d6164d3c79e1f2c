/** What the notifier knows about the other nodes, from their heartbeats. */
import type { Ledger } from "./ledger.ts";
import type { Gossip, Settings } from "./types.ts";

/** A node whose ledger has differed for this many heartbeats is treated as cut off. */
const MAX_DIVERGENT_HEARTBEATS = 50;

/** Another node, since it last became reachable or restarted. */
export interface Peer {
  readonly node: string;
  readonly incarnation: number;
  readonly since: number;
  heardAt: number;
  /** Null if the node has no channels. */
  gossip: Gossip | null;
  /** When the node last had the same ledger as the local node. */
  agreedAt: number;
  /** The version of the local ledger at that time, or -1. */
  agreedVersion: number;
}

/** The other nodes. */
export class Peers {
  readonly #peers = new Map<string, Peer>();
  readonly #settings: () => Settings;

  constructor(settings: () => Settings) {
    this.#settings = settings;
  }

  /** Records a heartbeat whose entries have already been merged into `ledger`. */
  hear(from: Pick<Peer, "node" | "incarnation" | "gossip">, ledger: Ledger, now: number): void {
    const known = this.reachable(now).find(({ node, incarnation }) =>
      node === from.node && incarnation === from.incarnation
    );
    const peer = known ?? { ...from, since: now, heardAt: now, agreedAt: now, agreedVersion: -1 };
    this.#peers.set(from.node, peer);
    if (peer.gossip === null) peer.agreedAt = now;
    peer.heardAt = now;
    peer.gossip = from.gossip;
    if (from.gossip?.ledger !== ledger.digest) return;
    peer.agreedAt = now;
    peer.agreedVersion = ledger.version;
  }

  /** Whether every configured node has been heard since the agent started. */
  get allHeard(): boolean {
    const { node: self, nodes } = this.#settings();
    return nodes.every((node) => node === self || this.#peers.has(node));
  }

  /** Returns the nodes whose heartbeats arrive. */
  reachable(now: number): Peer[] {
    const { deadtime, nodes } = this.#settings();
    return [...this.#peers.values()].filter(({ node, heardAt }) =>
      now - heardAt < deadtime && nodes.includes(node)
    );
  }

  /** Returns the reachable nodes with which the exchange of the ledger works in both directions. */
  partners(now: number): Peer[] {
    const patience = MAX_DIVERGENT_HEARTBEATS * this.#settings().keepalive;
    return this.reachable(now).filter(({ gossip, agreedAt }) =>
      gossip !== null && now - agreedAt < patience
    );
  }
}
