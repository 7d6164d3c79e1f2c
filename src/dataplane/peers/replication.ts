/** Manages the outgoing, incoming and established replication links of a volume. */
import { errorMessage } from "../../base/errors.ts";
import { MAX_NODES, type ReplicationAddress } from "../../config/types.ts";
import type { Engine } from "../../os/io/engine.ts";
import { ERRNO, errnoText } from "../../os/errno.ts";
import { Slab } from "../../os/memory.ts";
import { encodeInetSockaddr, localEndpoint, tuneTcp } from "../../os/net/sockets.ts";
import type { LinkProtection } from "../../protocol/link_protection.ts";
import type { DegradedPath } from "../../protocol/slow_parts.ts";
import type { VolumeReport } from "../../volume/types.ts";
import { type LinkKeys, type LinkNames, TRIAL_PREFIX } from "../../wire/link_auth.ts";
import type { ControlMessage } from "../../wire/link_frames.ts";
import { type ProtectionSettings, requestsDiffer } from "../../wire/link_protection.ts";
import type { DataHeader } from "../../wire/replication.ts";
import type { PeerAddress } from "../control/messages.ts";
import type { BufferPool } from "../memory/buffers.ts";
import type { Completion, Operations } from "../memory/operations.ts";
import type { ReplicationEvents } from "./link_events.ts";
import { type OpenSocket, socketsFrom } from "./outgoing_socket.ts";
import { PathProbe } from "./path_probe.ts";
import { TRIAL_MS } from "./path_quality.ts";
import { answerTrial, PathTrial } from "./path_trial.ts";
import { handleStall, type PathHost, watchPaths, watchQuality } from "./path_watch.ts";
import {
  beginAttempts,
  closeSpares,
  createPeer,
  movePeer,
  type Peer,
  resetQuality,
  withLinkState,
} from "./peer.ts";
import { RefusalLog } from "./refusal_log.ts";
import { LINK_BYTES, ReplicaLink, type ReplicationHost } from "./replica_link.ts";
import { RELAY_PREFIX } from "../../wire/attachment_frames.ts";
import { linkKeys, linkNames, type ReplicationSettings } from "./settings.ts";

/** The maximum number of connections, including those that are closing or not yet authenticated. */
const MAX_LINKS = 16;
/** The number of link slots that are kept free for new connections. */
const FREE_SLOTS = 4;
/** The time limit for connecting and authenticating, in milliseconds. */
const HANDSHAKE_TIMEOUT_MS = 5000;
/** A prepared connection expires before the peer would stop waiting for its handshake. */
const SPARE_LIFETIME_MS = HANDSHAKE_TIMEOUT_MS - 1000;
/**
 * The TCP segment size for a path that drops long packets. It fits the minimum IPv6 MTU of 1280
 * bytes (RFC 8200).
 */
const SHORT_SEGMENT = 1220;
/**
 * A connection that lasts this many milliseconds counts as stable, so its loss is logged even if
 * the reason is not new.
 */
const STABLE_AFTER_MS = 10_000;

/** All links of one volume. */
export class Replication implements Completion, ReplicationHost, PathHost {
  readonly engine: Engine;
  readonly operations: Operations;
  readonly pool: BufferPool;
  keys: LinkKeys;
  names: LinkNames;
  readonly #events: ReplicationEvents;
  #settings: ReplicationSettings;
  readonly #slab: Slab;
  readonly #links: (ReplicaLink | null)[];
  readonly #peers: Peer[];
  readonly #starved = new Set<ReplicaLink>();
  readonly #listeners: number[];
  /** For each listener, whether an accept is outstanding. */
  readonly #accepting: boolean[];
  readonly #open: OpenSocket;
  readonly #refusals = new RefusalLog();
  #now: number;

  constructor(
    plane: ReplicationEvents & Pick<ReplicationHost, "engine" | "operations" | "pool">,
    settings: ReplicationSettings,
    now: number,
  ) {
    this.engine = plane.engine;
    this.operations = plane.operations;
    this.pool = plane.pool;
    this.keys = settings.keys;
    this.#links = new Array(MAX_LINKS + (settings.relay ? 2 * MAX_NODES : 0)).fill(null);
    this.#slab = Slab.allocate(this.#links.length * LINK_BYTES);
    this.names = linkNames(settings);
    this.#settings = settings;
    this.#events = plane;
    this.#now = now;
    const open = this.#open = socketsFrom(settings.listeners);
    this.#peers = settings.peers.map((peer) => createPeer(peer, new PathProbe(plane, open), now));
    this.#listeners = [...settings.listeners];
    this.#accepting = this.#listeners.map(() => false);
  }

  /** The port of the first listener. */
  get port(): number {
    return localEndpoint(this.#listeners[0]!)!.port;
  }

  /**
   * Replaces the cluster keys, given in hexadecimal by id. If a key was removed, all links are
   * closed, because they may have been authenticated with it.
   */
  useKeys(active: number, keys: Readonly<Record<string, string>>): void {
    const isRevoked = [...this.keys.keys.keys()].some((id) => !Object.hasOwn(keys, id));
    this.keys = linkKeys(active, keys);
    if (isRevoked) this.#reconnect("a cluster key was removed");
  }

  /** Changes the protection that this end requests, which takes a new handshake on every link. */
  useProtection({ encrypt, authenticate }: ProtectionSettings): void {
    const before = this.names;
    this.names = { ...before, encrypt, authenticate };
    if (requestsDiffer(before, this.names)) this.#reconnect("encrypt or authenticate has changed");
  }

  #reconnect(cause: string): void {
    for (const link of this.#links) {
      const wasOpen = link?.open ?? false;
      link?.close();
      link?.listener.failed(link, `${cause}, so the link reconnects`, wasOpen);
    }
  }

  /** How the link to a peer is protected, if it is open. */
  protectionOf(peer: number): LinkProtection | undefined {
    return this.#peers[peer]!.link?.protection;
  }

  /** Changes the name or the addresses of a peer. */
  usePeer(peer: number, place: PeerAddress): void {
    movePeer(this.#peers[peer]!, place);
    this.names = { ...this.names, peers: this.#peers.map(({ node }) => node) };
    // Close the links that are still authenticating, because they would accept the former peer.
    for (const link of this.#links) if (link !== null && !link.open) link.close();
  }

  /** Starts accepting connections. */
  listen(): void {
    this.#listeners.forEach((_, index) => this.#accept(index));
  }

  /** Connects to all addresses of each peer, so that a `dial` soon afterwards needs no round trip. */
  prepare(now: number): void {
    this.#now = now;
    for (const [peer, entry] of this.#peers.entries()) {
      closeSpares(entry);
      for (const address of entry.paths.all) {
        if (this.#freeSlots <= FREE_SLOTS) return;
        try {
          const link = this.#connectTo(peer, address, SPARE_LIFETIME_MS);
          link.prepare();
          entry.spares.set(address, link);
        } catch {
          // `dial` tries this address again, and reports the error.
        }
      }
    }
  }

  /** See `VolumeIo.dial`. Each address is tried once, and the volume decides when to retry. */
  dial(peer: number): void {
    const entry = this.#peers[peer]!;
    this.hangUp(peer);
    entry.wanted = true;
  }

  /** See `VolumeIo.hangUp`. */
  hangUp(peer: number): void {
    const entry = this.#peers[peer]!;
    entry.wanted = false;
    entry.triesNextAddress = false;
    entry.lost = null;
    // The volume closes a link that does not respond, so prefer another address for the next
    // attempt.
    if (entry.link?.open && entry.link.initiator) handleStall(entry, entry.link, this);
    entry.link?.close();
    entry.link = null;
  }

  /**
   * See `VolumeIo.sendData`. Without a connection, the frame is dropped, and the volume will
   * receive `disconnected`.
   */
  sendData(peer: number, header: DataHeader, buffer: number, at: number, head: Uint8Array): void {
    this.#peers[peer]!.link?.sendData(header, buffer, at, head);
  }

  /** See `VolumeIo.sendControl`. */
  sendControl(peer: number, message: ControlMessage): void {
    this.#peers[peer]?.link?.sendControl(message);
  }

  /** Adds the protection of each link, and any detected MTU mismatch, to a volume's report. */
  withLinkStates(report: VolumeReport): VolumeReport {
    const peers = report.peers.map((peer, at) => withLinkState(peer, this.#peers[at]!, report));
    return { ...report, peers };
  }

  get measuresPaths(): boolean {
    return !this.names.node.startsWith(RELAY_PREFIX);
  }

  /** The paths that have proved slow or lossy. */
  get degradedPaths(): DegradedPath[] {
    return this.#peers.flatMap(({ node, quality }) => quality.degradedPaths(node));
  }

  /** Forgets the `degradedPaths`. */
  forgetQuality(): void {
    this.#peers.forEach(resetQuality);
  }

  /** Resumes the links that were waiting for a buffer. */
  bufferFree(): void {
    if (this.#starved.size === 0) return;
    for (const link of this.#starved) {
      this.#starved.delete(link);
      link.retry();
    }
  }

  /**
   * Times out handshakes, reports lost links and starts requested connections. Called in each
   * iteration of the event loop.
   */
  attend(now: number): void {
    this.#now = now;
    for (const link of this.#links) {
      if (link === null || link.open || now < link.deadline) continue;
      const address = link.initiator ? this.#peers[link.peer]!.paths.text : "the peer";
      link.close();
      this.failed(link, `${address} did not answer in time`, false);
    }
    for (let peer = 0; peer < this.#peers.length; peer++) {
      const entry = this.#peers[peer]!;
      if (entry.lost !== null) {
        const why = entry.lost;
        entry.lost = null;
        this.#events.disconnected(peer, why);
      }
      if (entry.wanted) beginAttempts(entry, now);
      if (entry.wanted || entry.triesNextAddress) this.#connect(peer, entry);
    }
  }

  /** Sends the queued frames. Called in each iteration of the event loop. */
  flush(): void {
    for (const { link } of this.#peers) link?.flush();
  }

  /** Probes for better addresses and retries failed accepts. Called periodically. */
  tick(): void {
    for (const [peer, entry] of this.#peers.entries()) {
      watchPaths(entry, this, this.#events);
      if (this.measuresPaths) watchQuality(entry, this.#now, (to) => this.#startTrial(peer, to));
    }
    this.#listeners.forEach((fd, index) => {
      if (fd >= 0 && !this.#accepting[index]) this.#accept(index);
    });
  }

  /** Closes all listeners, probes and links. */
  close(): void {
    this.#listeners.forEach((fd, index) => {
      if (fd >= 0) this.engine.close(fd);
      this.#listeners[index] = -1;
    });
    for (const entry of this.#peers) {
      entry.wanted = false;
      entry.probe.stop();
      for (const mtuProbe of entry.mtuProbes.values()) mtuProbe.close();
    }
    for (const link of this.#links) link?.close();
  }

  /** Frees the memory. No operation may be outstanding. */
  free(): void {
    this.#slab.free();
  }

  // Handles the completion of an accept.

  completed(index: number, result: number): void {
    this.#accepting[index] = false;
    const open = this.#listeners[index]! >= 0;
    if (result >= 0) {
      this.#admit(result, open);
      if (open) this.#accept(index);
    } else if (open) {
      const text = `cannot accept a replication connection: ${errnoText(result)}`;
      this.#events.note("warning", "link-accept", text, "");
    }
  }

  // The methods below implement `LinkHost`.

  opened(link: ReplicaLink): void {
    if (link.name.startsWith(RELAY_PREFIX)) return this.#settings.relay!(link);
    if (link.name.startsWith(TRIAL_PREFIX)) return answerTrial(link, this.pool);
    const entry = this.#peers[link.peer]!;
    if (link.isTrial) return entry.quality.opened(link);
    entry.openedAt = this.#now;
    if (link.initiator) {
      entry.probedAt = this.#now;
      if (entry.paths.count > 1) {
        const text = `the replication link to ${entry.node} uses ${entry.paths.text}`;
        this.#events.note("info", "link-path", text, entry.node);
      }
      return this.#events.connected(link.peer);
    }
    entry.triesNextAddress = false;
    entry.wanted = false;
    entry.lost = null;
    entry.link?.close();
    entry.link = link;
    this.#events.accepted(link.peer);
  }

  failed(link: ReplicaLink, why: string, wasOpen: boolean, errno = 0): void {
    const entry = link.peer < 0 ? undefined : this.#peers[link.peer];
    if (entry === undefined || entry.link !== link) {
      if (!link.initiator) this.#refusals.add(why, this.#events);
      return;
    }
    entry.link = null;
    const { node, paths } = entry;
    // A peer without a disk is redialled every second, so warn only once about each reason.
    if (this.#now - entry.openedAt >= STABLE_AFTER_MS) entry.reasons.clear();
    const level = wasOpen && !entry.reasons.has(why) ? "warning" : "debug";
    if (wasOpen) entry.reasons.add(why);
    const text = link.initiator
      ? `the replication link to ${node} (${paths.text}) is down: ${why}`
      : `the replication link from ${node} is down: ${why}`;
    this.#events.note(level, "link-lost", text, node);
    // If the peer closed the connection itself, the address is reachable and is not penalized.
    if (link.initiator && (!wasOpen || errno === ERRNO.ETIMEDOUT)) paths.recordFailure(this.#now);
    if (link.initiator && !wasOpen && paths.hasNext) entry.triesNextAddress = true;
    else entry.lost = why;
  }

  removed(link: ReplicaLink): void {
    this.#links[link.index] = null;
    this.#starved.delete(link);
  }

  starved(link: ReplicaLink): void {
    this.#starved.add(link);
  }

  frame(peer: number, header: DataHeader, buffer: number, head: Uint8Array): void {
    this.#events.frame(peer, header, buffer, head);
  }

  control(peer: number, message: ControlMessage): void {
    this.#events.control(peer, message);
  }

  errorText(result: number): string {
    return errnoText(result);
  }

  #accept(index: number): void {
    this.#accepting[index] = true;
    this.engine.accept(this.#listeners[index]!, this.operations.begin(this, index));
  }

  #admit(fd: number, listening: boolean): void {
    const index = this.#links.indexOf(null);
    if (index < 0 || !listening) return this.engine.close(fd);
    try {
      tuneTcp(fd, this.tuning);
    } catch {
      // The other end has already closed the connection.
      return this.engine.close(fd);
    }
    this.#make(index, fd, -1, HANDSHAKE_TIMEOUT_MS).begin();
    this.#keepSlotsFree();
  }

  /**
   * Closes the oldest unauthenticated connection when slots run short, so that idle connections
   * cannot lock the peer out.
   */
  #keepSlotsFree(): void {
    if (this.#freeSlots >= FREE_SLOTS) return;
    const unproven = this.#links.filter((link) => link !== null && !link.initiator && !link.open);
    const [oldest] = unproven.sort((one, other) => one!.deadline - other!.deadline);
    oldest?.close();
  }

  get #freeSlots(): number {
    return this.#links.filter((link) => link === null).length;
  }

  #connect(peer: number, entry: Peer): void {
    // Try again in a later iteration, when closing links have freed their slots.
    if (this.#freeSlots === 0) return;
    entry.wanted = false;
    entry.triesNextAddress = false;
    const address = entry.paths.next()!;
    const spare = entry.spares.get(address);
    entry.link = spare?.isPrepared ? spare : null;
    closeSpares(entry);
    if (entry.link !== null) return entry.link.establish();
    // Divide the time so that all addresses are tried within the volume's timeout.
    const timeout = Math.min(
      HANDSHAKE_TIMEOUT_MS,
      entry.paths.count > 1 ? this.#settings.timeout / (entry.paths.count + 1) : Infinity,
    );
    try {
      entry.link = this.#connectTo(peer, address, timeout);
    } catch (error) {
      entry.paths.recordFailure(this.#now);
      if (entry.paths.hasNext) entry.triesNextAddress = true;
      else entry.lost = errorMessage(error);
    }
  }

  #startTrial(peer: number, address: ReplicationAddress): PathTrial | null {
    if (this.#freeSlots <= FREE_SLOTS) return null;
    try {
      return new PathTrial(this.#connectTo(peer, address, TRIAL_MS), this.pool);
    } catch {
      // An address for which no socket can be created counts as unreachable.
      return null;
    }
  }

  /** Needs a free slot. Throws if no socket can be created. */
  #connectTo(peer: number, address: ReplicationAddress, timeout: number): ReplicaLink {
    const sockaddr = encodeInetSockaddr(address.host, address.port);
    const { hasMismatch } = this.#peers[peer]!.mtuProbes.get(address)!;
    const short = hasMismatch && { segment: SHORT_SEGMENT };
    const socket = this.#open(address.host, sockaddr, { ...this.tuning, ...short });
    const link = this.#make(this.#links.indexOf(null), socket, peer, timeout);
    link.connect(sockaddr, `TCP port ${address.port} of ${address.host}`);
    return link;
  }

  #make(index: number, fd: number, peer: number, timeout: number): ReplicaLink {
    const deadline = this.#now + timeout;
    const link = new ReplicaLink(this, index, fd, this.#slab, index * LINK_BYTES, peer, deadline);
    this.#links[index] = link;
    return link;
  }

  /** Applies a new timeout, also to the connections that are open. */
  useTimeout(timeout: number): void {
    if (timeout === this.#settings.timeout) return;
    this.#settings = { ...this.#settings, timeout };
    for (const link of this.#links) if (link?.open) link.tune(this.tuning);
    this.#peers.forEach(closeSpares);
  }

  get now(): number {
    return this.#now;
  }

  get tuning(): PathHost["tuning"] {
    return { userTimeout: this.#settings.timeout, keepalive: this.#settings.timeout };
  }
}
