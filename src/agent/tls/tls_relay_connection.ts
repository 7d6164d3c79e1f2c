/** Relays data between one TLS client and the volume's Worker. */
import { ERRNO } from "../../os/errno.ts";
import { closeQuietly, libc, negErrno } from "../../os/libc.ts";
import { endSending } from "../../os/net/sockets.ts";
import { TLS_AGAIN, TLS_END, type TlsStream } from "../../os/crypto/tls.ts";

/** Bytes that are on their way at most, in each direction; whoever sends more waits. */
const BUFFER_BYTES = 64 * 1024;

/** Bytes that were taken from one side and not yet given to the other. */
class Passage {
  readonly bytes = new Uint8Array(BUFFER_BYTES);
  start = 0;
  end = 0;

  get empty(): boolean {
    return this.start === this.end;
  }

  get full(): boolean {
    return this.end === BUFFER_BYTES;
  }

  get waiting(): Uint8Array<ArrayBuffer> {
    return this.bytes.subarray(this.start, this.end);
  }

  get room(): Uint8Array<ArrayBuffer> {
    return this.end === 0 ? this.bytes : this.bytes.subarray(this.end);
  }

  passed(count: number): void {
    this.start += count;
    if (this.start === this.end) this.start = this.end = 0;
  }
}

/** What a connection needs of its surroundings. */
export interface RelayHost {
  /** Have the end of waiting reported: `plain` takes more. */
  awaitRoom(plain: number, awaited: boolean): void;
  /** The descriptor will be closed. */
  forget(fd: number): void;
  /** A handshake failed. */
  refused(reason: string): void;
}

/**
 * A client from its first word of TLS to its last. `step` moves what can be moved now; nothing waits
 * in it. When the volume's Worker has ended its side, the client gets what is left, then close_notify,
 * and is listened to until it hangs up: to close earlier could take the last answers with it.
 */
export class RelayConnection {
  readonly fd: number;
  readonly plain: number;
  readonly #host: RelayHost;
  readonly #stream: TlsStream;
  #inward: Passage | null = new Passage();
  #outward: Passage | null = new Passage();
  #state: "handshake" | "open" | "parted" | "closed" = "handshake";
  #clientEnded = false;
  #awaitsRoom = false;
  /** Sockets that may have something to read: nothing is asked of the others. */
  #clientReady = true;
  #plainReady = true;
  #plainEnding = false;

  /** Takes over both descriptors, which must not block, and the stream on `fd`. */
  constructor(host: RelayHost, fd: number, plain: number, stream: TlsStream) {
    this.#host = host;
    this.fd = fd;
    this.plain = plain;
    this.#stream = stream;
  }

  /** Is only the client left, who may take its time for ever? */
  get leaving(): boolean {
    return this.#plainEnding || this.#state === "parted";
  }

  /** Is everything given back? */
  get closed(): boolean {
    return this.#state === "closed";
  }

  /** Something happened on one of the two sockets. `ending`: the other end will say no more. */
  woken(fd: number, ending: boolean): void {
    if (fd === this.fd) {
      this.#clientReady = true;
    } else {
      this.#plainReady = true;
      this.#plainEnding ||= ending;
    }
  }

  /** Moves at most one buffer in each direction. True: there may be more to do at once. */
  step(): boolean {
    try {
      if (this.#state === "handshake") this.#shakeHands();
      if (this.#state !== "open") return this.#state === "parted" && this.#listen();
      const inward = this.#moveInward();
      return this.#moveOutward() || inward;
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      if (this.#state === "handshake") this.#host.refused(error.message);
      this.#part();
      return true;
    }
  }

  /** Ends at once. */
  close(): void {
    if (this.#state === "closed") return;
    this.#part();
    this.#state = "closed";
    this.#host.forget(this.fd);
    closeQuietly(this.fd);
  }

  #shakeHands(): void {
    if (this.#stream.handshake()) {
      this.#state = "open";
    } else if (this.#plainReady && !this.#outward!.full && this.#read(this.#outward!) === 0) {
      // The volume's Worker hangs up on a client that does not get through its handshake in time.
      throw new Error("the handshake timed out");
    }
  }

  /** From the client to the volume's Worker. */
  #moveInward(): boolean {
    const passage = this.#inward!;
    if (passage.empty) {
      if (!this.#clientReady) return false;
      this.#readRecords(passage);
    }
    while (!passage.empty) {
      const { waiting } = passage;
      const sent = negErrno(libc.write(this.plain, waiting, waiting.length));
      if (sent === -ERRNO.EINTR) continue;
      if (sent === -ERRNO.EAGAIN) return this.#awaitRoom(true);
      // The Worker is gone; what it said before is still to be read.
      if (sent < 0) return false;
      passage.passed(sent);
    }
    this.#awaitRoom(false);
    if (this.#clientEnded) endSending(this.plain);
    return this.#clientReady;
  }

  /** As many as there are and fit. */
  #readRecords(passage: Passage): void {
    while (!passage.full) {
      const count = this.#stream.read(passage.room);
      if (count <= 0) {
        this.#clientReady = false;
        this.#clientEnded = count === TLS_END;
        return;
      }
      passage.end += count;
    }
  }

  /** From the volume's Worker to the client. */
  #moveOutward(): boolean {
    const passage = this.#outward!;
    if (passage.empty) {
      if (!this.#plainReady) return false;
      const count = this.#read(passage);
      if (count < 0) return false;
      if (count === 0) {
        if (!this.#stream.end()) return false;
        this.#part();
        return true;
      }
    }
    const { waiting } = passage;
    if (this.#stream.write(waiting) === TLS_AGAIN) return false;
    passage.passed(waiting.length);
    return this.#plainReady;
  }

  /**
   * Reads what the volume's Worker says: bytes, 0: nothing will follow, -1: nothing now. There must be
   * room: a read of no bytes looks like the end.
   */
  #read(passage: Passage): number {
    const { room } = passage;
    const count = negErrno(libc.read(this.plain, room, room.length));
    if (count === -ERRNO.EINTR) return this.#read(passage);
    if (count === -ERRNO.EAGAIN) {
      this.#plainReady = false;
      return -1;
    }
    if (count <= 0) return 0;
    // All that there was. More, or the end, is reported anew.
    if (count < room.length && !this.#plainEnding) this.#plainReady = false;
    passage.end += count;
    return count;
  }

  /** Nothing more is said or done for this client. */
  #part(): void {
    if (this.#state === "parted" || this.#state === "closed") return;
    this.#state = "parted";
    this.#host.forget(this.plain);
    closeQuietly(this.plain);
    this.#stream.free();
    this.#inward = this.#outward = null;
    endSending(this.fd);
  }

  /** Passes over what the client still says. */
  #listen(): boolean {
    const count = negErrno(libc.read(this.fd, IGNORED, IGNORED.length));
    if (count === -ERRNO.EAGAIN) return false;
    if (count > 0 || count === -ERRNO.EINTR) return true;
    this.close();
    return false;
  }

  #awaitRoom(awaited: boolean): false {
    if (awaited !== this.#awaitsRoom) this.#host.awaitRoom(this.plain, awaited);
    this.#awaitsRoom = awaited;
    return false;
  }
}

const IGNORED = new Uint8Array(16 * 1024);
