/** Manages the outgoing, incoming and established replication links of a volume. */
import { MAX_NODES, type ReplicationAddress } from "../../config/types.ts";
import type { Engine } from "../../os/io/engine.ts";
import { errnoText } from "../../os/errno.ts";
import { Slab } from "../../os/memory.ts";
import { encodeInetSockaddr, localEndpoint, tcpSocket, tuneTcp } from "../../os/net/sockets.ts";
import type { VolumeReport } from "../../volume/types.ts";
import type { LinkKeys, LinkNames } from "../../wire/link_auth.ts";
import type { ControlMessage } from "../../wire/link_frames.ts";
import type { DataHeader } from "../../wire/replication.ts";
import type { PeerAddress } from "../control/messages.ts";
import type { BufferPool } from "../memory/buffers.ts";
import type { Completion, Operations } from "../memory/operations.ts";
import type { ReplicationEvents } from "./link_events.ts";
import { PathProbe } from "./path_probe.ts";
import { createPeer, movePeer, type Peer } from "./peer.ts";
import { LINK_BYTES, ReplicaLink, type ReplicationHost } from "./replica_link.ts";
import { RELAY_PREFIX } from "../../wire/attachment_frames.ts";
import type { ReplicationSettings } from "./settings.ts";

/** Connections at a time, those that are ending and those that have not proved anything included. */
const MAX_LINKS = 16;
/** Of those so many are kept free for whoever comes next. */
const SPARE_LINKS = 4;
/** A connection and its challenge may take so long, milliseconds. */
const CHALLENGE_PATIENCE = 5000;
/** Bytes of a segment where long packets are lost: every network takes packets of 1280 bytes (RFC 8200). */
const SHORT_SEGMENT = 1220;
/** A connection that lasted so long was a good one: why it was lost is news, milliseconds. */
const CALM = 10_000;

/** All links of one volume. */
export class Replication implements Completion, ReplicationHost {
  readonly engine: Engine;
  readonly operations: Operations;
  readonly pool: BufferPool;
  keys: LinkKeys;
  names: LinkNames;
  readonly #events: ReplicationEvents;
  readonly #settings: ReplicationSettings;
  readonly #slab: Slab;
  readonly #links: (ReplicaLink | null)[];
  readonly #peers: Peer[];
  readonly #starved = new Set<ReplicaLink>();
  readonly #listeners: number[];
  /** By listener. */
  readonly #accepting: boolean[];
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
    this.names = {
      cluster: settings.cluster,
      node: settings.node,
      peers: settings.peers.map((peer) => peer.node),
      relays: settings.relay !== undefined,
      volumes: [settings.volume],
      encrypt: settings.encrypt,
      authenticate: settings.authenticate,
    };
    this.#settings = settings;
    this.#events = plane;
    this.#now = now;
    this.#peers = settings.peers.map((peer) => createPeer(peer, new PathProbe(plane), now));
    this.#listeners = [...settings.listeners];
    this.#accepting = this.#listeners.map(() => false);
  }

  /** The port that is bound. */
  get port(): number {
    return localEndpoint(this.#listeners[0]!)!.port;
  }

  /** Other keys, in hex by id: if one was removed, links end, since they may rest on it. */
  useKeys(active: number, keys: Readonly<Record<string, string>>): void {
    const bytes = Object.entries(keys).map(([id, hex]) =>
      [Number(id), Uint8Array.fromHex(hex)] as const
    );
    const isRevoked = [...this.keys.keys.keys()].some((id) => !Object.hasOwn(keys, id));
    this.keys = { active, keys: new Map(bytes) };
    for (const link of isRevoked ? this.#links : []) {
      const wasOpen = link?.open ?? false;
      link?.close();
      link?.listener.failed(link, "a cluster key was removed, so the link reconnects", wasOpen);
    }
  }

  /** A peer is another node from now on, or has other addresses. */
  usePeer(peer: number, place: PeerAddress): void {
    movePeer(this.#peers[peer]!, place);
    this.names = { ...this.names, peers: this.#peers.map(({ node }) => node) };
    // A challenge that is under way would still let the former node in.
    for (const link of this.#links) if (link !== null && !link.open) link.close();
  }

  /** Takes connections from now on. */
  listen(): void {
    this.#listeners.forEach((_, index) => this.#accept(index));
  }

  /** See `VolumeIo.dial`: once, without delay; when to try again is for the volume. */
  dial(peer: number): void {
    const entry = this.#peers[peer]!;
    this.hangUp(peer);
    entry.wanted = true;
  }

  /** See `VolumeIo.hangUp`. */
  hangUp(peer: number): void {
    const entry = this.#peers[peer]!;
    entry.wanted = false;
    entry.another = false;
    entry.lost = null;
    // Whoever hangs up and dials again has found the link wanting: another address may do better.
    if (entry.link?.open && entry.link.initiator) this.#stoodStill(entry, entry.link);
    entry.link?.close();
    entry.link = null;
  }

  /** See `VolumeIo.sendData`. Without a connection the frame is dropped: `disconnected` is on its way. */
  sendData(peer: number, header: DataHeader, buffer: number, at: number, head: Uint8Array): void {
    this.#peers[peer]!.link?.sendData(header, buffer, at, head);
  }

  /** See `VolumeIo.sendControl`. Without a link that speaks version `since` of the protocol nothing is sent. */
  sendControl(peer: number, message: ControlMessage, since = 0): void {
    const link = this.#peers[peer]?.link;
    if (link && link.version >= since) link.sendControl(message);
  }

  /** A report, with what is known of the ways to the peers. */
  described(report: VolumeReport): VolumeReport {
    if (report.role !== "Primary") return report;
    const peers = report.peers.map((peer, index) => {
      const { paths, widths } = this.#peers[index]!;
      const width = widths.get(paths.current)!;
      return width.narrow ? { ...peer, path: width.text } : peer;
    });
    return { ...report, peers };
  }

  /** A buffer became free. */
  bufferFree(): void {
    if (this.#starved.size === 0) return;
    for (const link of this.#starved) {
      this.#starved.delete(link);
      link.retry();
    }
  }

  /** Once a turn of the loop: connections are started, losses are told. */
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
      if (entry.wanted) entry.paths.begin(now);
      if (entry.wanted || entry.another) this.#connect(peer, entry);
    }
  }

  /** Once a turn of the loop: frames leave. */
  flush(): void {
    for (const { link } of this.#peers) link?.flush();
  }

  /** Now and then: looks for better addresses, listens again after a failed accept. */
  tick(): void {
    for (const entry of this.#peers) {
      this.#measure(entry);
      const { link, paths, probe, probedAt } = entry;
      if (probe.running) probe.tick(this.#now);
      else if (link === null || !link.open || !link.initiator) continue;
      else if (link.stalled) this.#probe(entry, link, paths.all);
      else if (paths.better !== null && this.#now - probedAt >= paths.pause) {
        this.#probe(entry, link, [paths.better]);
      }
    }
    this.#listeners.forEach((fd, index) => {
      if (fd >= 0 && !this.#accepting[index]) this.#accept(index);
    });
  }

  /** Ends everything. */
  close(): void {
    this.#listeners.forEach((fd, index) => {
      if (fd >= 0) this.engine.close(fd);
      this.#listeners[index] = -1;
    });
    for (const entry of this.#peers) {
      entry.wanted = false;
      entry.probe.stop();
      for (const width of entry.widths.values()) width.close();
    }
    for (const link of this.#links) link?.close();
  }

  /** Gives the memory back; only when nothing is pending. */
  free(): void {
    this.#slab.free();
  }

  // The listener.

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

  // What links call.

  opened(link: ReplicaLink): void {
    if (link.name.startsWith(RELAY_PREFIX)) return this.#settings.relay!(link);
    const entry = this.#peers[link.peer]!;
    entry.openedAt = this.#now;
    if (link.initiator) {
      entry.probedAt = this.#now;
      if (entry.paths.count > 1) {
        const text = `the replication link to ${entry.node} uses ${entry.paths.text}`;
        this.#events.note("info", "link-path", text, entry.node);
      }
      return this.#events.connected(link.peer, link.version);
    }
    entry.another = false;
    entry.wanted = false;
    entry.lost = null;
    entry.link?.close();
    entry.link = link;
    this.#events.accepted(link.peer);
  }

  failed(link: ReplicaLink, why: string, wasOpen: boolean): void {
    const entry = link.peer < 0 ? undefined : this.#peers[link.peer];
    if (entry === undefined || entry.link !== link) {
      return this.#events.note("debug", "link-refused", `refused a connection: ${why}`, "");
    }
    entry.link = null;
    const { node, paths } = entry;
    // A peer whose disk is away is called again every second: that is told once.
    if (this.#now - entry.openedAt >= CALM) entry.reasons.clear();
    const level = wasOpen && !entry.reasons.has(why) ? "warning" : "debug";
    if (wasOpen) entry.reasons.add(why);
    const text = link.initiator
      ? `the replication link to ${node} (${paths.text}) is down: ${why}`
      : `the replication link from ${node} is down: ${why}`;
    this.#events.note(level, "link-lost", text, node);
    // A peer that ends a connection is there: what it was made over is good.
    if (link.initiator && (!wasOpen || why.includes("ETIMEDOUT"))) paths.troubled(this.#now);
    if (link.initiator && !wasOpen && paths.hasNext) entry.another = true;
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
      tuneTcp(fd, this.#tuning());
    } catch {
      // The other end has hung up already.
      return this.engine.close(fd);
    }
    this.#make(index, fd, -1, CHALLENGE_PATIENCE).begin();
    this.#keepRoom();
  }

  /** Strangers who say nothing keep no replica out: whoever has proved nothing for longest makes room. */
  #keepRoom(): void {
    if (this.#links.filter((link) => link === null).length >= SPARE_LINKS) return;
    const unproven = this.#links.filter((link) => link !== null && !link.initiator && !link.open);
    const [oldest] = unproven.sort((one, other) => one!.deadline - other!.deadline);
    oldest?.close();
  }

  #connect(peer: number, entry: Peer): void {
    const index = this.#links.indexOf(null);
    // Those that are ending make room; they do so soon.
    if (index < 0) return;
    entry.wanted = false;
    entry.another = false;
    const address = entry.paths.next()!;
    // All addresses have their turn before the volume loses patience.
    const patience = Math.min(
      CHALLENGE_PATIENCE,
      entry.paths.count > 1 ? this.#settings.timeout / (entry.paths.count + 1) : Infinity,
    );
    try {
      const sockaddr = encodeInetSockaddr(address.host, address.port);
      const short = entry.widths.get(address)!.narrow && { segment: SHORT_SEGMENT };
      const socket = tcpSocket(sockaddr, { ...this.#tuning(), ...short });
      const link = this.#make(index, socket, peer, patience);
      entry.link = link;
      link.connect(sockaddr);
    } catch (error) {
      entry.paths.troubled(this.#now);
      if (entry.paths.hasNext) entry.another = true;
      else entry.lost = error instanceof Error ? error.message : String(error);
    }
  }

  /**
   * If one of these addresses can be had, the link begins anew there. One that stands still would do so for
   * as long again when its cable is back: the kernel asks ever more rarely.
   */
  #probe(entry: Peer, link: ReplicaLink, addresses: readonly ReplicationAddress[]): void {
    const { paths, probe } = entry;
    const { stalled } = link;
    entry.probedAt = this.#now;
    probe.start(addresses, this.#tuning(), this.#now, (address) => {
      if (entry.link !== link || !link.open || (stalled && !link.stalled)) return;
      // Where it stood still it may do so again, though a greeting gets through: the others come first.
      if (!stalled || address !== paths.current) paths.answers(address);
      if (stalled) this.#stoodStill(entry, link);
      entry.link = null;
      link.close();
      const place = `${address.host}:${address.port}`;
      const why = stalled
        ? `the link stalled and is switching to ${place}`
        : `the link is returning to the preferred address ${place}, which is reachable again`;
      entry.lost = why;
    });
  }

  /** The connection over the current address carries nothing any more. */
  #stoodStill(entry: Peer, link: ReplicaLink): void {
    entry.paths.stoodStill(this.#now);
    // A peer whose disk hangs says at least that it is there.
    if (!link.isMute(this.#settings.timeout / 2)) return;
    entry.widths.get(entry.paths.current)!.ask(link.longestPacket);
  }

  /** Segments are as long as the path takes: a link that has others begins anew. */
  #measure(entry: Peer): void {
    for (const [address, width] of entry.widths) {
      if (!width.tick()) continue;
      const text = width.narrow ? width.text : `full-size packets reach ${address.host} again`;
      this.#events.note(width.narrow ? "warning" : "info", "link-width", text, entry.node);
      if (address !== entry.paths.current || !entry.link?.open || !entry.link.initiator) continue;
      entry.link.close();
      entry.link = null;
      entry.lost = "the link is reconnecting with a different packet size";
    }
  }

  #make(index: number, fd: number, peer: number, patience: number): ReplicaLink {
    const deadline = this.#now + patience;
    const link = new ReplicaLink(this, index, fd, this.#slab, index * LINK_BYTES, peer, deadline);
    this.#links[index] = link;
    return link;
  }

  #tuning(): { userTimeout: number; keepalive: number } {
    return { userTimeout: this.#settings.timeout, keepalive: this.#settings.timeout };
  }
}
