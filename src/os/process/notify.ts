/**
 * Reports the state of the service to systemd (sd_notify(3)) with one datagram to `$NOTIFY_SOCKET`.
 *
 * @module
 */
import { check, closeQuietly, libc } from "../libc.ts";

const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const SOCK_CLOEXEC = 0o2000000;
const MSG_NOSIGNAL = 0x4000;
const MSG_DONTWAIT = 0x40;

/** What a service manager tells only one process, by its environment (sd_notify(3), sd_listen_fds(3)). */
const OWN_VARIABLES = [
  "NOTIFY_SOCKET",
  "WATCHDOG_PID",
  "WATCHDOG_USEC",
  "LISTEN_FDNAMES",
  "LISTEN_FDS",
  "LISTEN_PID",
  "LISTEN_PIDFDID",
];

/** The service manager that started this process, if one did. */
export interface ServiceManager {
  /** See {@linkcode sdNotify}. */
  readonly notify: (state: string) => boolean;
  /** See {@linkcode watchdogInterval}. */
  readonly watchdogInterval: number | undefined;
  /** Whether this process is a service of systemd that sends notifications. */
  readonly isSystemd: boolean;
}

/**
 * Takes what the service manager wants of this process out of the environment. What is started later would
 * inherit it, and speak for this process: a service that says STOPPING=1, or gives READY=1 in its own name.
 */
export function takeServiceManager(): ServiceManager {
  const socketPath = Deno.env.get("NOTIFY_SOCKET") ?? "";
  const interval = watchdogInterval();
  for (const name of OWN_VARIABLES) Deno.env.delete(name);
  const isSystemd = socketPath === "/run/systemd/notify";
  return { notify: (state) => sdNotify(state, socketPath), watchdogInterval: interval, isSystemd };
}

/**
 * Send variable assignments, one per line: `READY=1`, `STATUS=…`, `STOPPING=1`, `WATCHDOG=1`.
 * Returns false when no service manager listens ($NOTIFY_SOCKET is not set). Throws an OsError when
 * it should but the datagram cannot be delivered.
 */
export function sdNotify(state: string, socketPath = Deno.env.get("NOTIFY_SOCKET")): boolean {
  if (socketPath === undefined || socketPath === "") return false;
  const path = new TextEncoder().encode(socketPath);
  const sockaddr = new Uint8Array(2 + path.length);
  sockaddr[0] = AF_UNIX;
  sockaddr.set(path, 2);
  // "@name" lives in the abstract namespace, whose names start with a zero byte.
  if (socketPath.startsWith("@")) sockaddr[2] = 0;
  const fd = check(libc.socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0), "socket", "notify");
  try {
    const text = new TextEncoder().encode(state);
    const flags = MSG_NOSIGNAL | MSG_DONTWAIT;
    check(
      libc.sendto(fd, text, text.length, flags, sockaddr, sockaddr.length),
      "sendto",
      socketPath,
    );
  } finally {
    closeQuietly(fd);
  }
  return true;
}

/**
 * How often systemd wants `WATCHDOG=1` from this process, milliseconds (sd_watchdog_enabled(3)); send
 * it twice as often. Undefined when it does not.
 */
export function watchdogInterval(): number | undefined {
  const microseconds = Number(Deno.env.get("WATCHDOG_USEC"));
  if (!(microseconds > 0)) return undefined;
  const pid = Deno.env.get("WATCHDOG_PID");
  return pid === undefined || Number(pid) === Deno.pid ? microseconds / 1000 : undefined;
}
