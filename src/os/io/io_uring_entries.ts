/** Translates the operations of an engine into submission entries of its io_uring. */
import type { Descriptor } from "./descriptor.ts";
import type { OnDone } from "./engine.ts";
import type { IoUring } from "./io_uring.ts";
import { FSYNC_DATASYNC, OP } from "./io_uring_abi.ts";
import { KIND, type OpTable } from "./op_table.ts";

const MSG_WAITALL = 0x100;
const POLLIN = 1;

/** The submission side of one ring. */
export class Entries {
  readonly #ring: IoUring;
  readonly #ops: OpTable;
  readonly #diskFlags: number;
  readonly #onCompletion: OnDone;

  /** `diskFlags` are combined with the code of each disk operation. */
  constructor(ring: IoUring, ops: OpTable, diskFlags: number, onCompletion: OnDone) {
    this.#ring = ring;
    this.#ops = ops;
    this.#diskFlags = diskFlags;
    this.#onCompletion = onCompletion;
  }

  /** Writes one entry. See {@link IoUring.prepare} for the fields. */
  prepare(
    opcode: number,
    fd: number,
    position: number,
    address: number,
    length: number,
    opFlags: number,
    tag: number,
  ): void {
    for (let attempt = 0; attempt < 1000; attempt++) {
      if (this.#ring.prepare(opcode, fd, position, address, length, opFlags, tag)) return;
      // The ring is full until completions are read. The callback only queues results and submits
      // nothing, so this cannot recurse.
      this.#ring.forEachCompletion(this.#onCompletion);
    }
    throw new Error("io_uring: the kernel rejects submissions although completions were read");
  }

  /** Writes the entry for what remains of the operation in a slot. Sends are not handled here. */
  issue(slot: number, descriptor: Descriptor): void {
    const ops = this.#ops;
    const fd = ops.fd[slot]!;
    const done = ops.done[slot]!;
    const address = ops.address[slot]! + done;
    const length = ops.length[slot]! - done;
    const position = ops.position[slot]! + done;
    const flags = ops.flags[slot]!;
    switch (ops.kind[slot]) {
      case KIND.READ:
        return this.prepare(OP.READ | this.#diskFlags, fd, position, address, length, 0, slot);
      case KIND.WRITE:
        return this.prepare(OP.WRITE | this.#diskFlags, fd, position, address, length, flags, slot);
      case KIND.FLUSH: // A length of 0 means the whole file.
        return this.prepare(
          OP.FSYNC | this.#diskFlags,
          fd,
          position,
          0,
          length,
          FSYNC_DATASYNC,
          slot,
        );
      case KIND.FALLOCATE: // The address field holds the length, and the length field holds the mode.
        return this.prepare(OP.FALLOCATE | this.#diskFlags, fd, position, length, flags, 0, slot);
      case KIND.RECV:
        return this.prepare(OP.RECV, fd, 0, address, length, 0, slot);
      case KIND.RECV_ALL:
        return this.prepare(OP.RECV, fd, 0, address, length, MSG_WAITALL, slot);
      case KIND.ACCEPT:
        return this.prepare(OP.POLL_ADD, descriptor.watch!.fd, 0, 0, 0, POLLIN, slot);
      case KIND.CONNECT: // `position` holds the length of the socket address, which goes in the offset field.
        return this.prepare(OP.CONNECT, fd, position, address, 0, 0, slot);
      case KIND.POLL:
        return this.prepare(OP.POLL_ADD, fd, 0, 0, 0, POLLIN, slot);
      default:
        throw new Error(`operation slot ${slot} has no kind to issue`);
    }
  }
}
