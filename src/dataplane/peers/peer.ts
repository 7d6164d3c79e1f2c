/** The connection state for the node of the other replica. */
import type { ReplicationAddress } from "../../config/types.ts";
import type { PeerAddress } from "../control/messages.ts";
import type { PathProbe } from "./path_probe.ts";
import { PathWidth } from "./path_width.ts";
import { PeerPaths } from "./peer_paths.ts";
import type { ReplicaLink } from "./replica_link.ts";

/** A peer as seen from here. */
export interface Peer {
  node: string;
  paths: PeerPaths;
  /** The connection that counts: dialing or open. */
  link: ReplicaLink | null;
  /** The volume asked for a connection that was not started yet. */
  wanted: boolean;
  /** The next address is to be tried for a connection that is wanted. */
  another: boolean;
  readonly probe: PathProbe;
  probedAt: number;
  /** By address. */
  widths: ReadonlyMap<ReplicationAddress, PathWidth>;
  /** What is to be told to the volume, outside of its calls. */
  lost: string | null;
  openedAt: number;
  /** Why connections were lost since one lasted. */
  readonly reasons: Set<string>;
}

/** One without a connection. */
export function createPeer({ node, addresses }: PeerAddress, probe: PathProbe, now: number): Peer {
  return {
    node,
    paths: new PeerPaths(addresses),
    link: null,
    wanted: false,
    another: false,
    probe,
    probedAt: now,
    widths: widthsOf(addresses),
    lost: null,
    openedAt: 0,
    reasons: new Set(),
  };
}

/** Gives it another name, or other addresses. A link that is open to the same node stays. */
export function movePeer(peer: Peer, { node, addresses }: PeerAddress): void {
  if (peer.another || peer.link !== null && !(peer.link.open && peer.node === node)) {
    peer.link?.close();
    peer.link = null;
    peer.another = false;
    peer.lost = "the node or address of the other replica changed in the configuration";
  }
  peer.probe.stop();
  for (const width of peer.widths.values()) width.close();
  peer.node = node;
  peer.paths = new PeerPaths(addresses, peer.paths.current);
  peer.widths = widthsOf(addresses);
}

function widthsOf(addresses: readonly ReplicationAddress[]): Peer["widths"] {
  return new Map(addresses.map((address) => [address, new PathWidth(address.host)]));
}
