/** Notices the changes of this process's mount table, as proc_pid_mounts(5) describes. */
import { createEvent, signalEvent } from "./eventfd.ts";
import { check, closeQuietly, cString, libc } from "../libc.ts";

const TABLE = "/proc/self/mountinfo";
const O_CLOEXEC = 0o2000000;
const POLLIN = 1;
const POLLPRI = 2;

const background = Deno.dlopen("libc.so.6", {
  poll: { parameters: ["buffer", "u64", "i32"], result: "i32", nonblocking: true },
}).symbols;

/**
 * Calls `changed` after every mount and unmount, until the signal is aborted. The changes that occur
 * during a call lead to one further call. Rejects with an OsError if the table cannot be opened.
 */
export async function followMountChanges(
  changed: () => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  using opened = new DisposableStack();
  const fd = check(libc.open(cString(TABLE), O_CLOEXEC, 0), "open", TABLE);
  opened.adopt(fd, closeQuietly);
  const event = opened.adopt(createEvent(), closeQuietly);
  const wake = () => signalEvent(event);
  signal.addEventListener("abort", wake);
  opened.defer(() => signal.removeEventListener("abort", wake));
  const polled = Int32Array.of(fd, POLLPRI, event, POLLIN);
  while (!signal.aborted) {
    await background.poll(polled, 2n, -1);
    if (!signal.aborted) await changed();
  }
}
