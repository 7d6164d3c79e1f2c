/** The state of a client request in progress. Slots are reused, so requests allocate nothing. */
import { NBD_CMD, NBD_ERROR, type NbdError, type NbdRequest } from "../../nbd/mod.ts";
import { RequestKind } from "../../volume/types.ts";
import { FrameKind } from "../../wire/link_frames.ts";

export const enum SlotState {
  Free,
  /** The payload of a WRITE is being received. */
  Receiving,
  /** The volume is executing the request. */
  Submitted,
  /** One part of a long READ or CACHE is finished, and the next has not been submitted yet. */
  BetweenParts,
  /** The request has timed out, but the volume is still executing it. */
  Overdue,
  /** The data of a READ is being sent. */
  Sending,
}

/** The bytes that a client is using of its private memory and of the shared budget. */
export class ClientShare {
  own = 0;
  borrowed = 0;
}

/** The client connection to which a request belongs. */
export interface RequestOwner {
  /** Maintained by `ClientMemory`. */
  readonly share: ClientShare;
  /** Handles the volume's answer to one of the connection's requests. */
  answered(slot: RequestSlot, errno: number): void;
  /** Called at the end of an iteration of the event loop, after `ConnectionHost.schedule`. */
  turn(): void;
}

/** The parts of a long request end at multiples of this many bytes. */
const PART_UNIT = 4096;

/** The reusable state of one request. */
export class RequestSlot {
  readonly connection: RequestOwner;
  /** The index among the slots of the connection. */
  readonly index: number;
  state: SlotState = SlotState.Free;
  type = 0;
  flags = 0;
  cookieHi = 0;
  cookieLo = 0;
  offset = 0;
  offsetHi = 0;
  offsetLo = 0;
  length = 0;
  /** The buffer that the slot holds, or -1. */
  buffer = -1;
  /** Whether the buffer is charged to the shared budget instead of the client's private memory. */
  borrowed = false;
  /** For a READ, the descriptor to use with sendfile(2), or -1 if the data is in the buffer. */
  file = -1;
  /** The bytes reserved in the send ring for the reply. */
  reserved = 0;
  /** The bytes of a long request that are finished. `part` is the length of the current part. */
  progress = 0;
  part = 0;
  /** For BLOCK_STATUS, a bit mask of the requested metadata contexts. */
  contexts = 0;
  /** The kind of request that is submitted to the volume. */
  kind: RequestKind = RequestKind.Read;
  /** When the request was first submitted to the volume, in milliseconds. */
  since = 0;
  /** When the request last made progress, in milliseconds. Its timeout counts from then. */
  progressAt = 0;
  /** Whether the volume has started executing the request. */
  begun = false;

  constructor(connection: RequestOwner, index: number) {
    this.connection = connection;
    this.index = index;
  }

  /** Initializes the slot from a parsed request. */
  fill(request: NbdRequest, kind: RequestKind, buffer: number, reserved: number): void {
    this.kind = kind;
    this.type = request.type;
    this.flags = request.flags;
    this.cookieHi = request.cookieHi;
    this.cookieLo = request.cookieLo;
    this.offset = request.offset;
    this.offsetHi = request.offsetHi;
    this.offsetLo = request.offsetLo;
    this.length = request.length;
    this.buffer = buffer;
    this.reserved = reserved;
    this.file = -1;
    this.progress = 0;
    this.part = request.length;
    this.contexts = request.contexts;
    this.begun = false;
  }

  /** Whether the current part is the last one. */
  get isLast(): boolean {
    return this.progress + this.part >= this.length;
  }

  /** Advances to the next part, of at most `maxBytes` bytes. */
  nextPart(maxBytes: number): void {
    this.progress += this.part;
    this.part = partOf(this.offset + this.progress, this.length - this.progress, maxBytes);
  }
}

/**
 * The length of the first part when a range is split into aligned parts of at most `maxBytes`
 * bytes.
 */
export function partOf(offset: number, length: number, maxBytes: number): number {
  return Math.min(length, maxBytes - offset % PART_UNIT);
}

/** The request slots of one connection. */
export class RequestSlots {
  readonly #slots: RequestSlot[];
  readonly #free: RequestSlot[];

  constructor(connection: RequestOwner, count: number) {
    this.#slots = Array.from({ length: count }, (_, index) => new RequestSlot(connection, index));
    this.#free = this.#slots.toReversed();
  }

  get inUse(): number {
    return this.#slots.length - this.#free.length;
  }

  /** Whether no completely received request is waiting for its reply. */
  get idle(): boolean {
    return this.#slots.every(({ state }) =>
      state === SlotState.Free || state === SlotState.Receiving
    );
  }

  get all(): readonly RequestSlot[] {
    return this.#slots;
  }

  /** The slot that `acquire` will return next, or undefined if all are in use. */
  get next(): RequestSlot | undefined {
    return this.#free.at(-1);
  }

  /** Takes a free slot. The caller must have checked that there is one. */
  acquire(): RequestSlot {
    return this.#free.pop()!;
  }

  /** Returns a slot to the free list. */
  release(slot: RequestSlot): void {
    slot.state = SlotState.Free;
    this.#free.push(slot);
  }

  /** Replaces the slot of a timed-out request, which the volume still uses, with a new free one. */
  replace({ connection, index }: RequestSlot): void {
    this.#slots[index] = new RequestSlot(connection, index);
    this.#free.push(this.#slots[index]!);
  }
}

/**
 * Assigns the ids by which the volume knows requests. An id is reused only after the volume has
 * answered, even if the client has gone.
 */
export class RequestNumbers {
  readonly #slots: (RequestSlot | null)[] = [];
  readonly #free: number[] = [];

  /** Assigns an id to a request that is about to be submitted. */
  begin(slot: RequestSlot): number {
    const number = this.#free.pop() ?? this.#slots.length;
    this.#slots[number] = slot;
    return number;
  }

  /** The request with this id, or null, for example for an internal operation of the volume. */
  at(number: number): RequestSlot | null {
    return this.#slots[number] ?? null;
  }

  /** Frees the id of an answered request, and returns its slot. */
  end(number: number): RequestSlot {
    const slot = this.at(number);
    if (slot === null) throw new Error(`a reply to request ${number}, which is not in progress`);
    this.#slots[number] = null;
    this.#free.push(number);
    return slot;
  }
}

/**
 * The error for a request that has timed out: ENOSPC for a write to a `full` disk, and otherwise
 * EIO.
 */
export function timeoutError(kind: RequestKind, full: boolean): NbdError {
  const needsRoom = kind !== RequestKind.Read && kind !== RequestKind.Flush;
  return full && needsRoom ? NBD_ERROR.ENOSPC : NBD_ERROR.EIO;
}

/** Maps an NBD command without a payload to a volume request. `keep` is the NO_HOLE flag. */
export function volumeRequest(command: number, keep: boolean): RequestKind {
  switch (command) {
    case NBD_CMD.READ:
    case NBD_CMD.CACHE:
    case NBD_CMD.BLOCK_STATUS:
      return RequestKind.Read;
    case NBD_CMD.FLUSH:
      return RequestKind.Flush;
    case NBD_CMD.TRIM:
      return RequestKind.Trim;
    case NBD_CMD.WRITE_ZEROES:
      return keep ? RequestKind.ZeroAllocated : RequestKind.Zero;
    default:
      throw new Error(`the session passed on the unexpected NBD command ${command}`);
  }
}

/** The kind of client request that a frame replicates, or null for all other frames. */
export function requestOf(kind: FrameKind): RequestKind | null {
  switch (kind) {
    case FrameKind.Write:
      return RequestKind.Write;
    case FrameKind.Flush:
      return RequestKind.Flush;
    case FrameKind.Trim:
      return RequestKind.Trim;
    case FrameKind.Zero:
    case FrameKind.ZeroAllocated:
      return RequestKind.Zero;
    default:
      return null;
  }
}
