/**
 * Serves READ on the Secondary. A Primary requests the data that its own disk cannot read, or all
 * data once it is diskless. The Primary ensures that overlapping writes have finished.
 */
import { FrameKind } from "../../wire/link_frames.ts";
import { PEER, type VolumeContext } from "../context.ts";

interface PendingRead {
  readonly session: number;
  readonly seq: number;
  readonly offset: number;
  readonly length: number;
}

export class ReadServer {
  readonly #context: VolumeContext;
  /** Returns the current session. Requests from an earlier session are not answered. */
  readonly #session: () => number;
  /** The requests that are waiting for a buffer. */
  #waiting: PendingRead[] = [];

  constructor(context: VolumeContext, session: () => number) {
    this.#context = context;
    this.#session = session;
  }

  /** Handles READ. The caller has checked that the range is within the volume. */
  read(session: number, seq: number, offset: number, length: number): void {
    this.#waiting.push({ session, seq, offset, length });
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

  #start({ session, seq, offset, length }: PendingRead): boolean {
    const context = this.#context;
    const { io } = context;
    const buffer = io.acquire(length);
    if (buffer < 0) return false;
    const tag = context.callbacks.tag((errno) => {
      if (session === this.#session()) {
        if (errno === 0) {
          const header = context.header.of(FrameKind.Data, session, seq, offset, length);
          io.sendData(PEER, header, buffer, 0);
        } else {
          const text = `${context.node} cannot read the ${length} bytes at offset ${offset} that ` +
            `${context.peerNode} requested`;
          context.logEvent("error", "read-error", text, { offset, errno });
          io.sendControl(PEER, { type: "UNREADABLE", session, seq });
        }
      }
      io.release(buffer);
      context.dataIoEnded();
    });
    context.dataIoBegan();
    io.read(tag, offset, length, buffer, 0);
    return true;
  }
}
