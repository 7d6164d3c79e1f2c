/**
 * An engine's state for one file descriptor: its queues and, for a socket, a block of fixed memory
 * that holds the message header and the address for the kernel to read.
 *
 * @module
 */
import type { Epoll } from "./epoll.ts";
import { Slab } from "../memory.ts";
import { setPiece } from "./message.ts";
import { KIND, NO_SLOT, type OpTable, SlotFifo } from "./op_table.ts";

const TWO_32 = 4294967296;
const BLOCK = 1280;
const SLAB_BLOCKS = 64;
const SOCKADDR = 64;
/** The maximum size of a socket address (`struct sockaddr_storage`). */
export const SOCKADDR_MAX = 128;
const IOVEC = SOCKADDR + SOCKADDR_MAX;
const MAX_PIECES = 64;
/**
 * Sends are combined into one message only up to this size, so that their buffers are released
 * promptly.
 */
const JOIN_LIMIT = 256 * 1024;

/** Fixed memory of one socket: `struct msghdr`, a socket address, and an array of `struct iovec`. */
export interface Block {
  readonly address: number;
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly words: Uint32Array;
}

/** Allocates blocks from slabs, and adds slabs as needed. */
export class BlockPool {
  readonly #slabs: Slab[] = [];
  readonly #free: Block[] = [];

  /** The returned block is not cleared. */
  acquire(): Block {
    if (this.#free.length === 0) {
      const slab = Slab.allocate(BLOCK * SLAB_BLOCKS);
      this.#slabs.push(slab);
      for (let offset = 0; offset < BLOCK * SLAB_BLOCKS; offset += BLOCK) {
        const bytes = slab.bytes.subarray(offset, offset + BLOCK);
        const words = new Uint32Array(bytes.buffer, offset, BLOCK / 4);
        this.#free.push({ address: slab.at(offset, BLOCK), bytes, words });
      }
    }
    return this.#free.pop()!;
  }

  /** Returns a block to the pool. No pending operation may still use it. */
  release(block: Block): void {
    this.#free.push(block);
  }

  /** Unmaps the memory of all blocks. */
  free(): void {
    for (const slab of this.#slabs) slab.free();
  }
}

export class Descriptor {
  readonly fd: number;
  /** Set when the descriptor was first used as a socket (or polled). */
  block: Block | undefined = undefined;
  /** The queue of receives. The epoll engine also queues accepts here. */
  readonly incoming = new SlotFifo();
  /** The queue of sends. */
  readonly outgoing = new SlotFifo();
  /** The epoll engine's pending polls and connect, which do not wait for other operations. */
  readonly watching = new SlotFifo();
  /** True once close() has been called. */
  closing = false;
  /** The number of operations that io_uring or a disk thread has not completed yet. */
  inFlight = 0;
  /** Whether I/O goes through the page cache, or undefined if that has not been checked yet. */
  cached: boolean | undefined = undefined;
  /**
   * The epoll instance through which the io_uring engine learns of connections to a listening
   * socket.
   */
  watch: Epoll | undefined = undefined;
  /** The number of further writes that assume that their range is in the page cache. */
  cachedWrites = 0;
  /** True while the head of `incoming` is submitted to io_uring. */
  receiving = false;
  /** The slot of the last send in the message that is in flight, or NO_SLOT. */
  lastSending = NO_SLOT;
  /**
   * True if the head of `incoming` is a two-buffer receive that the io_uring engine has not tried
   * yet.
   */
  receivesMore = false;
  /** The number of calls of `wait` that have deferred this socket's sends since it last sent. */
  heldBack = 0;
  /** True if the descriptor is in the engine's list of sockets with sends to start. */
  listed = false;
  /** True if the descriptor has been added to epoll. */
  registered = false;
  /** The epoll engine clears these flags on EAGAIN, and sets them again on the next event. */
  readable = true;
  writable = true;

  constructor(fd: number) {
    this.fd = fd;
  }

  /** Address of the socket address that {@link setSockaddr} stored. */
  get sockaddrAddress(): number {
    return this.block!.address + SOCKADDR;
  }

  /** The stored socket address. */
  sockaddr(length: number): Uint8Array<ArrayBuffer> {
    return this.block!.bytes.subarray(SOCKADDR, SOCKADDR + length);
  }

  /** Copy an encoded socket address to fixed memory. */
  setSockaddr(sockaddr: Uint8Array): void {
    if (sockaddr.length > SOCKADDR_MAX) {
      throw new RangeError(`a socket address has at most ${SOCKADDR_MAX} bytes`);
    }
    this.block!.bytes.set(sockaddr, SOCKADDR);
  }

  /** Address of the message header, after {@link gather}. */
  get messageAddress(): number {
    return this.block!.address;
  }

  /** The address of the first buffer in the iovec array. It is valid after {@link gather}. */
  get firstPieceAddress(): number {
    const words = this.block!.words;
    return words[IOVEC / 4]! + words[IOVEC / 4 + 1]! * TWO_32;
  }

  /** The length of the first buffer in the iovec array. It is valid after {@link gather}. */
  get firstPieceLength(): number {
    return this.block!.words[IOVEC / 4 + 2]!;
  }

  /**
   * Builds one message from the unsent parts of the queued sends. It has at most 64 pieces, and
   * ends after the header of a file send. Sets `lastSending` to the last send included, and returns
   * the number of pieces.
   */
  gather(ops: OpTable): number {
    const words = this.block!.words;
    let pieces = 0;
    let total = 0;
    for (let slot = this.outgoing.head; slot !== NO_SLOT; slot = ops.next[slot]!) {
      const ofFile = ops.kind[slot] === KIND.SEND_FILE;
      const remaining = ofFile ? ops.length[slot]! - ops.done[slot]! : ops.remaining(slot);
      if (pieces > 0 && (total + remaining > JOIN_LIMIT || pieces + 2 > MAX_PIECES)) break;
      const done = ops.done[slot]!;
      const leftA = ops.length[slot]! - done;
      if (leftA > 0) setPiece(words, IOVEC / 4, pieces++, ops.address[slot]! + done, leftA);
      if (ofFile) {
        this.lastSending = slot;
        break;
      }
      const skipB = leftA < 0 ? -leftA : 0;
      const leftB = ops.lengthB[slot]! - skipB;
      if (leftB > 0) setPiece(words, IOVEC / 4, pieces++, ops.addressB[slot]! + skipB, leftB);
      total += remaining;
      this.lastSending = slot;
    }
    const iovec = this.block!.address + IOVEC;
    for (let word = 0; word < 14; word++) words[word] = 0;
    words[4] = iovec;
    words[5] = iovec / TWO_32;
    words[6] = pieces;
    return pieces;
  }
}
