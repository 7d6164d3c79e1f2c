/** One NBD client connection: it parses requests, passes them to the volume and sends replies. */
import {
  NBD_CMD,
  NBD_CMD_FLAG,
  NBD_ERROR,
  type NbdError,
  nbdError,
  type NbdExport,
  type NbdNegotiated,
  type NbdRequest,
  NbdSession,
  type NbdSink,
  type NbdTarget,
  REPLY_BYTES,
  TlsStage,
} from "../../nbd/mod.ts";
import type { Slab } from "../../os/memory.ts";
import { endSending, hasHungUp, resetAtClose } from "../../os/net/sockets.ts";
import { RequestKind } from "../../volume/types.ts";
import { NEVER } from "./client_memory.ts";
import type { ConnectionHost } from "./connection_host.ts";
import { IncomingWrite } from "./incoming_write.ts";
import { MAX_RECORD_BYTES, ReplySender, senderBytes, type SendOwner } from "./reply_sender.ts";
import { RECEIVE_BYTES, type ReceiveOwner, RequestReceiver } from "./request_receiver.ts";
import {
  ClientShare,
  partOf,
  type RequestOwner,
  type RequestSlot,
  RequestSlots,
  SlotState,
  timeoutError,
  volumeRequest,
} from "./requests.ts";

/** The maximum number of concurrent requests of one client. */
export const CONNECTION_SLOTS = 128;
/** The time limit for the handshake, including TLS, in milliseconds. */
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** How long a graceful close waits for the client to disconnect, in milliseconds. */
const LINGER_TIMEOUT_MS = 2000;
/**
 * A client that reads no reply for this many milliseconds is disconnected if other clients are
 * waiting for memory.
 */
const SLOW_READER_TIMEOUT_MS = 20_000;

/** The space that each connection needs in the server's slab. */
export const CONNECTION_BYTES = RECEIVE_BYTES + senderBytes(CONNECTION_SLOTS);

export class NbdConnection implements NbdSink, SendOwner, ReceiveOwner, RequestOwner {
  /** The index in the server's table of connections. */
  readonly index: number;
  /** Maintained by `ClientMemory`. */
  readonly share = new ClientShare();
  /** Whether requests keep waiting beyond `freeze_limit`, as those of the kernel device do. */
  patient = false;
  readonly #server: ConnectionHost;
  #session: NbdSession;
  readonly #receiver: RequestReceiver;
  readonly #replies: ReplySender;
  readonly #slots = new RequestSlots(this, CONNECTION_SLOTS);
  readonly #incoming: IncomingWrite;
  /** Long requests whose next part must be submitted. */
  readonly #betweenParts: RequestSlot[] = [];
  /** Since when the next request has been waiting for a slot or a buffer, or Infinity. */
  #waitingSince = Infinity;
  /** How long a request may wait for a slot, a buffer or the volume, in milliseconds. */
  #timeout = Infinity;
  /** Whether the connection accepts no more requests, and closes after its last reply. */
  #draining = false;
  /** Whether the client has requested the disconnection. */
  #clientQuit = false;
  /**
   * Whether all replies have been sent, and input is discarded until the client closes the
   * connection.
   */
  #lingering = false;
  #closed = false;
  /** Whether STARTTLS was accepted, so that TLS starts once the reply has been sent. */
  #tlsDue = false;
  /**
   * Set if the client has selected another volume. It is handed over once the option replies have
   * been sent.
   */
  #passing: { readonly negotiated: NbdNegotiated; readonly reply: Uint8Array } | null = null;
  /** When the handshake or the graceful close began, in milliseconds. */
  #phaseSince: number;

  /** The connection uses {@linkcode CONNECTION_BYTES} bytes of the slab from offset `base`. */
  constructor(server: ConnectionHost, index: number, fd: number, slab: Slab, base: number) {
    this.#server = server;
    this.index = index;
    this.#receiver = new RequestReceiver(server, this, slab, base);
    this.#incoming = new IncomingWrite(server, this);
    this.#replies = new ReplySender(server, this, fd, slab, base + RECEIVE_BYTES);
    const tls = server.tls ? TlsStage.Required : TlsStage.None;
    this.#session = new NbdSession(server.exports, server.limits, this, tls);
    this.#phaseSince = server.stats.running;
  }

  /** Sends the NBD greeting and starts receiving. */
  start(): void {
    this.#session.start();
    this.#receive();
  }

  /** Starts in the transmission phase, after a handshake that was performed elsewhere. */
  startTransmission(negotiated: NbdNegotiated, reply: Uint8Array, rest: Uint8Array): void {
    this.#session = NbdSession.established(this.#server.exports, this, negotiated);
    this.established(negotiated, reply);
    this.#receiver.rest = rest;
    this.#receiver.consume(this.#session);
    this.#server.schedule(this);
  }

  /** Applies the new size of the export. */
  resize(entry: NbdExport): void {
    this.#session.resize(entry);
  }

  get closed(): boolean {
    return this.#closed;
  }

  // The methods below implement `NbdSink`.

  /** Sends handshake data. A client that lets the send ring fill up with it is disconnected. */
  send(bytes: Uint8Array): void {
    if (!this.#replies.handshake(bytes)) {
      return this.close("the client does not read the replies to its options");
    }
    this.#server.schedule(this);
  }

  startTls(): void {
    this.#tlsDue = true;
    this.#server.schedule(this);
  }

  established(negotiated: NbdNegotiated, reply: Uint8Array): boolean {
    if (!this.#server.serves(negotiated.export)) {
      this.#passing = { negotiated, reply };
      this.#server.schedule(this);
      return false;
    }
    this.#replies.style = negotiated.style;
    this.send(reply);
    if (this.#server.refusal !== NBD_ERROR.OK) this.refuse(this.#server.refusal);
    return true;
  }

  request(request: NbdRequest): boolean {
    const { type, flags, offset, length } = request;
    const keep = (flags & NBD_CMD_FLAG.NO_HOLE) !== 0;
    const mustBeFast = type === NBD_CMD.WRITE_ZEROES && (flags & NBD_CMD_FLAG.FAST_ZERO) !== 0;
    if (mustBeFast && !this.#server.zeroesFast(offset, length, keep)) {
      return this.reject(request, NBD_ERROR.ENOTSUP);
    }
    // A request that does not read its range still makes a short read, to check that this replica
    // may answer.
    const { gateBytes, memory } = this.#server;
    let part = length;
    let read = 0;
    let reply = REPLY_BYTES;
    let file = -1;
    if (type === NBD_CMD.READ) {
      file = this.#server.sendfileSource(offset, length);
      if (file < 0 && this.#replies.sendsChunks(flags)) part = partOf(offset, length, memory.own);
      read = file < 0 ? part : gateBytes;
    } else if (type === NBD_CMD.CACHE) {
      read = part = partOf(offset, length, memory.own);
    } else if (type === NBD_CMD.BLOCK_STATUS) {
      read = Math.min(length, gateBytes);
      reply = this.#session.negotiated!.contexts.length * MAX_RECORD_BYTES;
    }
    const kind = volumeRequest(type, keep);
    const slot = this.#acquireSlot(request, kind, read, reply);
    if (slot === null) return false;
    slot.file = file;
    slot.part = part;
    const ranged = type !== NBD_CMD.FLUSH;
    this.#submit(slot, ranged ? offset : 0, read || (ranged ? length : 0));
    return true;
  }

  write(request: NbdRequest, target: NbdTarget): boolean {
    const part = this.#incoming.firstPart(request);
    const slot = this.#acquireSlot(request, RequestKind.Write, part);
    if (slot === null) return false;
    this.#incoming.receive(slot, part, target);
    return true;
  }

  continueWrite(target: NbdTarget): boolean {
    const { failure } = this.#incoming;
    if (failure !== NBD_ERROR.OK) this.#session.refuseOffered(failure);
    const isTaken = failure === NBD_ERROR.OK && this.#incoming.receiveNext(target);
    if (isTaken) this.#waitingSince = Infinity;
    return isTaken;
  }

  writeReady(index: number): void {
    const slot = this.#slots.all[index]!;
    const refusal = this.patient ? NBD_ERROR.OK : this.#server.refusal;
    if (refusal !== NBD_ERROR.OK) {
      if (slot.isLast) this.#replies.reply(slot, refusal);
      else this.#incoming.fail(refusal);
      return this.release(slot);
    }
    if (slot.isLast) this.#incoming.end(slot);
    this.#submit(slot, slot.offset + slot.progress, slot.part);
  }

  reject(request: NbdRequest, error: NbdError): boolean {
    if (!this.#replies.hasRoom(REPLY_BYTES)) return false;
    // The next request must not inherit the waiting time of the rejected one.
    this.#waitingSince = Infinity;
    this.#replies.reply(request, error);
    this.#server.schedule(this);
    return true;
  }

  finish(): void {
    this.#draining = true;
    this.#clientQuit = true;
    this.#server.schedule(this);
  }

  drop(reason: string): void {
    this.close(reason);
  }

  // The methods below are called by the server.

  /** Handles the volume's answer to a request of this connection. */
  answered(slot: RequestSlot, errno: number): void {
    if (slot.state !== SlotState.Submitted) {
      throw new Error(`request slot ${slot.index} was answered in state ${slot.state}`);
    }
    if (this.#closed) return this.release(slot);
    if (errno === NBD_ERROR.ESHUTDOWN) {
      this.stop(false);
      return this.release(slot);
    }
    if (slot.type === NBD_CMD.CACHE && errno === 0 && !slot.isLast) {
      return this.#queueNextPart(slot);
    }
    if (this.#incoming.has(slot)) return this.#incoming.partWritten(slot, errno);
    const bytes = slot.type === NBD_CMD.BLOCK_STATUS ? 0 : slot.length;
    // Only the first part of a READ is timed, because later parts also wait for the client.
    if (slot.type !== NBD_CMD.READ || slot.progress === 0 || errno !== 0) {
      this.#server.stats.answered(slot.kind, slot.since, bytes, errno !== 0);
    }
    if (slot.type === NBD_CMD.READ && errno === 0) {
      slot.state = SlotState.Sending;
      return this.#replies.data(slot);
    }
    if (slot.type === NBD_CMD.BLOCK_STATUS && errno === 0) {
      this.#replies.status(slot, this.#session.negotiated!.contexts);
    } else this.#replies.reply(slot, nbdError(errno, slot.flags));
    this.release(slot);
    this.#server.schedule(this);
  }

  /** Fails all waiting and future requests with this error. OK resumes normal service. */
  refuse(error: NbdError): void {
    if (this.#closed || this.patient) return;
    if (!this.#draining) this.#session.refuse(error);
    if (error !== NBD_ERROR.OK) this.#expire(Infinity, error);
    this.#server.schedule(this);
  }

  /**
   * Enforces the timeouts. `isContended` means that other clients are waiting for memory, and
   * `limit` is the request timeout in milliseconds.
   */
  tick(isContended: boolean, limit: number): void {
    const now = this.#server.stats.running;
    this.#timeout = limit;
    this.#expire(now - limit);
    if (this.#closed) return;
    // A wait that the client causes by not reading its replies does not count towards the timeout.
    if (this.#replies.sends > 0 && this.#session.paused) this.#waitingSince = now;
    if (now - this.#waitingSince >= limit) this.#server.schedule(this);
    const since = now - this.#phaseSince;
    if (this.#lingering && since >= LINGER_TIMEOUT_MS) return this.close(null);
    const timeout = this.#draining ? LINGER_TIMEOUT_MS : HANDSHAKE_TIMEOUT_MS;
    if (this.negotiating && since >= timeout) {
      return this.close(`the handshake took more than ${timeout / 1000} s`);
    }
    if (!isContended || this.patient) return;
    const { sends, since: sending } = this.#replies;
    if (sends > 0 && now - sending >= SLOW_READER_TIMEOUT_MS) {
      this.close("the client does not read its replies, and other clients need the memory");
    }
  }

  /**
   * Sends the collected replies and resumes waiting requests. Called after
   * `ConnectionHost.schedule`.
   */
  turn(): void {
    if (this.#betweenParts.length > 0) this.#submitNextParts();
    if (this.#closed) return this.#finishIfIdle();
    this.#replies.flush();
    if (this.#tlsDue || this.#passing !== null) this.#handOver();
    // Drop the queued requests of a client that has disconnected. It may have resent them on a new
    // connection.
    if (this.#session.paused && hasHungUp(this.#replies.fd)) this.close(null);
    else if (this.#session.paused) {
      if (this.#session.resume()) {
        this.#server.memory.stopWaiting(this);
        this.#receiver.consume(this.#session);
      }
      this.#replies.flush();
    }
    this.#receive();
    this.#finishIfIdle();
  }

  /**
   * Starts a graceful close: accepts no more options or requests, and closes after the last reply.
   * On a `shared` socket, a client in its handshake stays, because it may select another volume.
   */
  stop(shared: boolean): void {
    if (this.#draining || shared && this.negotiating) return;
    this.#session.shutdown();
    this.#server.memory.stopWaiting(this);
    this.#draining = true;
    this.#phaseSince = this.#server.stats.running;
    this.#server.schedule(this);
  }

  /** Closes the connection immediately. Requests in progress finish without a reply. */
  close(reason: string | null): void {
    if (this.#closed) return;
    this.#closed = true;
    if (reason !== null) this.#server.dropped(this, reason);
    this.#replies.close();
    this.#server.memory.stopWaiting(this);
    this.#server.schedule(this);
  }

  /** Closes the connection with a TCP reset, which also reaches a client that is not reading. */
  reset(): void {
    if (!this.#closed) resetAtClose(this.#replies.fd);
    this.close(null);
  }

  dataSent(index: number): void {
    const slot = this.#slots.all[index]!;
    if (slot.isLast) this.release(slot);
    else this.#queueNextPart(slot);
  }

  sent(failed: boolean): void {
    if (failed) this.close(null);
    this.#server.schedule(this);
  }

  /** Whether the connection has not reached the transmission phase yet. */
  get negotiating(): boolean {
    return this.#session.negotiating || this.#tlsDue || this.#passing !== null;
  }

  /**
   * Once all sends have finished, starts TLS or hands the client over to another volume's Worker.
   */
  #handOver(): void {
    if (this.#replies.sends > 0) return;
    const { fd } = this.#replies;
    this.#server.engine.disown(fd);
    if (this.#passing !== null) {
      const { negotiated, reply } = this.#passing;
      this.#passing = null;
      this.#server.pass(fd, negotiated, reply, this.#receiver.rest);
      this.#replies.fd = -1;
      this.#closed = true;
      return;
    }
    this.#tlsDue = false;
    this.#replies.fd = this.#server.beginTls(fd);
    const { exports, limits } = this.#server;
    this.#session = NbdSession.overTls(exports, limits, this, this.#session.clientFlags);
    if (this.#draining) this.#session.shutdown();
  }

  #receive(): void {
    if (this.#closed || this.#receiver.busy) return;
    if (!this.#lingering && (this.#session.paused || this.#session.closed)) return;
    this.#receiver.receive(this.#replies.fd, this.#session, !this.#lingering);
  }

  received(result: number): void {
    if (this.#lingering && result > 0) return this.#server.schedule(this);
    if (this.#closed || this.#session.closed && !this.#lingering) {
      return this.#server.schedule(this);
    }
    // The client has disconnected, so there is no point in waiting for its requests.
    if (result <= 0) return this.close(null);
    if (!this.#receiver.handle(this.#session, result)) this.close("the client left during a write");
    this.#server.schedule(this);
  }

  /**
   * Returns a slot with a buffer of `bytes` bytes, or without one for 0. Returns null if the
   * request must wait or has been failed.
   */
  #acquireSlot(
    request: NbdRequest,
    kind: RequestKind,
    bytes: number,
    reply = REPLY_BYTES,
  ): RequestSlot | null {
    if (!this.#replies.hasRoom(reply)) return null;
    const { next } = this.#slots;
    const buffer = next && bytes > 0 ? this.#server.memory.acquire(next, kind, bytes) : -1;
    if (next === undefined || bytes > 0 && buffer < 0) {
      this.waits(kind, buffer === NEVER);
      return null;
    }
    this.#waitingSince = Infinity;
    const slot = this.#slots.acquire();
    slot.fill(request, kind, buffer, reply);
    this.#replies.reserved += reply;
    return slot;
  }

  waits(kind: RequestKind, isHopeless: boolean): boolean {
    const now = this.#server.stats.running;
    this.#waitingSince = Math.min(this.#waitingSince, now);
    if (!isHopeless && now - this.#waitingSince < this.#timeout) return false;
    this.#waitingSince = Infinity;
    this.#server.memory.recordTimeout();
    this.#session.refuseOffered(timeoutError(kind, this.#server.full));
    return true;
  }

  #submit(slot: RequestSlot, offset: number, length: number): void {
    const { now, running } = this.#server.stats;
    slot.state = SlotState.Submitted;
    slot.progressAt = running;
    if (slot.progress === 0) slot.since = now;
    this.#server.submit(slot, offset, length, (slot.flags & NBD_CMD_FLAG.FUA) !== 0);
  }

  /**
   * Fails the requests on which the volume has made no progress after the time `since`. Their
   * results are discarded, and the client gets fresh slots in their place.
   */
  #expire(since: number, error?: NbdError): void {
    for (const slot of this.#slots.all) {
      if (slot.state !== SlotState.Submitted || slot.progressAt > since) continue;
      // Send no error to a client that the server is disconnecting. It will resend the request to
      // the next Primary.
      if (!this.#closed && (this.#clientQuit || !this.#draining)) {
        this.#server.stats.answered(slot.kind, slot.since, 0, true);
        const answer = error ?? timeoutError(slot.kind, this.#server.full);
        if (this.#incoming.has(slot)) this.#incoming.fail(answer);
        else this.#replies.reply(slot, answer);
      }
      slot.state = SlotState.Overdue;
      this.#server.overdue(slot);
      this.#slots.replace(slot);
      this.#forget(slot);
    }
  }

  release(slot: RequestSlot): void {
    this.#incoming.end(slot);
    this.#server.memory.release(slot);
    this.#slots.release(slot);
    this.#forget(slot);
  }

  /** Frees the send space reserved for a slot's reply, and lets waiting requests retry. */
  #forget(slot: RequestSlot): void {
    this.#replies.reserved -= slot.reserved;
    slot.reserved = 0;
    this.#server.schedule(this);
  }

  #queueNextPart(slot: RequestSlot): void {
    slot.state = SlotState.BetweenParts;
    this.#betweenParts.push(slot);
    this.#server.schedule(this);
  }

  /**
   * Submits the next parts of long requests. This is deferred, because the volume must not be
   * entered while it answers.
   */
  #submitNextParts(): void {
    for (let slot = this.#betweenParts.pop(); slot !== undefined; slot = this.#betweenParts.pop()) {
      const refusal = this.patient ? NBD_ERROR.OK : this.#server.refusal;
      if (this.#closed || refusal !== NBD_ERROR.OK) {
        if (!this.#closed) this.#replies.reply(slot, refusal);
        this.release(slot);
        continue;
      }
      slot.nextPart(this.#server.memory.own);
      this.#submit(slot, slot.offset + slot.progress, slot.part);
    }
  }

  /**
   * Advances a graceful close, and notifies the server once a closed connection has nothing
   * outstanding.
   */
  #finishIfIdle(): void {
    // Test the cheap conditions first, because `idle` scans all slots.
    const mayEnd = this.#draining && !this.#closed && this.#replies.sends === 0;
    if (mayEnd && this.#slots.idle) this.#endOfService();
    if (!this.#closed || this.#receiver.busy || this.#replies.sends > 0) return;
    this.#incoming.abandon();
    if (this.#slots.inUse === 0) this.#server.removed(this);
  }

  /**
   * Ends the connection after the last reply. Closing with unread requests would cause a TCP reset,
   * which could discard replies. So unless the client has asked to disconnect, wait for it to close
   * first.
   */
  #endOfService(): void {
    if (this.#lingering || this.negotiating) return;
    if (this.#clientQuit) return this.close(null);
    this.#lingering = true;
    this.#phaseSince = this.#server.stats.running;
    endSending(this.#replies.fd);
    this.#receive();
  }
}
