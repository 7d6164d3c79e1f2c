/**
 * Receives what the kernel's DLM asks of a program: POSIX locks (`linux/dlm_plock.h`) and uevents.
 * `/dev/dlm-monitor` is never opened, because the kernel stops all lockspaces when it is closed.
 */
import { ERRNO } from "../errno.ts";
import { check, closeQuietly, cString, libc } from "../libc.ts";
import { NETLINK, subscribe } from "../net/netlink_socket.ts";

const O_RDWR = 2;
const O_CLOEXEC = 0o2000000;
const MSG_DONTWAIT = 0x40;
const KERNEL_UEVENTS = 1;
const LOCK_DEVICE = "/dev/dlm_plock";
/** The size of `struct dlm_plock_info`, and the offsets of two fields. */
const REQUEST = { size: 64, flags: 15, result: 24 } as const;
/** The kernel expects no answer to a request with this flag. */
const FL_CLOSE = 1;
/** Limits the time for which one call occupies the thread. */
const MOST_PER_CALL = 1_000;

/** The open channels. Both exist only while the module `dlm` is loaded. */
export class DlmRequests implements Disposable {
  readonly #locks: number;
  readonly #uevents: number;
  readonly #opened: DisposableStack;
  readonly #buffer = new Uint8Array(8192);

  /** Throws an OsError. */
  constructor() {
    using opened = new DisposableStack();
    const locks = check(
      libc.open(cString(LOCK_DEVICE), O_RDWR | O_CLOEXEC, 0),
      "open",
      LOCK_DEVICE,
    );
    this.#locks = opened.adopt(locks, closeQuietly);
    this.#uevents = opened.adopt(
      subscribe(KERNEL_UEVENTS, "uevents", NETLINK.UEVENT),
      closeQuietly,
    );
    this.#opened = opened.move();
  }

  /**
   * Fails the waiting POSIX locks with ENOLCK, and returns their number. It never blocks.
   *
   * Granting all of them would not even give local locks: after a success, the kernel would wait
   * for a conflicting local lock or ignore the conflict (`dlm_posix_lock`).
   */
  refuseLocks(): number {
    const request = this.#buffer;
    let count = 0;
    while (count < MOST_PER_CALL && libc.read(this.#locks, request, REQUEST.size) > 0) {
      count++;
      if (request[REQUEST.flags]! & FL_CLOSE) continue;
      new DataView(request.buffer).setInt32(REQUEST.result, -ERRNO.ENOLCK, true);
      libc.write(this.#locks, request, REQUEST.size);
    }
    return count;
  }

  /** Whether the kernel has announced since the last call that it is leaving this lockspace. */
  takeLeave(lockspace: string): boolean {
    const [buffer, wanted] = [this.#buffer, `offline@/kernel/dlm/${lockspace}\0`];
    for (let count = 0; count < MOST_PER_CALL; count++) {
      const size = libc.recvfrom(this.#uevents, buffer, buffer.length, MSG_DONTWAIT, null, null);
      if (size < 0) return false;
      if (new TextDecoder().decode(buffer.subarray(0, size)).startsWith(wanted)) return true;
    }
    return false;
  }

  [Symbol.dispose](): void {
    this.#opened.dispose();
  }
}
