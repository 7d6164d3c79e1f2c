/** The state of a client request in progress. Slots are reused, so requests allocate nothing. */
import { NBD_CMD, NBD_ERROR, type NbdError, type NbdRequest } from "../../nbd/mod.ts";
import { RequestKind } from "../../volume/types.ts";
import { FrameKind } from "../../wire/link_frames.ts";

/** What a slot is doing. */
export const enum SlotState {
  Free,
  /** The payload of a WRITE is coming in. */
  Receiving,
  /** The volume has it. */
  Submitted,
  /** A part of a READ is sent, or of a CACHE read, and the volume is to go on. */
  Parted,
  /** The volume has it, and the client has got an error already, or has gone. */
  Overdue,
  /** The data of a READ are going out. */
  Sending,
}

/** Bytes of buffers that a client has. */
export class ClientShare {
  own = 0;
  borrowed = 0;
}

/** Whose request it is: a client's connection. */
export interface RequestOwner {
  /** Kept by `ClientMemory`. */
  readonly share: ClientShare;
  /** The volume's answer to one of its requests. */
  answered(slot: RequestSlot, errno: number): void;
  /** Once a turn of the loop, if it asked for that. */
  turn(): void;
}

/** Parts of a long request end at multiples of this, bytes. */
const PART_UNIT = 4096;

/** A place for one request. */
export class RequestSlot {
  readonly connection: RequestOwner;
  /** Place within the connection. */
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
  /** Held by this slot while it is 0 or more. */
  buffer = -1;
  /** The buffer is not of the client's own memory. */
  borrowed = false;
  /** READ: the file whose pages go out; -1: the data are in the buffer. */
  file = -1;
  /** Bytes kept free for its reply. */
  reserved = 0;
  /** READ, CACHE: bytes of the range that are done, and of the part under way. */
  progress = 0;
  part = 0;
  /** BLOCK_STATUS: the contexts that are wanted, bit by bit. */
  contexts = 0;
  /** What the volume was asked for. */
  kind: RequestKind = RequestKind.Read;
  /** When it was whole, milliseconds. */
  since = 0;
  /** When the volume got it, or began with a further part of it, milliseconds. */
  movedAt = 0;
  /** The volume has begun with it. */
  begun = false;

  constructor(connection: RequestOwner, index: number) {
    this.connection = connection;
    this.index = index;
  }

  /** Takes the fields of a request. */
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

  /** Does the part under way complete it? */
  get isLast(): boolean {
    return this.progress + this.part >= this.length;
  }

  /** The next part, of at most so many bytes. */
  goOn(most: number): void {
    this.progress += this.part;
    this.part = partOf(this.offset + this.progress, this.length - this.progress, most);
  }
}

/** Length of the first part of a range that is carried out in parts of at most so many bytes. */
export function partOf(offset: number, length: number, most: number): number {
  return Math.min(length, most - offset % PART_UNIT);
}

/** The places of one connection. */
export class RequestPlaces {
  readonly #slots: RequestSlot[];
  readonly #free: RequestSlot[];

  constructor(connection: RequestOwner, count: number) {
    this.#slots = Array.from({ length: count }, (_, index) => new RequestSlot(connection, index));
    this.#free = this.#slots.toReversed();
  }

  /** Requests under way. */
  get inUse(): number {
    return this.#slots.length - this.#free.length;
  }

  /** Nobody waits for an answer. */
  get idle(): boolean {
    return this.#slots.every(({ state }) =>
      state === SlotState.Free || state === SlotState.Receiving
    );
  }

  /** All of them, by their numbers. */
  get all(): readonly RequestSlot[] {
    return this.#slots;
  }

  /** The one that {@linkcode RequestPlaces.acquire} gives out next; undefined: all are in use. */
  get next(): RequestSlot | undefined {
    return this.#free.at(-1);
  }

  /** There must be one. */
  acquire(): RequestSlot {
    return this.#free.pop()!;
  }

  /** It is free again. */
  vacate(slot: RequestSlot): void {
    slot.state = SlotState.Free;
    this.#free.push(slot);
  }

  /** The volume keeps this slot, and its place is free again. */
  leave({ connection, index }: RequestSlot): void {
    this.#slots[index] = new RequestSlot(connection, index);
    this.#free.push(this.#slots[index]!);
  }
}

/**
 * Numbers by which the volume knows requests. One is given out again when the volume has answered, and
 * not before, whatever has become of the client.
 */
export class RequestNumbers {
  readonly #slots: (RequestSlot | null)[] = [];
  readonly #free: number[] = [];

  /** The volume is about to get a request. */
  begin(slot: RequestSlot): number {
    const number = this.#free.pop() ?? this.#slots.length;
    this.#slots[number] = slot;
    return number;
  }

  /** The request with this number; null: there is none, as for what the volume does for itself. */
  at(number: number): RequestSlot | null {
    return this.#slots[number] ?? null;
  }

  /** The volume has answered it. */
  end(number: number): RequestSlot {
    const slot = this.at(number);
    if (slot === null) throw new Error(`a reply to request ${number}, which is not in progress`);
    this.#slots[number] = null;
    this.#free.push(number);
    return slot;
  }
}

/** What a client is told whose request has waited for too long, of a disk that is `full` or not. */
export function lateError(kind: RequestKind, full: boolean): NbdError {
  const needsRoom = kind !== RequestKind.Read && kind !== RequestKind.Flush;
  return full && needsRoom ? NBD_ERROR.ENOSPC : NBD_ERROR.EIO;
}

/** What the volume is asked for to carry out a command without a payload. `keep`: of NO_HOLE. */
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
      throw new Error(`NBD command ${command} came through the session`);
  }
}

/** The request that a frame carries out on the replica; null for an answer and for a resync's. */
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
