/**
 * Serves READ on the Secondary. A Primary requests the data that its own disk cannot read, or all
 * data once it is diskless. The Primary ensures that overlapping writes have finished.
 */
import { FrameKind } from "../../wire/link_frames.ts";
import { PEER, type VolumeContext } from "../context.ts";
import { type DataHeader, FLAG_COMPARE } from "../../wire/replication.ts";
import { blockSpan } from "../disk/damage_list.ts";
import type { LateErrors } from "./late_errors.ts";

interface PendingRead {
  readonly session: number;
  readonly seq: number;
  readonly offset: number;
  readonly length: number;
  readonly fromMedium: boolean;
}

export class ReadServer {
  readonly #context: VolumeContext;
  /** Returns the current session. Requests from an earlier session are not answered. */
  readonly #session: () => number;
  /** The requests that are waiting for a buffer. */
  #waiting: PendingRead[] = [];
  readonly #lateErrors: LateErrors;

  constructor(context: VolumeContext, session: () => number, lateErrors: LateErrors) {
    this.#lateErrors = lateErrors;
    this.#context = context;
    this.#session = session;
  }

  /** Handles READ. The caller has checked that the range is within the volume. */
  read({ session, seq, offset, length, flags }: DataHeader): void {
    const { io, damage } = this.#context;
    const fromMedium = (flags & FLAG_COMPARE) !== 0;
    const isVoid = !damage.isEmpty && damage.isVoid(...blockSpan(offset, length));
    if (isVoid || fromMedium && this.#lateErrors.includes(offset, length)) {
      return io.sendControl(PEER, { type: "UNREADABLE", session, seq });
    }
    this.#waiting.push({ session, seq, offset, length, fromMedium });
    this.bufferFree();
  }

  /** Starts the waiting reads for which buffers are available. */
  bufferFree(): void {
    while (this.#waiting.length > 0) {
      const pending = this.#waiting[0]!;
      if (pending.session === this.#session() && !this.#start(pending)) return;
      this.#waiting.shift();
    }
  }

  #start({ session, seq, offset, length, fromMedium }: PendingRead): boolean {
    const context = this.#context;
    const { io } = context;
    const buffer = io.acquire(length);
    if (buffer < 0) return false;
    const tag = context.callbacks.tag((errno) => {
      if (errno !== 0 && !context.damage.lists(...blockSpan(offset, length))) {
        const text = `${context.node} cannot read the ${length} bytes at offset ${offset} that ` +
          `${context.peerNode} requested`;
        context.readFailed(text, { offset, errno });
      }
      if (session !== this.#session()) {
        if (errno !== 0) this.#lateErrors.add(offset, length);
      } else if (errno === 0) {
        const header = context.header.of(FrameKind.Data, session, seq, offset, length);
        io.sendData(PEER, header, buffer, 0);
      } else io.sendControl(PEER, { type: "UNREADABLE", session, seq });
      io.release(buffer);
      context.dataIoEnded();
    });
    context.dataIoBegan();
    io.read(tag, offset, length, buffer, 0, fromMedium);
    return true;
  }
}
