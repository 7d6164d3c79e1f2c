/**
 * The server side of all attachments, which runs in the thread of a shared volume's Primary.
 *
 * The volume carries out overlapping requests in the order of their submission. To keep an old write
 * from landing on a newer one, it is therefore enough to submit nothing more from a connection once its
 * node has connected again or its epoch has ended.
 */
import type { Roster, Ticket } from "../protocol/shared.ts";
import { ESHUTDOWN } from "../volume/context.ts";
import { type BufferHandle, RequestKind, type VolumeReport } from "../volume/types.ts";
import { ATTACHED_SESSION } from "../wire/attachment_frames.ts";
import type { ControlMessage } from "../wire/link_frames.ts";
import { type DataHeader, FLAG_FUA, FrameHeader } from "../wire/replication.ts";
import { type AdmissionIo, FIRST_ATTACHED_REQUEST, judge } from "./admission_types.ts";
import type { RelayRequest } from "./backlog.ts";
import { Presence } from "./presence.ts";
import type { ReadPermit } from "./read_permit.ts";
import {
  answerFrame,
  type AttachmentSettings,
  type AttachmentStatus,
  changesData,
  noteAbout,
  REQUEST_FRAMES,
  WINDOW,
} from "./types.ts";

interface Connection<Link> {
  readonly link: Link;
  readonly node: string;
  state: "new" | "waiting" | "admitted" | "evicted" | "closed";
  ticket: Ticket | null;
  /** The volume size in the last ATTACHED that was sent on this connection. */
  size: number;
  /** Whether a PING has shown that the requests which the relay had to resend have arrived. */
  isProven: boolean;
  /** The number of unanswered requests from this connection. */
  requests: number;
}

interface Forwarded<Link> extends RelayRequest {
  readonly from: Connection<Link>;
  readonly seq: number;
  id: number;
  buffer: BufferHandle;
}

/** The part of a volume's report that matters to attachments. */
export type ServedState = Pick<
  VolumeReport,
  "role" | "epoch" | "size" | "frozen" | "continuity" | "disk" | "store" | "integrity"
>;

/** Each turn of the data plane calls `tick`, then passes its events, and then calls `turn`. */
export class Admission<Link> {
  /** The permit of this node's relay. It must be set before the first request, if at all. */
  permit: ReadPermit | null = null;
  readonly #io: AdmissionIo<Link>;
  #settings: AttachmentSettings;
  readonly #header = new FrameHeader();
  readonly #connections = new Map<Link, Connection<Link>>();
  readonly #presence: Presence;
  #queue: Forwarded<Link>[] = [];
  readonly #submitted = new Map<number, Forwarded<Link>>();
  readonly #freeIds: number[] = [];
  /** Null unless the replica is a Primary that serves attachments. */
  #volume: ServedState | null = null;
  /** The last epoch in which the volume has refused a request because it was being demoted. */
  #endedEpoch = 0;
  /** Like `#endedEpoch`, but also counts the requests of connections that have ended. */
  #unreadableEpoch = 0;
  #newest: Roster | null = null;
  /** The epoch in which this node's relay may read the replica itself, or 0. */
  #localEpoch = 0;
  #mustReview = false;
  #now = 0;
  /** The time since which requests have been held, and whether the pause has been reported. */
  #pause: { readonly since: number; isReported: boolean } | null = null;

  constructor(io: AdmissionIo<Link>, settings: AttachmentSettings) {
    this.#io = io;
    this.#settings = settings;
    this.#presence = new Presence(settings.unresponsiveAfter);
  }

  /** Applies new settings. */
  tune(settings: AttachmentSettings): void {
    this.#settings = settings;
    this.#presence.limit = settings.unresponsiveAfter;
  }

  /** Sets the time in milliseconds. */
  tick(now: number): void {
    this.#now = now;
  }

  /** The state of the replica has changed. */
  follow(state: ServedState): void {
    const serves = state.role === "Primary" && state.continuity !== undefined &&
      state.epoch > this.#endedEpoch;
    if (!serves || state.epoch !== this.#volume?.epoch) this.#endEpoch();
    this.#volume = serves ? state : null;
    if (!this.#isReadable) this.permit?.revoke();
    this.#mustReview = true;
  }

  /** Receives the cluster core's newest records of the groups that use the volume. */
  roster(roster: Roster): void {
    this.#newest = roster;
    this.#mustReview = true;
  }

  /** The relay of a node has connected and authenticated itself. */
  accepted(link: Link, node: string): void {
    const unused = { ticket: null, size: 0, isProven: false, requests: 0 };
    this.#connections.set(link, { link, node, state: "new", ...unused });
  }

  /** A connection has ended. */
  disconnected(link: Link): void {
    const connection = this.#connections.get(link);
    if (connection !== undefined) this.#close(connection);
  }

  /** Handles a control message. */
  control(link: Link, message: ControlMessage): void {
    const from = this.#connections.get(link)!;
    if (message.type === "PING") {
      from.isProven ||= message.session === ATTACHED_SESSION;
      this.#hear(from);
      if (this.#volume === null) return;
      const writers = message.question === undefined ? null : this.#writers();
      this.#io.sendControl(link, { ...message, type: "PONG", ...(writers && { writers }) });
    } else if (message.type === "ATTACH" && from.state === "new") {
      for (const other of this.#connections.values()) {
        if (other.node === from.node && other.state !== "new") this.#close(other);
      }
      from.state = "waiting";
      from.ticket = message.ticket;
      this.#mustReview = true;
    } else this.#close(from);
  }

  /** Handles a data frame, and takes over its buffer. */
  frame(link: Link, header: DataHeader, buffer: BufferHandle): void {
    const from = this.#connections.get(link)!;
    const { seq, offset, length, flags } = header;
    const kind: RequestKind = REQUEST_FRAMES.indexOf(header.kind);
    const isAllowed = kind >= 0 && (from.ticket !== null || !changesData(kind));
    if (from.state !== "admitted" || !isAllowed || from.requests >= WINDOW.requests) {
      if (buffer >= 0) this.#io.release(buffer);
      if (from.state !== "evicted") this.#close(from);
      return;
    }
    this.#hear(from);
    from.requests++;
    const fua = (flags & FLAG_FUA) !== 0;
    this.#queue.push({ id: -1, kind, offset, length, fua, buffer, from, seq });
  }

  /** Handles the volume's answer to a forwarded request. */
  answer(id: number, errno: number): void {
    const request = this.#submitted.get(id)!;
    const { from, kind, seq, offset, length, buffer } = request;
    this.#submitted.delete(id);
    this.#freeIds.push(id);
    from.requests--;
    if (errno === ESHUTDOWN) {
      // The demotion may have abandoned a write that only this replica has.
      this.#unreadableEpoch = this.#volume?.epoch ?? 0;
      this.permit?.revoke();
    }
    if (changesData(kind)) this.permit?.endWrite(request);
    if (from.state !== "admitted") this.#mustReview = true;
    else if (errno === ESHUTDOWN) {
      this.#endedEpoch = this.#volume!.epoch;
      this.#endEpoch();
    } else if (errno !== 0) this.#io.sendControl(from.link, { type: "FAILED", seq, errno });
    else {
      const bytes = kind === RequestKind.Read ? length : 0;
      this.#header.of(answerFrame(kind), ATTACHED_SESSION, seq, bytes && offset, bytes);
      this.#io.sendData(from.link, this.#header, buffer);
    }
    if (buffer >= 0) this.#io.release(buffer);
  }

  /**
   * See `VolumeIo.replaceBuffer`. `replace` returns the buffer that takes the place of the given
   * one.
   */
  replaceBuffer(id: number, replace: (buffer: BufferHandle) => BufferHandle): BufferHandle {
    const request = this.#submitted.get(id)!;
    const buffer = replace(request.buffer);
    if (buffer < 0) return buffer;
    this.#io.release(request.buffer);
    return request.buffer = buffer;
  }

  /**
   * Acts on everything that has happened since `tick`. It must not be called from within the
   * volume.
   */
  turn(): void {
    if (this.#mustReview) this.#review();
    if (!this.#presence.isComplete(this.#now)) return this.#hold();
    const wasReported = this.#pause?.isReported;
    this.#pause = null;
    if (wasReported) this.#report();
    while (this.#queue.length > 0) {
      const request = this.#queue[0]!;
      if (request.kind === RequestKind.Read) {
        request.buffer = this.#io.acquire(request.length);
        // A local read must not overtake the heartbeat of an instance that waits in the queue.
        if (request.buffer < 0) return this.permit?.revoke();
      }
      this.#queue.shift();
      request.id = this.#freeIds.pop() ?? FIRST_ATTACHED_REQUEST + this.#submitted.size;
      this.#submitted.set(request.id, request);
      if (changesData(request.kind)) this.permit?.beginWrite(request);
      this.#io.submit(request);
    }
    this.#renewPermit();
  }

  #renewPermit(): void {
    if (this.#localEpoch === 0 || !this.#isReadable) return this.permit?.revoke();
    const until = this.#presence.completeUntil(this.#now);
    this.permit?.grant(this.#volume!.epoch, this.#localEpoch, until);
  }

  /** Whether the volume reads from its local disk, which only forwarded requests change. */
  get #isReadable(): boolean {
    const volume = this.#volume;
    return volume?.disk === "UpToDate" && !volume.frozen && !volume.store?.rollingBack &&
      !volume.integrity?.lost.length && volume.epoch > this.#unreadableEpoch;
  }

  get #roster(): Roster | null {
    return this.#newest?.epoch === this.#volume?.epoch ? this.#newest : null;
  }

  /**
   * The nodes whose writes may still reach the volume. A Primary that is frozen or being demoted cannot
   * tell, because a successor may have an older roster.
   */
  #writers(): string[] | null {
    const [roster, { frozen, epoch }] = [this.#roster, this.#volume!];
    if (roster === null || frozen || epoch <= this.#unreadableEpoch) return null;
    const owners = roster.users.flatMap(({ owner }) => owner?.node ?? []);
    const writes = [...this.#submitted.values()].filter(({ kind }) => changesData(kind));
    return [...new Set([...owners, ...writes.map(({ from }) => from.node)])];
  }

  #review(): void {
    const roster = this.#roster;
    this.#presence.follow(roster?.users ?? []);
    for (const each of this.#connections.values()) {
      if (each.state !== "waiting" && each.state !== "admitted") continue;
      const outcome = roster === null ? "unknown" : judge(roster, each.node, each.ticket);
      if (outcome === "valid") this.#admit(each, this.#volume!);
      else if (outcome === "ended") {
        this.#exclude(each, "evicted");
        this.#io.sendControl(each.link, { type: "EVICTED" });
      } else if (each.state === "admitted") this.#close(each);
    }
    this.#mustReview = false;
    this.#report();
  }

  #admit(connection: Connection<Link>, { size, frozen, continuity }: ServedState): void {
    const { link, node, ticket, state } = connection;
    if (state === "waiting") {
      // Without this wait, each new connection to a stalled volume would occupy another window.
      if (this.#submitted.values().some(({ from }) => from.node === node)) return;
      // Admit no relay while the Primary is frozen, because it may already have a successor with a
      // different continuity.
      if (frozen) return;
      connection.state = "admitted";
      if (node === this.#settings.node) this.#localEpoch = ticket?.epoch ?? 0;
      if (ticket !== null) this.#presence.admitted(ticket.group, this.#now);
    }
    if (size === connection.size) return;
    connection.size = size;
    this.#io.sendControl(link, { type: "ATTACHED", size, continuity: continuity! });
  }

  #hear({ state, isProven, ticket }: Connection<Link>): void {
    if (state === "admitted" && isProven && ticket) this.#presence.heard(ticket.group, this.#now);
  }

  /** Every move of the Primary causes a short pause, so only a longer one is reported. */
  #hold(): void {
    this.permit?.revoke();
    const pause = this.#pause ??= { since: this.#now, isReported: false };
    if (pause.isReported || this.#now - pause.since < this.#settings.unresponsiveAfter) return;
    pause.isReported = true;
    const names = this.#roster!.users.map(({ group }) => group)
      .filter((group) => this.#presence.isMissing(group, this.#now)).join(", ");
    const text =
      `I/O is paused on all nodes until these instances respond or are evicted: ${names}`;
    this.#io.note(noteAbout(this.#settings, "warning", "attachment-awaited", text));
    this.#report();
  }

  #report(): void {
    const admitted = [...this.#connections.values()].filter(({ state }) => state === "admitted");
    const all: AttachmentStatus[] = [];
    for (const { group, owner, epoch, candidates } of this.#roster?.users ?? []) {
      if (owner !== null) {
        const isAwaited = this.#pause?.isReported && this.#presence.isMissing(group, this.#now);
        const isAdmitted = admitted.some(({ ticket }) => ticket?.group === group);
        const state = isAwaited ? "unresponsive" : isAdmitted ? "attached" : "connecting";
        all.push({ group, node: owner.node, epoch, state });
      }
      for (const { node, ticket } of admitted) {
        if (ticket !== null || node === owner?.node || !candidates.includes(node)) continue;
        all.push({ group, node, epoch: 0, state: "attached" });
      }
    }
    this.#io.report(all);
  }

  #endEpoch(): void {
    for (const each of this.#connections.values()) if (each.state === "admitted") this.#close(each);
    this.#volume = null;
    this.#presence.follow([]);
  }

  #close(connection: Connection<Link>): void {
    this.#exclude(connection, "closed");
    this.#connections.delete(connection.link);
    this.#io.hangUp(connection.link);
  }

  /**
   * Drops the queued requests of a connection, and keeps its later ones from reaching the volume.
   */
  #exclude(connection: Connection<Link>, next: "evicted" | "closed"): void {
    const { state, ticket } = connection;
    if (state === "admitted" && ticket !== null) this.#presence.lost(ticket.group);
    if (state === "admitted" && connection.node === this.#settings.node) this.#localEpoch = 0;
    this.permit?.revoke();
    connection.state = next;
    this.#mustReview = true;
    const dropped = this.#queue.filter(({ from }) => from === connection);
    this.#queue = this.#queue.filter((request) => !dropped.includes(request));
    for (const { buffer } of dropped) if (buffer >= 0) this.#io.release(buffer);
  }
}
