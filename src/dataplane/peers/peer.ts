/** The connection state for the node of the other replica. */
import type { ReplicationAddress } from "../../config/types.ts";
import type { PeerReport, VolumeReport } from "../../volume/types.ts";
import type { PeerAddress } from "../control/messages.ts";
import type { PathProbe } from "./path_probe.ts";
import { MtuProbe } from "./mtu_probe.ts";
import { PathQuality } from "./path_quality.ts";
import { PeerPaths } from "./peer_paths.ts";
import type { ReplicaLink } from "./replica_link.ts";

export interface Peer {
  node: string;
  paths: PeerPaths;
  quality: PathQuality;
  /** The current link, which is open or still connecting. */
  link: ReplicaLink | null;
  /** The connections that were made ahead of a promotion. Some may have failed or expired. */
  readonly spares: Map<ReplicationAddress, ReplicaLink>;
  /** Whether the volume has requested a connection that has not been started yet. */
  wanted: boolean;
  /** Whether one address has failed, and the next one must be tried. */
  triesNextAddress: boolean;
  readonly probe: PathProbe;
  probedAt: number;
  /** The MTU probe of each address. */
  mtuProbes: ReadonlyMap<ReplicationAddress, MtuProbe>;
  /**
   * The reason for a lost connection, until `attend` reports it. The volume must not be entered
   * from its own calls.
   */
  lost: string | null;
  openedAt: number;
  /** The reasons for lost connections that have been logged since the last stable connection. */
  readonly reasons: Set<string>;
}

/** Creates the state of a disconnected peer. */
export function createPeer({ node, addresses }: PeerAddress, probe: PathProbe, now: number): Peer {
  const paths = new PeerPaths(addresses);
  return {
    node,
    paths,
    quality: new PathQuality(paths),
    link: null,
    spares: new Map(),
    wanted: false,
    triesNextAddress: false,
    probe,
    probedAt: now,
    mtuProbes: createMtuProbes(addresses),
    lost: null,
    openedAt: 0,
    reasons: new Set(),
  };
}

/** Changes the name or the addresses of a peer. An open link is kept if the name is unchanged. */
export function movePeer(peer: Peer, { node, addresses }: PeerAddress): void {
  if (peer.triesNextAddress || peer.link !== null && !(peer.link.open && peer.node === node)) {
    peer.link?.close();
    peer.link = null;
    peer.triesNextAddress = false;
    peer.lost = "the node or address of the other replica changed in the configuration";
  }
  peer.probe.stop();
  for (const mtuProbe of peer.mtuProbes.values()) mtuProbe.close();
  peer.node = node;
  peer.paths = new PeerPaths(addresses, peer.paths.current);
  peer.mtuProbes = createMtuProbes(addresses);
  resetQuality(peer);
}

/** Forgets which paths are slow or lossy. */
export function resetQuality(peer: Peer): void {
  peer.quality.stop();
  peer.quality = new PathQuality(peer.paths);
}

/** Orders the addresses for a round of connection attempts. */
export function beginAttempts({ paths, spares, quality }: Peer, now: number): void {
  paths.begin(
    now,
    (to) => spares.get(to)?.hasAnswered === true,
    (index) => quality.judge.penaltyOf(index),
  );
}

/** Closes the spare connections, except for one that has become the current link. */
export function closeSpares({ spares, link }: Peer): void {
  for (const spare of spares.values()) if (spare !== link) spare.close();
  spares.clear();
}

function createMtuProbes(addresses: readonly ReplicationAddress[]): Peer["mtuProbes"] {
  return new Map(addresses.map((address) => [address, new MtuProbe(address.host)]));
}

/** Adds the state of the link to the volume's report of a peer. Only the Primary probes the MTU. */
export function withLinkState(report: PeerReport, entry: Peer, { role }: VolumeReport): PeerReport {
  const protection = entry.link?.protection;
  const mtuProbe = role === "Primary" ? entry.mtuProbes.get(entry.paths.current) : undefined;
  return {
    ...report,
    ...(protection && { protection }),
    ...(mtuProbe?.hasMismatch && { path: mtuProbe.text }),
  };
}
