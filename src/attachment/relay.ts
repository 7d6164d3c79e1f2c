/**
 * The client side of an attachment, on the node that uses a shared volume. The relay caches nothing. It is
 * connected for the whole epoch of its group, even without clients, because the Primary waits for every
 * instance that has an owner.
 */
import { type Assignment, type AttachmentFault, FAULT_TEXTS } from "../protocol/shared.ts";
import { ESHUTDOWN } from "../volume/context.ts";
import { type BufferHandle, RequestKind } from "../volume/types.ts";
import { ATTACHED_SESSION } from "../wire/attachment_frames.ts";
import type { ControlMessage } from "../wire/link_frames.ts";
import type { DataHeader } from "../wire/replication.ts";
import { Backlog, type RelayRequest } from "./backlog.ts";
import type { RelayCommand, RelayIo, RelayStatus } from "./relay_types.ts";
import { type AttachmentSettings, changesData, EPERM, noteAbout } from "./types.ts";

/** The first pause before a new connection, in milliseconds. It doubles up to the ping interval. */
const FIRST_PAUSE = 10;

/** The state of the local clients, which exists between the commands `open` and `close`. */
interface Clients {
  /** The epoch in which the clients may write, or 0 if they may only read. */
  epoch: number;
  continuity: string | null;
  fault: AttachmentFault | null;
  /** The ids of the commands that have not been answered yet. */
  opening: number | null;
  closing: number | null;
}

/** Each turn of the data plane calls `tick`, then passes its events, and then calls `turn`. */
export class Relay {
  readonly #io: RelayIo;
  settings: AttachmentSettings;
  readonly #backlog: Backlog;
  #assignment: Assignment = { primary: null, ticket: null, mustReach: false, probes: false };
  /** Why the ticket must not be used any more. */
  #fault: AttachmentFault | null = null;
  #clients: Clients | null = null;
  #link: "down" | "dialing" | "up" = "down";
  /** The newest ATTACHED of the current connection. */
  #attached: { readonly size: number; readonly continuity: string } | null = null;
  #offered: number | null = null;
  #lease = { epoch: 0, until: 0 };
  #problem: string | undefined;
  /** The number of the question for the writers that has not been answered yet. */
  #question: number | undefined;
  #now = 0;
  /**
   * A clock that excludes pauses of this thread, so that they do not count as silence of the
   * Primary.
   */
  #running = 0;
  #dialAt = 0;
  #pause = FIRST_PAUSE;
  #pingAt = 0;
  /** When the connection was begun or last delivered anything, in running time. */
  #heardAt = 0;
  /** For how long a running Primary has answered neither a request nor a PING. */
  #unreachedFor = 0;

  constructor(io: RelayIo, settings: AttachmentSettings) {
    this.#io = io;
    this.settings = settings;
    this.#backlog = new Backlog(io);
  }

  /** Null while the node has no attachment. */
  get status(): RelayStatus | null {
    const { ticket, primary } = this.#assignment;
    if (ticket === null && this.#clients === null) return null;
    const epoch = ticket?.epoch ?? 0;
    const fault = this.#fault ?? this.#clients?.fault;
    if (fault) return { epoch, state: "failed", reason: FAULT_TEXTS[fault] };
    if (this.#attached !== null) return { epoch, state: "attached", waiting: 0 };
    const reason = primary === null ? "the volume has no Primary" : this.#problem;
    return { epoch, state: "connecting", waiting: this.#backlog.size, ...(reason && { reason }) };
  }

  /** The time of the next turn if nothing happens. */
  get dueAt(): number {
    if (!this.#wantsLink) return Infinity;
    if (this.#link === "down") return this.#dialAt;
    return this.#pingAt > this.#now ? this.#pingAt : this.#now + this.settings.pingInterval;
  }

  /** Sets the time in milliseconds, and the lease of the group. */
  tick(now: number, lease: { readonly epoch: number; readonly until: number }): void {
    const { ticket, mustReach } = this.#assignment;
    const passed = Math.min(now - this.#now, 2 * this.settings.pingInterval);
    this.#unreachedFor = mustReach ? this.#unreachedFor + passed : 0;
    this.#now = now;
    this.#running += passed;
    this.#lease = lease;
    if (ticket !== null && !this.#hasLease && this.#link === "up") this.#heardAt = this.#running;
  }

  /** Executes a command from the main thread. */
  handleCommand(command: RelayCommand): void {
    if (command.type === "assign") return this.#assign(command.assignment);
    if (command.type === "askWriters") {
      this.#question = command.question;
      this.#pingAt = this.#now;
      return;
    }
    if (command.type === "open") {
      const { id, epoch, continuity } = command;
      const { fault = null, continuity: seen } = this.#clients ?? {};
      this.#clients = { epoch, continuity: seen ?? continuity, fault, opening: id, closing: null };
      if (fault !== null) this.#fail(fault);
      return;
    }
    if (this.#clients === null) return this.#io.tell({ type: "closed", id: command.id });
    this.#clients.opening = null;
    this.#clients.closing = command.id;
    this.#offer(null);
    if (command.forced && this.#backlog.size > 0) this.#abandon();
    this.#serve(this.#clients);
  }

  /** Accepts the request of a client. It is answered exactly once. */
  request(request: RelayRequest): void {
    const { id, kind, length } = request;
    const clients = this.#clients;
    if (clients === null || clients.fault !== null) this.#io.answer(id, ESHUTDOWN);
    else if (clients.epoch === 0 && changesData(kind)) this.#io.answer(id, EPERM);
    else if (length === 0 && kind !== RequestKind.Flush) this.#io.answer(id, 0);
    else if (kind === RequestKind.Read && this.#readLocally(request, clients)) {
      this.#io.answer(id, 0);
    } else this.#backlog.add(request);
  }

  /** A local read has to meet all conditions under which `#serve` would forward it. */
  #readLocally(request: RelayRequest, { epoch, continuity }: Clients): boolean {
    const { primary, ticket } = this.#assignment;
    return primary?.node === this.settings.node && this.#attached?.continuity === continuity &&
      epoch === ticket?.epoch && this.#hasLease && this.#io.readLocally(request, epoch);
  }

  /** The connection has been established and authenticated. */
  connected(): void {
    this.#link = "up";
    this.#problem = "the Primary has not admitted the node yet";
    this.#heardAt = this.#running;
    this.#pingAt = this.#now + this.settings.pingInterval;
    this.#io.sendControl({ type: "ATTACH", ticket: this.#assignment.ticket });
  }

  /** The connection has ended, or could not be established. */
  disconnected(why: string): void {
    if (this.#attached !== null) {
      this.#note("attachment-lost", `lost its connection to the Primary, so I/O is paused: ${why}`);
    }
    this.#hangUp();
    this.#problem = why;
    this.#dialAt = this.#now + this.#pause;
    this.#pause = Math.min(2 * this.#pause, this.settings.pingInterval);
  }

  /** Handles a data frame, and releases its buffer. */
  frame(header: DataHeader, buffer: BufferHandle): void {
    this.#answered(this.#attached !== null && this.#backlog.succeeded(header, buffer));
    if (buffer >= 0) this.#io.release(buffer);
  }

  /** Handles a control message. */
  control(message: ControlMessage): void {
    const { primary, probes } = this.#assignment;
    switch (message.type) {
      case "ATTACHED":
        if (this.#attached === null && !probes) {
          this.#note("attached", `is attached to the Primary on ${primary!.node}`);
        }
        this.#attached = message;
        this.#heardAt = this.#running;
        this.#pingAt = this.#now;
        return;
      case "EVICTED":
        return this.#fail("evicted");
      case "FAILED":
        return this.#answered(this.#backlog.failed(message.seq, message.errno));
      case "PONG":
        this.#takeWriters(message.question, message.writers);
        if (probes) this.#io.tell({ type: "primaryReached", volume: this.settings.volume });
        return this.#answered(true);
      default:
        this.#answered(false);
    }
  }

  /** Acts on everything that has happened since `tick`. */
  turn(): void {
    if (this.#unreachedFor >= this.settings.attachTimeout && this.#fault === null) {
      this.#fail("unreachable");
    }
    if (this.#clients !== null) this.#serve(this.#clients);
    this.#keepLink();
  }

  #assign(next: Assignment): void {
    const { ticket, primary } = this.#assignment;
    const isSameTicket = ticket?.epoch === next.ticket?.epoch &&
      ticket?.group === next.ticket?.group;
    if (!isSameTicket) {
      // The requests of one epoch must never be sent under the ticket of the next.
      if (ticket !== null && this.#clients?.epoch === ticket.epoch) this.#fail("evicted");
      this.#fault = null;
    }
    this.#assignment = next;
    if (
      isSameTicket && primary?.node === next.primary?.node && primary?.epoch === next.primary?.epoch
    ) return;
    this.#hangUp();
    this.#problem = undefined;
    this.#dialAt = this.#unreachedFor = 0;
    this.#pause = FIRST_PAUSE;
  }

  #serve(clients: Clients): void {
    const { epoch, opening, closing } = clients;
    if (closing !== null && this.#backlog.size === 0) {
      this.#clients = null;
      return this.#io.tell({ type: "closed", id: closing });
    }
    if (this.#attached === null || clients.fault !== null) return;
    const { size, continuity } = this.#attached;
    if (continuity !== (clients.continuity ??= continuity)) return this.#fail("writes-lost");
    if (epoch !== 0 && (epoch !== this.#assignment.ticket?.epoch || !this.#hasLease)) return;
    if (closing === null) this.#offer(size);
    clients.opening = null;
    if (opening !== null) this.#io.tell({ type: "opened", id: opening, continuity });
    this.#backlog.send();
  }

  get #hasLease(): boolean {
    return this.#lease.epoch === this.#assignment.ticket?.epoch && this.#lease.until > this.#now;
  }

  get #wantsLink(): boolean {
    const { primary, ticket, probes } = this.#assignment;
    return primary !== null && this.#fault === null &&
      (ticket !== null || probes || this.#clients?.fault === null);
  }

  #keepLink(): void {
    const [now, { primary, ticket }] = [this.#now, this.#assignment];
    if (!this.#wantsLink) return this.#hangUp();
    if (this.#link === "down") {
      if (now < this.#dialAt) return;
      this.#link = "dialing";
      this.#heardAt = this.#running;
      return this.#io.dial(primary!.node);
    }
    if (this.#running - this.#heardAt >= this.settings.redialAfter) {
      return this.disconnected(`${primary!.node} is not responding`);
    }
    if (this.#link !== "up" || now < this.#pingAt || ticket !== null && !this.#hasLease) return;
    this.#pingAt = now + this.settings.pingInterval;
    // The PING follows the resent requests, so its arrival proves that the path carries those too.
    const [session, question] = [this.#attached === null ? 0 : ATTACHED_SESSION, this.#question];
    this.#io.sendControl({ type: "PING", session, ...(question !== undefined && { question }) });
  }

  #takeWriters(question: number | undefined, nodes: readonly string[] | undefined): void {
    if (question === undefined || question !== this.#question || nodes === undefined) return;
    this.#question = undefined;
    this.#io.tell({ type: "writers", question, nodes });
  }

  #answered(isValid: boolean): void {
    if (!isValid) return this.disconnected("the Primary sent an unexpected message");
    this.#heardAt = this.#running;
    this.#unreachedFor = 0;
    this.#pause = FIRST_PAUSE;
  }

  #fail(fault: AttachmentFault): void {
    const [clients, { ticket }] = [this.#clients, this.#assignment];
    const epoch = clients?.epoch || ticket?.epoch;
    if (ticket !== null) this.#fault = fault;
    // Report the fault before failing the requests, so that the clients' errors do not count as
    // failures of the group.
    if (epoch) {
      this.#io.tell({ type: "attachmentFailed", volume: this.settings.volume, epoch, fault });
    }
    if (clients !== null) {
      clients.fault ??= fault;
      if (clients.opening !== null) this.#io.tell({ type: "refused", id: clients.opening, fault });
      clients.opening = null;
    }
    this.#offer(null);
    this.#abandon();
  }

  #abandon(): void {
    this.#hangUp();
    this.#backlog.abandon(ESHUTDOWN);
  }

  #hangUp(): void {
    if (this.#link !== "down") this.#io.hangUp();
    this.#link = "down";
    this.#attached = null;
    this.#backlog.rewind();
  }

  #offer(size: number | null): void {
    if (size !== this.#offered) this.#io.offer(this.#offered = size);
  }

  #note(rule: "attached" | "attachment-lost", text: string): void {
    this.#io.note(noteAbout(this.settings, "info", rule, `${this.settings.node} ${text}`));
  }
}
