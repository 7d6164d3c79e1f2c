/**
 * Serial lines (termios(3)), configured for eight data bits, no parity and no flow control. Modem
 * control lines are ignored.
 *
 * @module
 */
import { check, closeQuietly, cString, lastErrno, libc, OsError } from "../libc.ts";
import { ERRNO } from "../errno.ts";
import { waitAtMost } from "../process/timers.ts";

const O_RDWR = 2;
/** Keeps the line from becoming the controlling terminal, where a hangup would kill the process. */
const O_NOCTTY = 0o400;
const O_NONBLOCK = 0o4000;
const O_CLOEXEC = 0o2000000;
const POLLIN = 1;
/** The offsets of c_iflag and c_cflag in glibc's `struct termios`, and the structure's length. */
const IFLAG = 0;
const CFLAG = 8;
const TERMIOS_BYTES = 60;
const IXANY = 0o4000;
const IXOFF = 0o10000;
const CSTOPB = 0o100;
const CLOCAL = 0o4000;
const CREAD = 0o200;
const CRTSCTS = 0o20000000000;
const TCSANOW = 0;
const TCIOFLUSH = 2;
const TIOCEXCL = 0x540c;
/** The poll timeout in milliseconds, which bounds how long closing the line takes. */
const POLL_TIMEOUT_MS = 250;
/** The poll needs a thread of the runtime's pool. In case that is full, this thread also checks. */
const CHECK_INTERVAL_MS = 50;

const termios = Deno.dlopen("libc.so.6", {
  tcgetattr: { parameters: ["i32", "buffer"], result: "i32" },
  tcsetattr: { parameters: ["i32", "i32", "buffer"], result: "i32" },
  cfmakeraw: { parameters: ["buffer"], result: "void" },
  cfsetspeed: { parameters: ["buffer", "u32"], result: "i32" },
  tcflush: { parameters: ["i32", "i32"], result: "i32" },
  poll: { parameters: ["buffer", "u64", "i32"], result: "i32", nonblocking: true },
});

/** An open serial line. */
export class SerialLine {
  readonly #path: string;
  readonly #fd: number;
  readonly #buffer = new Uint8Array(4096);
  /** The `struct pollfd` of the other thread, which may outlast a `read`. */
  readonly #polled = new Int32Array(new ArrayBuffer(8));
  #reading: Promise<unknown> | undefined;
  #wake = () => {};
  /** The termios settings as read back after opening, for detecting changes by other programs. */
  readonly #settings = new Uint8Array(TERMIOS_BYTES);
  #closed = false;

  /** `speed` must be a standard baud rate. Throws an OsError. */
  constructor(path: string, speed: number) {
    this.#path = path;
    const flags = O_RDWR | O_NOCTTY | O_NONBLOCK | O_CLOEXEC;
    this.#fd = check(libc.open(cString(path), flags, 0), "open", path);
    try {
      this.#configure(speed);
    } catch (error) {
      closeQuietly(this.#fd);
      throw error;
    }
  }

  /**
   * Writes without blocking, and drops what does not fit into the kernel's buffer. Throws an
   * OsError.
   */
  write(bytes: Uint8Array<ArrayBuffer>): void {
    if (this.#closed || libc.write(this.#fd, bytes, bytes.length) >= 0) return;
    const errno = lastErrno();
    if (errno !== ERRNO.EAGAIN && errno !== ERRNO.EINTR) {
      throw new OsError("write", errno, this.#path);
    }
  }

  /**
   * Waits for bytes, or returns null once the line is closed. Rejects with an OsError if the device
   * disappears, and with instructions if another program reconfigures it.
   */
  async read(): Promise<Uint8Array | null> {
    const wanted = new Int32Array([this.#fd, POLLIN]);
    this.#polled.set(wanted);
    while (!this.#closed) {
      this.#reading ??= termios.symbols.poll(this.#polled, 1n, POLL_TIMEOUT_MS).then(() => {
        this.#reading = undefined;
        this.#wake();
      });
      await waitAtMost(CHECK_INTERVAL_MS, new Promise<void>((wake) => this.#wake = wake));
      if (this.#closed) continue;
      this.#checkSettings();
      if (libc.poll(wanted, 1, 0) <= 0) continue;
      const count = libc.read(this.#fd, this.#buffer, this.#buffer.length);
      if (count > 0) return this.#buffer.slice(0, count);
      const errno = count < 0 ? lastErrno() : ERRNO.EIO;
      if (errno !== ERRNO.EAGAIN && errno !== ERRNO.EINTR) {
        throw new OsError("read", errno, this.#path);
      }
    }
    return null;
  }

  /** Waits for a pending poll to return, and then closes the line. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    await this.#reading;
    // Discard unsent output. Otherwise close(2) can block for 30 s if the other end has stopped the
    // flow.
    termios.symbols.tcflush(this.#fd, TCIOFLUSH);
    closeQuietly(this.#fd);
  }

  /**
   * Throws if another program has changed the settings. It may have enabled line buffering or echo,
   * which persist after it exits.
   */
  #checkSettings(): void {
    const now = new Uint8Array(TERMIOS_BYTES);
    if (termios.symbols.tcgetattr(this.#fd, now) < 0) return;
    if (now.every((byte, index) => byte === this.#settings[index])) return;
    const getty = `serial-getty@${this.#path.slice("/dev/".length)}`;
    throw new Error(
      `another program has changed the settings of ${this.#path}. If a login prompt uses the ` +
        `device, run "systemctl disable --now ${getty}"`,
    );
  }

  #configure(speed: number): void {
    const settings = new Uint8Array(TERMIOS_BYTES);
    const { tcgetattr, tcsetattr, cfmakeraw, cfsetspeed } = termios.symbols;
    check(tcgetattr(this.#fd, settings), "tcgetattr", this.#path);
    cfmakeraw(settings);
    check(cfsetspeed(settings, speed), "cfsetspeed", `${speed}`);
    const view = new DataView(settings.buffer);
    const flags = (view.getUint32(CFLAG, true) | CLOCAL | CREAD) & ~(CRTSCTS | CSTOPB);
    view.setUint32(CFLAG, flags >>> 0, true);
    // cfmakeraw leaves these as an earlier program set them. XOFF bytes would corrupt heartbeats.
    view.setUint32(IFLAG, (view.getUint32(IFLAG, true) & ~(IXOFF | IXANY)) >>> 0, true);
    check(tcsetattr(this.#fd, TCSANOW, settings), "tcsetattr", this.#path);
    check(tcgetattr(this.#fd, this.#settings), "tcgetattr", this.#path);
    // Prevent further opens, because a second reader would steal input. This does not restrict
    // root.
    libc.ioctl(this.#fd, TIOCEXCL, null);
  }
}
