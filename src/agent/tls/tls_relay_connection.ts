/** Relays data between one TLS client and the volume's Worker. */
import { ERRNO } from "../../os/errno.ts";
import { closeQuietly, libc, negErrno } from "../../os/libc.ts";
import { endSending } from "../../os/net/sockets.ts";
import { TLS_AGAIN, TLS_END, type TlsStream } from "../../os/crypto/tls.ts";

/** The buffer size for each direction, in bytes. A sender has to wait while its buffer is full. */
const BUFFER_BYTES = 64 * 1024;

/** Holds the bytes that have been read from one side but not yet written to the other. */
class RelayBuffer {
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

/** The callbacks from a connection to the relay's event loop. */
export interface RelayHost {
  /** Enables or disables the notification that `plain` is writable. */
  awaitRoom(plain: number, awaited: boolean): void;
  /** Stops watching a descriptor that is about to be closed. */
  forget(fd: number): void;
  /** Reports a failed handshake. */
  refused(reason: string): void;
}

/**
 * One TLS connection, from the handshake until it closes. `step` transfers data without blocking.
 * When the volume's Worker closes its side, the client receives the remaining data and
 * close_notify. Its input is then discarded until it disconnects, because closing earlier could
 * lose the last replies.
 */
export class RelayConnection {
  readonly fd: number;
  readonly plain: number;
  readonly #host: RelayHost;
  readonly #stream: TlsStream;
  #inward: RelayBuffer | null = new RelayBuffer();
  #outward: RelayBuffer | null = new RelayBuffer();
  #state: "handshake" | "open" | "parted" | "closed" = "handshake";
  #clientEnded = false;
  #awaitsRoom = false;
  /** Whether each socket may have data. A socket is read only while its flag is set. */
  #clientReady = true;
  #plainReady = true;
  #plainEnding = false;

  /** Takes ownership of both descriptors, which must be non-blocking, and of the stream on `fd`. */
  constructor(host: RelayHost, fd: number, plain: number, stream: TlsStream) {
    this.#host = host;
    this.fd = fd;
    this.plain = plain;
    this.#stream = stream;
  }

  /**
   * Whether the connection is only waiting for the client to disconnect, which it might never do.
   */
  get isLingering(): boolean {
    return this.#plainEnding || this.#state === "parted";
  }

  /** Whether both descriptors and the TLS stream have been released. */
  get closed(): boolean {
    return this.#state === "closed";
  }

  /**
   * Records an epoll event on either socket. `ending` means that its peer will send no more data.
   */
  woken(fd: number, ending: boolean): void {
    if (fd === this.fd) {
      this.#clientReady = true;
    } else {
      this.#plainReady = true;
      this.#plainEnding ||= ending;
    }
  }

  /**
   * Transfers at most one buffer in each direction. Returns true if more work may be possible
   * immediately.
   */
  step(): boolean {
    try {
      if (this.#state === "handshake") this.#shakeHands();
      if (this.#state !== "open") return this.#state === "parted" && this.#discardInput();
      const inward = this.#moveInward();
      return this.#moveOutward() || inward;
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      if (this.#state === "handshake") this.#host.refused(error.message);
      this.#shutDown();
      return true;
    }
  }

  /** Closes the connection immediately. */
  close(): void {
    if (this.#state === "closed") return;
    this.#shutDown();
    this.#state = "closed";
    this.#host.forget(this.fd);
    closeQuietly(this.fd);
  }

  #shakeHands(): void {
    if (this.#stream.handshake()) {
      this.#state = "open";
    } else if (this.#plainReady && !this.#outward!.full && this.#read(this.#outward!) === 0) {
      // The volume's Worker closes its socket if the client does not finish the handshake in time.
      throw new Error("the handshake timed out");
    }
  }

  /** Transfers data from the client to the volume's Worker. */
  #moveInward(): boolean {
    const buffer = this.#inward!;
    if (buffer.empty) {
      if (!this.#clientReady) return false;
      this.#readRecords(buffer);
    }
    while (!buffer.empty) {
      const { waiting } = buffer;
      const sent = negErrno(libc.write(this.plain, waiting, waiting.length));
      if (sent === -ERRNO.EINTR) continue;
      if (sent === -ERRNO.EAGAIN) return this.#awaitRoom(true);
      // The Worker has closed its socket, but its earlier replies must still be read.
      if (sent < 0) return false;
      buffer.passed(sent);
    }
    this.#awaitRoom(false);
    if (this.#clientEnded) endSending(this.plain);
    return this.#clientReady;
  }

  /** Reads TLS records until none is available or the buffer is full. */
  #readRecords(buffer: RelayBuffer): void {
    while (!buffer.full) {
      const count = this.#stream.read(buffer.room);
      if (count <= 0) {
        this.#clientReady = false;
        this.#clientEnded = count === TLS_END;
        return;
      }
      buffer.end += count;
    }
  }

  /** Transfers data from the volume's Worker to the client. */
  #moveOutward(): boolean {
    const buffer = this.#outward!;
    if (buffer.empty) {
      if (!this.#plainReady) return false;
      const count = this.#read(buffer);
      if (count < 0) return false;
      if (count === 0) {
        if (!this.#stream.end()) return false;
        this.#shutDown();
        return true;
      }
    }
    const { waiting } = buffer;
    if (this.#stream.write(waiting) === TLS_AGAIN) return false;
    buffer.passed(waiting.length);
    return this.#plainReady;
  }

  /**
   * Reads from the volume's Worker. Returns the number of bytes, 0 at the end of the stream, or -1
   * if no data is available. The buffer must not be full, because an empty read looks like the end
   * of the stream.
   */
  #read(buffer: RelayBuffer): number {
    const { room } = buffer;
    const count = negErrno(libc.read(this.plain, room, room.length));
    if (count === -ERRNO.EINTR) return this.#read(buffer);
    if (count === -ERRNO.EAGAIN) {
      this.#plainReady = false;
      return -1;
    }
    if (count <= 0) return 0;
    // A short read has drained the socket. epoll reports further data or the end of the stream.
    if (count < room.length && !this.#plainEnding) this.#plainReady = false;
    buffer.end += count;
    return count;
  }

  /** Stops relaying, and shuts down the sending side of the client's socket. */
  #shutDown(): void {
    if (this.#state === "parted" || this.#state === "closed") return;
    this.#state = "parted";
    this.#host.forget(this.plain);
    closeQuietly(this.plain);
    this.#stream.free();
    this.#inward = this.#outward = null;
    endSending(this.fd);
  }

  /** Discards the client's remaining input, and closes the connection at its end. */
  #discardInput(): boolean {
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
